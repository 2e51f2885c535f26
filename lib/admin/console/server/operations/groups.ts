/** Groups, their lag and their offsets. */

import * as z from "zod";
import { OFFSETS_TOPIC } from "../../../../cluster/topics/topic_name.ts";
import type { ClusterClient } from "../../../../network/client/cluster_client.ts";
import { LATEST, offsetsAt } from "../../../../network/client/offsets.ts";
import { index, list, text } from "../../../../operations/declaration.ts";
import { partitionKey } from "../../../../partition_state.ts";
import { BEYOND_THE_END } from "../../../../protocol/messages/describe_lag.ts";
import { planGroupDeletion, planReset } from "../../../operations/changes/groups.ts";
import { stillSecondsIn, totalLag, verdictOf } from "../../../operations/group_progress.ts";
import { type GroupReport, groupReport } from "../../../operations/group_report.ts";
import { listGroups } from "../../../operations/groups.ts";
import { withAllPartitions } from "../../../operations/partitions.ts";
import { brokerStatus, nullIfUnknown, nullIfUnreachable, probePartitions } from "../../../operations/status.ts";
import type { TopicPartition } from "../../api.ts";
import { byName, change, offset, query } from "./operation.ts";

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

/** A transaction that has been open for this long is worth a warning, wherever the group stands. */
const LONG_OPEN_SECONDS = 10;

/**
 * Returns the partitions in which an open transaction holds the group back. The group's offset alone does not show that:
 * it may be missing, or lie before markers and aborted records.
 */
async function blockedPartitions(client: ClusterClient, offsets: GroupReport["offsets"]): Promise<TopicPartition[]> {
  const lagging = offsets.filter(({ standing, lag, logEndOffset }) => standing !== "unread" && (lag ?? logEndOffset));
  const stableEnds = await offsetsAt(client.leaders(), lagging, LATEST, 1);
  const open = lagging.map((one, at) => ({ ...one, offset: stableEnds[at] }))
    .filter(({ offset, logEndOffset }) => offset < logEndOffset!);
  const ages = await probePartitions(client, open);
  return open.filter(({ currentOffset, offset }, at) =>
    (currentOffset ?? 0) >= offset || (ages[at].lagSeconds ?? 0) >= LONG_OPEN_SECONDS
  ).map(({ topic, partition }) => ({ topic, partition }));
}

/**
 * A dead broker leaves the list of brokers before its groups have a new coordinator. Its partitions move at the same time,
 * so they stand in for a user who may not see the coordinators. Asking for a hidden topic by name would be audited.
 */
async function hasAllCoordinators(client: ClusterClient, nodeIds: readonly number[]): Promise<boolean> {
  const { topics } = await client.metadata(null);
  const shards = topics.find(({ name }) => name === OFFSETS_TOPIC)?.partitions;
  return (shards ?? topics.flatMap(({ partitions }) => partitions)).every(({ leaderId }) => nodeIds.includes(leaderId));
}

export const groups = {
  groups: query({}, async (_, client, { measurements }) => {
    const nodeIds = await client.nodeIds();
    const statuses = [...(await measurements.statuses(nodeIds, { includeGroups: true })).values()];
    const measured = new Map(statuses.flatMap(({ groups }) => groups).map((one) => [one.groupId, one]));
    const still = stillSecondsIn(statuses);
    // A hung broker must not hide the groups of the others.
    const listings = await Promise.all(
      nodeIds.map((id) => measurements.isSilent(id) ? null : nullIfUnreachable(listGroups(client, [id]))),
    );
    const isComplete = !listings.includes(null) && await hasAllCoordinators(client, nodeIds);
    const all = listings.flatMap((listed) => listed ?? []).map(({ groupId: name, type, state }) => {
      const { partitions = [], uncommitted = [] } = measured.get(name) ?? {};
      const positions = [...partitions, ...uncommitted].map((one, at) => ({
        standing: at >= partitions.length
          ? "uncommitted" as const
          : one.lag === BEYOND_THE_END
          ? "out of range" as const
          : "committed" as const,
        lag: nullIfUnknown(one.lag),
        lagSeconds: nullIfUnknown(one.lagMs / 1000),
        stillSeconds: null,
        ...still.get(name)?.get(partitionKey(one)),
      }));
      const topics = topicsOf([...partitions, ...uncommitted]);
      return { name, type, state, topics, isMeasured: measured.has(name), ...verdictOf(state, positions) };
    });
    return { all: all.sort(byName), isComplete };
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
      ...totalLag(offsets.filter(({ standing, lag }) => standing !== "unread" && lag !== null)),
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
    { group: text, partitions: list(z.object({ topic: text, partition: index.nullable() })), to: target },
    async ({ partitions, ...params }, client) =>
      planReset(client, { ...params, partitions: await withAllPartitions(client, partitions), mustExist: true }),
  ),
  deleteGroup: change({ group: text }, ({ group }, client) => planGroupDeletion(client, { groups: [group] })),
};
