/** Committed offsets of one group. */

import type { Int64 } from "../../base/int64.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";

/** One committed offset as it is stored. Times are wall-clock ms. */
export interface CommittedOffset {
  readonly offset: Int64;
  /** -1 if the client sent none. */
  readonly leaderEpoch: number;
  readonly metadata: string;
  readonly committedAtMs: number;
  /** -1 if the broker's retention applies. */
  readonly expiresAtMs: number;
  /** Orders the commits of a shard. */
  readonly sequence: number;
  /** Missing if version 0.1.0 imported the offset from Kafka. */
  readonly topicId?: string | undefined;
}

/** A committed offset in memory. */
export interface PartitionOffset extends CommittedOffset, TopicPartition {
  /** The time of the commit in monotonic ms, from which retention is counted. */
  readonly sinceMs: number;
}

/** Whether `a` was committed before `b`. */
export function isOlder(a: CommittedOffset, b: CommittedOffset): boolean {
  return a.sequence < b.sequence;
}

/** Returns the approximate memory of an offset with its journal entry, excluding the group id in the entry's key. */
export function memoryOfOffset(offset: PartitionOffset | undefined): number {
  return offset === undefined ? 0 : 512 + 2 * (offset.topic.length + offset.metadata.length);
}

/** Offsets by topic and partition. */
export class CommittedOffsets {
  readonly #topics = new Map<string, Map<number, PartitionOffset>>();
  size = 0;
  /** See {@link memoryOfOffset}. */
  bytes = 0;

  get isEmpty(): boolean {
    return this.#topics.size === 0;
  }

  hasTopic(topic: string): boolean {
    return this.#topics.has(topic);
  }

  get(topic: string, partition: number): PartitionOffset | undefined {
    return this.#topics.get(topic)?.get(partition);
  }

  set(offset: PartitionOffset): void {
    let partitions = this.#topics.get(offset.topic);
    if (partitions === undefined) this.#topics.set(offset.topic, partitions = new Map());
    const before = partitions.get(offset.partition);
    if (before === undefined) this.size++;
    this.bytes += memoryOfOffset(offset) - memoryOfOffset(before);
    partitions.set(offset.partition, offset);
  }

  /** Removes the offset, unless another has replaced it. */
  delete(offset: PartitionOffset): void {
    const partitions = this.#topics.get(offset.topic);
    if (partitions?.get(offset.partition) !== offset) return;
    partitions.delete(offset.partition);
    this.size--;
    this.bytes -= memoryOfOffset(offset);
    if (partitions.size === 0) this.#topics.delete(offset.topic);
  }

  /** Returns the topics with their offsets by partition, in order of first commit. */
  topics(): Iterable<[topic: string, partitions: ReadonlyMap<number, PartitionOffset>]> {
    return this.#topics;
  }

  /** Returns the offsets of one topic. */
  ofTopic(topic: string): PartitionOffset[] {
    return [...this.#topics.get(topic)?.values() ?? []];
  }

  all(): PartitionOffset[] {
    return [...this.#topics.keys()].flatMap((topic) => this.ofTopic(topic));
  }
}
