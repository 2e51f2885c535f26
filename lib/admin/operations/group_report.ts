/** Joins the members of a group with its committed offsets and its lag. */

import type { Int64 } from "../../base/int64.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import type { ClusterClient } from "../../network/client/cluster_client.ts";
import { partitionKey } from "../../partition_state.ts";
import { type Lag, measuredPositions, type Progress, type Standing, verdictOf } from "./group_progress.ts";
import { type DescribedGroup, describeGroup } from "./groups.ts";
import { existingPartitions } from "./partitions.ts";
import type { Backlog } from "./queues/share_offsets.ts";
import { withOffsets } from "./status.ts";

/** A group's committed offset and lag in one partition. Unknown values are null. */
interface PartitionLag extends TopicPartition, Lag {
  readonly standing: Standing;
  readonly currentOffset: Int64 | null;
  readonly logEndOffset: number | null;
  readonly memberId: string | null;
  /** In a share group, whose `currentOffset` is its start offset. */
  readonly backlog?: Backlog | undefined;
}

export interface GroupReport extends DescribedGroup {
  readonly offsets: readonly PartitionLag[];
  /** Without the topics that the group no longer reads. */
  readonly totalLag: number;
  readonly progress: Progress | null;
}

/** Describes a group with its offsets and lag. @throws {BrokerRefusal} */
export async function groupReport(client: ClusterClient, groupId: string): Promise<GroupReport> {
  const group = await describeGroup(client, groupId);
  const owners = new Map<string, string>();
  for (const { memberId, partitions } of group.members) {
    for (const { topic, partition } of partitions) owners.set(partitionKey({ topic, partition }), memberId);
  }
  const [positions] = await measuredPositions(client, [group]);
  const probed = positions.toSorted(byKey);
  const existing = new Set(await existingPartitions(client, probed));
  const offsets = (await withOffsets(client, probed, (one) => existing.has(one))).map((one): PartitionLag => {
    const { topic, partition, standing, logStartOffset, logEndOffset } = one;
    const commit = standing === "uncommitted" ? undefined : one;
    // Retention may have deleted records that the group has not read.
    const firstUnread = Math.max(Number(commit?.offset), logStartOffset ?? 0);
    return {
      topic,
      partition,
      standing,
      currentOffset: commit?.offset ?? null,
      logEndOffset,
      lag: commit === undefined || logEndOffset === null || standing === "out of range"
        ? null
        : commit.lag ?? Math.max(0, logEndOffset - firstUnread),
      lagSeconds: commit?.lagSeconds ?? null,
      stillSeconds: commit?.stillSeconds ?? null,
      memberId: group.type === "share" ? null : owners.get(partitionKey(one)) ?? null,
      backlog: commit?.backlog,
    };
  });
  const totalLag = offsets.reduce((sum, { standing, lag }) => sum + (standing === "unread" ? 0 : lag ?? 0), 0);
  return { ...group, offsets, totalLag, progress: verdictOf(group.state, positions).progress };
}

function byKey(a: TopicPartition, b: TopicPartition): number {
  return a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1;
}
