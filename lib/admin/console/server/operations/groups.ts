/** Groups, their lag and their offsets. */

import * as z from "zod";
import { type ClusterClient } from "../../../../network/client/cluster_client.ts";
import { LATEST, offsetsAt } from "../../../../network/client/offsets.ts";
import { planGroupDeletion, planReset } from "../../../operations/changes/groups.ts";
import { totalLag } from "../../../operations/group_progress.ts";
import { type GroupReport, groupReport } from "../../../operations/group_report.ts";
import { listGroups } from "../../../operations/groups.ts";
import { existingTopics, partitionsOf } from "../../../operations/partitions.ts";
import { brokerStatus, nullIfUnknown } from "../../../operations/status.ts";
import { type TopicPartition } from "../../api.ts";
import { change, list, offset, query, text } from "./operation.ts";

const target = z.discriminatedUnion("kind", [
  z.object({ kind: z.enum(["earliest", "latest"]) }),
  z.object({ kind: z.literal("offset"), offset }),
  z.object({ kind: z.literal("shift"), by: z.int() }),
  z.object({ kind: z.literal("time"), ms: offset }),
  z.object({ kind: z.literal("offsets"), offsets: list(offset) }),
]);

function topicsOf(partitions: readonly { topic: string }[]): string[] {
  return [...new Set(partitions.map(({ topic }) => topic))];
}

/** Returns the partitions in which a group has read all that an open transaction lets it. */
async function blockedPartitions(client: ClusterClient, offsets: GroupReport["offsets"]): Promise<TopicPartition[]> {
  const lagging = offsets.filter(({ lag }) => lag);
  const stableEnds = await offsetsAt(client.leaders(), lagging, LATEST, 1);
  return lagging.filter(({ currentOffset }, at) => currentOffset! >= stableEnds[at])
    .map(({ topic, partition }) => ({ topic, partition }));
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
      return { name, type, state, topics: topicsOf(partitions), ...totalLag(lags) };
    });
  }),
  group: query({ group: text }, async ({ group: name }, client) => {
    const { type, state, members, offsets, progress } = await groupReport(client, name);
    return {
      name,
      type,
      state,
      members,
      progress,
      blocked: await blockedPartitions(client, offsets),
      topics: topicsOf(offsets),
      // A null lag means a deleted partition or no commit: a missing leader would have failed the report.
      ...totalLag(offsets.filter(({ lag }) => lag !== null)),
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

  resetOffsets: change(
    { group: text, topics: list(text), to: target },
    async ({ group, topics, to }, client) => {
      const partitions = partitionsOf(await existingTopics(client, topics));
      const plan = await planReset(client, { group, partitions, to, mustExist: true });
      return { ...plan, pinned: { group, topics, to: plan.pinned!.to } };
    },
  ),
  deleteGroup: change({ group: text }, ({ group }, client) => planGroupDeletion(client, { groups: [group] })),
};
