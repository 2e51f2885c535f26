/** How large and how busy topics are. Finding that out opens no partition. */

import type { ClusterClient, TopicMetadata } from "../../network/client/cluster_client.ts";
import { partitionsOf } from "./partitions.ts";
import { type PartitionUsage, probePartitions } from "./status.ts";

/** A value is null unless it is known for all partitions. */
export interface TopicUsage extends Pick<PartitionUsage, "bytes" | "bytesInPerSecond" | "bytesOutPerSecond"> {
  readonly topic: string;
  /** In order. Their offsets may be unknown. */
  readonly partitions: readonly PartitionUsage[];
}

/** Returns the usage of each of the topics. @throws {BrokerRefusal | CommandFailure} */
export async function topicUsage(client: ClusterClient, topics: readonly TopicMetadata[]): Promise<TopicUsage[]> {
  const byTopic = Map.groupBy(await probePartitions(client, partitionsOf(topics), true), ({ topic }) => topic);
  return topics.map(({ name }) => {
    const partitions = byTopic.get(name!) ?? [];
    return {
      topic: name!,
      bytes: sumIfKnown(partitions.map(({ bytes }) => bytes)),
      bytesInPerSecond: sumIfKnown(partitions.map(({ bytesInPerSecond }) => bytesInPerSecond)),
      bytesOutPerSecond: sumIfKnown(partitions.map(({ bytesOutPerSecond }) => bytesOutPerSecond)),
      partitions,
    };
  });
}

/** Adds numbers up. Returns null if there are none, or one is unknown. */
export function sumIfKnown(values: readonly (number | null)[]): number | null {
  return values.length === 0 || values.includes(null) ? null : (values as number[]).reduce((a, b) => a + b);
}
