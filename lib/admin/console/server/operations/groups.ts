/** Groups, their lag and their offsets. */

import * as z from "zod";
import { groupReport } from "../../../operations/group_report.ts";
import { deleteGroup, listGroups } from "../../../operations/groups.ts";
import { existingTopics, partitionsOf } from "../../../operations/partitions.ts";
import { commitResets, committedOf, planResets, requireEmptyGroup } from "../../../operations/reset_offsets.ts";
import { brokerStatus } from "../../../operations/status.ts";
import { nullIfUnknown } from "../measurements.ts";
import { change, list, offset, query, text, topicPartition } from "./operation.ts";

const reset = {
  group: text,
  topics: list(text),
  to: z.enum(["earliest", "latest", "time", "offset", "shift"]),
  value: z.int(),
};

/**
 * A group is as far behind as its slowest partition. The totals are unknown if the lag of a partition is, since its
 * backlog is largest just when it has no leader.
 */
function totals(committed: readonly { lag: number | null; lagSeconds: number | null }[]) {
  const lags = committed.flatMap(({ lag }) => lag ?? []);
  const times = committed.flatMap(({ lagSeconds }) => lagSeconds ?? []);
  const isKnown = lags.length === committed.length;
  return {
    lag: isKnown && lags.length > 0 ? lags.reduce((a, b) => a + b) : null,
    lagSeconds: isKnown && times.length > 0 ? times.reduce((a, b) => Math.max(a, b)) : null,
  };
}

function topicsOf(partitions: readonly { topic: string }[]): string[] {
  return [...new Set(partitions.map(({ topic }) => topic))];
}

export const groups = {
  groups: query({}, async (_, client, { measurements }) => {
    const statuses = await measurements.statuses(await client.nodeIds(), { includeGroups: true });
    const measured = new Map(
      statuses.values().flatMap(({ groups }) => groups).map((one) => [one.groupId, one.partitions]),
    );
    return (await listGroups(client)).map(({ groupId: name, type, state }) => {
      const partitions = measured.get(name) ?? [];
      const lags = partitions.map(({ lag, lagMs }) => ({
        lag: nullIfUnknown(lag),
        lagSeconds: nullIfUnknown(lagMs / 1000),
      }));
      return { name, type, state, topics: topicsOf(partitions), ...totals(lags) };
    });
  }),
  group: query({ group: text }, async ({ group: name }, client) => {
    const { type, state, members, offsets } = await groupReport(client, name);
    return {
      name,
      type,
      state,
      members,
      topics: topicsOf(offsets),
      // A null lag means a deleted partition or no commit: a missing leader would have failed the report.
      ...totals(offsets.filter(({ lag }) => lag !== null)),
      offsets: offsets.map(({ currentOffset, logEndOffset: end, ...rest }) => ({
        ...rest,
        end,
        offset: currentOffset?.toString() ?? null,
      })),
    };
  }),
  lagHistory: query({ group: text }, async ({ group: historyOf }, client) => {
    const asked = (await client.nodeIds()).map((id) => brokerStatus(client, id, { historyOf }).catch(() => null));
    return (await Promise.all(asked)).flatMap((status) => status?.lagHistory ?? [])
      .map(({ atMs, lag, lagMs }) => ({ atMs, lag, lagSeconds: nullIfUnknown(lagMs / 1000) }));
  }),

  planReset: query(reset, async ({ group, topics, to: kind, value }, client) => {
    const keys = partitionsOf(await existingTopics(client, topics));
    const target = { kind, offset: value, by: value, ms: Math.max(0, value) };
    const resets = await planResets(client, keys, await committedOf(client, group), target);
    return resets.map((one) => ({
      ...one,
      currentOffset: one.currentOffset === null ? null : Number(one.currentOffset),
    }));
  }),
  resetOffsets: change(
    { group: text, offsets: list(z.object({ ...topicPartition, newOffset: offset })) },
    async (input, client) => {
      await requireEmptyGroup(client, input.group);
      await commitResets(client, input.group, input.offsets);
    },
  ),
  deleteGroup: change({ group: text }, async ({ group }, client) => {
    const refusal = await deleteGroup(client, group);
    if (refusal !== null) throw refusal;
  }),
};
