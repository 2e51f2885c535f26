/** Identifies a partition by the name of its topic. Coordinator shards are addressed in the same way. */
export interface TopicPartition {
  readonly topic: string;
  readonly partition: number;
}
