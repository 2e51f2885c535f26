/** Identifies a partition by the name of its topic. Coordinator shards are addressed in the same way. */
export interface TopicPartition {
  readonly topic: string;
  readonly partition: number;
}

/** Formats a partition, for messages and as the key of a map: `orders/0`. */
export function partitionKey({ topic, partition }: TopicPartition): string {
  return `${topic}/${partition}`;
}

/** The inverse of {@link partitionKey}. */
export function parsePartitionKey(name: string): TopicPartition {
  const slash = name.lastIndexOf("/");
  return { topic: name.slice(0, slash), partition: Number(name.slice(slash + 1)) };
}
