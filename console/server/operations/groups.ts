/** Groups, their lag and their offsets. */

import * as z from "zod";
import { groupReport } from "../../../cli/admin/actions/groups_actions.ts";
import { commitResets, committedOf, planResets, refuseActive } from "../../../cli/admin/actions/reset_offsets.ts";
import { deleteGroup, listGroups } from "../../../cli/client/groups.ts";
import { existingTopics, partitionsOf } from "../../../cli/client/partitions.ts";
import { brokerStatus } from "../../../cli/client/status.ts";
import { known } from "../measurements.ts";
import { change, offset, place, query, text } from "./operation.ts";

const reset = {
  group: text,
  topics: text.array(),
  to: z.enum(["earliest", "latest", "time", "offset", "shift"]),
  value: z.int(),
};

/** A group is as far behind as its slowest partition. */
function totals(partitions: readonly { topic: string; lag: number | null; lagSeconds: number | null }[]) {
  const lags = partitions.flatMap(({ lag }) => lag ?? []);
  const times = partitions.flatMap(({ lagSeconds }) => lagSeconds ?? []);
  return {
    topics: [...new Set(partitions.map(({ topic }) => topic))],
    lag: lags.length === 0 ? null : lags.reduce((a, b) => a + b),
    lagSeconds: times.length === 0 ? null : times.reduce((a, b) => Math.max(a, b)),
  };
}

export const groups = {
  groups: query({}, async (_, client, { measurements }) => {
    const statuses = await measurements.statuses(await client.nodeIds(), { includeGroups: true });
    const measured = new Map(
      statuses.values().flatMap(({ groups }) => groups).map((one) => [one.groupId, one.partitions]),
    );
    return (await listGroups(client)).map(({ groupId: name, type, state }) => {
      const lags = measured.get(name)?.map(({ topic, lag, lagMs }) => ({
        topic,
        lag: known(lag),
        lagSeconds: known(lagMs / 1000),
      }));
      return { name, type, state, ...totals(lags ?? []) };
    });
  }),
  group: query({ group: text }, async ({ group: name }, client) => {
    const { type, state, members, offsets } = await groupReport(client, name);
    return {
      ...{ name, type, state, members, ...totals(offsets) },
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
      .map(({ atMs, lag, lagMs }) => ({ atMs, lag, lagSeconds: known(lagMs / 1000) }));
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
    { group: text, offsets: z.object({ ...place, newOffset: offset }).array() },
    async (input, client) => {
      await refuseActive(client, input.group);
      await commitResets(client, input.group, input.offsets);
    },
  ),
  deleteGroup: change({ group: text }, async ({ group }, client) => {
    const refusal = await deleteGroup(client, group);
    if (refusal !== null) throw refusal;
  }),
};
