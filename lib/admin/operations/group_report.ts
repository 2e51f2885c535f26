/** Joins the members of a group with its committed offsets and its lag. */

import type { Int64 } from "../../base/int64.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import type { ClusterClient } from "../../network/client/cluster_client.ts";
import { LATEST, offsetsAt } from "../../network/client/offsets.ts";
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
  const ends = await endsOf(client, keys);
  const behind = await secondsBehind(client, [...committed.values()]);
  const offsets = keys.map((key) => {
    const commit = committed.get(partitionKey(key));
    const currentOffset = commit?.offset ?? null;
    const lagSeconds = (commit && behind.get(commit)) ?? null;
    const logEndOffset = ends.get(partitionKey(key)) ?? null;
    const lag = currentOffset === null || logEndOffset === null
      ? null
      : commit?.lag ?? Math.max(0, logEndOffset - Number(currentOffset));
    const memberId = isShared ? null : owners.get(partitionKey(key)) ?? null;
    return { ...key, currentOffset, logEndOffset, lag, lagSeconds, memberId, backlog: commit?.backlog };
  });
  return { ...group, offsets, totalLag: offsets.reduce((sum, { lag }) => sum + (lag ?? 0), 0) };
}

/** Returns the log end offsets of the partitions that exist. */
async function endsOf(client: ClusterClient, keys: readonly TopicPartition[]): Promise<Map<string, number>> {
  const asked = await existingPartitions(client, keys);
  const ends = await offsetsAt(client.leaders(), asked, LATEST);
  return new Map(asked.map((key, at) => [partitionKey(key), ends[at]]));
}

function byKey(a: TopicPartition, b: TopicPartition): number {
  return a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1;
}
