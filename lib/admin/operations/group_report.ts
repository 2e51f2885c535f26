/** Joins the members of a group with its committed offsets and its lag. */

import type { Int64 } from "../../base/int64.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import type { ClusterClient } from "../../network/client/cluster_client.ts";
import { EARLIEST, LATEST, offsetsAt } from "../../network/client/offsets.ts";
import { parsePartitionKey, partitionKey } from "../../partition_state.ts";
import { committedOffsets, type DescribedGroup, describeGroup } from "./groups.ts";
import { existingPartitions } from "./partitions.ts";
import { type Backlog, type SharePosition, sharePositions } from "./queues/share_offsets.ts";
import { secondsBehind } from "./status.ts";

/** A group's committed offset and lag in one partition. Unknown values are null. */
interface PartitionLag extends TopicPartition {
  readonly currentOffset: Int64 | null;
  readonly logEndOffset: number | null;
  readonly lag: number | null;
  /** The age of the first record that the group has not consumed. */
  readonly lagSeconds: number | null;
  readonly memberId: string | null;
  /** In a share group, whose `currentOffset` is its start offset. */
  readonly backlog?: Backlog | undefined;
}

type Position = TopicPartition & { readonly offset: Int64 } & Partial<Pick<SharePosition, "lag" | "backlog">>;

export type GroupReport = DescribedGroup & { readonly offsets: readonly PartitionLag[]; readonly totalLag: number };

/** Describes a group with its offsets and lag. @throws {BrokerRefusal} */
export async function groupReport(client: ClusterClient, groupId: string): Promise<GroupReport> {
  const group = await describeGroup(client, groupId);
  const owners = new Map<string, string>();
  for (const { memberId, partitions } of group.members) {
    for (const { topic, partition } of partitions) owners.set(partitionKey({ topic, partition }), memberId);
  }
  const isShared = group.type === "share";
  const positions: readonly Position[] = await (isShared ? sharePositions : committedOffsets)(client, groupId);
  const committed = new Map(positions.map((one) => [partitionKey(one), one]));
  const keys = [...new Set([...committed.keys(), ...owners.keys()])].flatMap((key) => parsePartitionKey(key) ?? [])
    .sort(byKey);
  const existing = await existingPartitions(client, keys);
  const starts = await offsetsByKey(client, existing, EARLIEST);
  const ends = await offsetsByKey(client, existing, LATEST);
  const behind = await secondsBehind(client, [...committed.values()]);
  const offsets = keys.map((key) => {
    const commit = committed.get(partitionKey(key));
    const currentOffset = commit?.offset ?? null;
    const lagSeconds = (commit && behind.get(commit)) ?? null;
    const logEndOffset = ends.get(partitionKey(key)) ?? null;
    // Retention may have deleted records that the group has not read.
    const firstUnread = Math.max(Number(currentOffset), starts.get(partitionKey(key)) ?? 0);
    const lag = currentOffset === null || logEndOffset === null
      ? null
      : commit?.lag ?? Math.max(0, logEndOffset - firstUnread);
    const memberId = isShared ? null : owners.get(partitionKey(key)) ?? null;
    return { ...key, currentOffset, logEndOffset, lag, lagSeconds, memberId, backlog: commit?.backlog };
  });
  return { ...group, offsets, totalLag: offsets.reduce((sum, { lag }) => sum + (lag ?? 0), 0) };
}

/** Returns what ListOffsets answers for a timestamp, by `TOPIC/PARTITION`. */
async function offsetsByKey(client: ClusterClient, keys: readonly TopicPartition[], timestamp: number) {
  const offsets = await offsetsAt(client.leaders(), keys, timestamp);
  return new Map(keys.map((key, at) => [partitionKey(key), offsets[at]]));
}

function byKey(a: TopicPartition, b: TopicPartition): number {
  return a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1;
}
