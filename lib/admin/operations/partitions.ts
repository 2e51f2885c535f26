/** Finds out which topics and partitions exist. */

import { CommandFailure } from "../../base/command_errors.ts";
import { ErrorCode } from "../../base/errors.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { BrokerRefusal } from "../../network/client/broker_refusal.ts";
import type { ClusterClient, TopicMetadata } from "../../network/client/cluster_client.ts";
import { partitionKey } from "../../partition_state.ts";

/** Returns the given partitions that exist. */
export async function existingPartitions<Key extends TopicPartition>(
  client: ClusterClient,
  keys: readonly Key[],
): Promise<Key[]> {
  const { topics } = await client.metadata([...new Set(keys.map(({ topic }) => topic))]);
  const present = new Set(partitionsOf(topics).map(partitionKey));
  return keys.filter((key) => present.has(partitionKey(key)));
}

/** Returns the metadata of these topics. @throws {CommandFailure} naming the topics that do not exist */
export async function existingTopics(client: ClusterClient, names: readonly string[]): Promise<TopicMetadata[]> {
  if (names.length === 0) return [];
  const { topics } = await client.metadata(names);
  const missing = topics.filter(({ errorCode }) => errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
  if (missing.length > 0) throw new CommandFailure(`there is no topic ${missing.map(({ name }) => name).join(", ")}`);
  for (const { name, errorCode } of topics) {
    if (errorCode !== ErrorCode.NONE) throw new BrokerRefusal(`topic ${name}`, errorCode, null, "Describe");
  }
  return topics;
}

/** Returns all partitions of the topics, in order. */
export function partitionsOf(topics: readonly TopicMetadata[]): TopicPartition[] {
  return topics.flatMap(({ name, partitions }) =>
    partitions.map(({ partitionIndex }) => ({ topic: name ?? "", partition: partitionIndex })).sort((a, b) =>
      a.partition - b.partition
    )
  );
}

/** Replaces each item without a partition by one for each partition that its topic has now. @throws {CommandFailure} */
export async function withAllPartitions<Item extends { readonly topic: string; readonly partition: number | null }>(
  client: ClusterClient,
  items: readonly Item[],
): Promise<(Item & TopicPartition)[]> {
  const open = new Set(items.filter(({ partition }) => partition === null).map(({ topic }) => topic));
  const all = Map.groupBy(partitionsOf(await existingTopics(client, [...open])), ({ topic }) => topic);
  return items.flatMap((item) =>
    (item.partition === null ? all.get(item.topic)! : [{ partition: item.partition }]).map(({ partition }) => ({
      ...item,
      partition,
    }))
  );
}
