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
  /** Of the first in a row of commits of this offset. Missing or -1 if this is that commit. */
  readonly firstCommittedAtMs?: number | undefined;
  /** -1 if the broker's retention applies. */
  readonly expiresAtMs: number;
  /** Orders the commits of a shard. */
  readonly sequence: number;
  /** Missing if version 0.1.0 imported the offset from Kafka, until a coordinator has loaded it. */
  readonly topicId?: string | undefined;
}

/** A committed offset in memory. */
export interface PartitionOffset extends CommittedOffset, TopicPartition {
  /** The time of the commit in monotonic ms, from which retention is counted. */
  readonly sinceMs: number;
}

/** Returns since when a group has been at an offset. Java's consumer repeats its commit every few seconds. */
export function reachedAtMs({ committedAtMs, firstCommittedAtMs = -1 }: CommittedOffset): number {
  return firstCommittedAtMs < 0 ? committedAtMs : firstCommittedAtMs;
}

/** Whether `a` was committed before `b`. */
export function isOlder(a: CommittedOffset, b: CommittedOffset): boolean {
  return a.sequence < b.sequence;
}

/**
 * Whether an offset was committed for `topic`, which has its topic's name now. A coordinator may also hold offsets of a
 * topic that is gone, or that is about to be restored. Those must not be shown.
 */
export function belongsTo({ topicId }: CommittedOffset, topic: { readonly topicId: string } | undefined): boolean {
  return topic !== undefined && (topicId ?? topic.topicId) === topic.topicId;
}

/** Copies field by field, because a spread takes longer than decoding the offset. */
export function partitionOffsetOf(
  stored: CommittedOffset,
  topic: string,
  partition: number,
  sinceMs: number,
): PartitionOffset {
  const { topicId, offset, leaderEpoch, metadata, committedAtMs, firstCommittedAtMs, expiresAtMs, sequence } = stored;
  return {
    topic,
    topicId,
    partition,
    offset,
    leaderEpoch,
    metadata,
    committedAtMs,
    firstCommittedAtMs,
    expiresAtMs,
    sequence,
    sinceMs,
  };
}

/** Approximate memory of an offset with its journal entry, excluding strings. */
const OFFSET_BYTES = 512;
/** Approximate memory, excluding the offsets. */
const TOPIC_BYTES = 288;

/** Returns the approximate memory of an offset in an {@link OffsetTable}, excluding the group id in its journal entry. */
export function memoryOfOffset(offset: PartitionOffset | undefined): number {
  return offset === undefined ? 0 : OFFSET_BYTES + 2 * (offset.topic.length + offset.metadata.length);
}

/** Offsets by topic and partition. */
export class OffsetTable {
  readonly #topics = new Map<string, Map<number, PartitionOffset>>();
  size = 0;
  #offsetBytes = 0;

  /** The approximate memory. */
  get bytes(): number {
    return this.#offsetBytes + TOPIC_BYTES * this.#topics.size;
  }

  get isEmpty(): boolean {
    return this.size === 0;
  }

  hasTopic(topic: string): boolean {
    return this.#topics.has(topic);
  }

  get(topic: string, partition: number): PartitionOffset | undefined {
    return this.#topics.get(topic)?.get(partition);
  }

  set(offset: PartitionOffset): void {
    const partitions = this.#topics.get(offset.topic) ?? new Map<number, PartitionOffset>();
    const replaced = partitions.get(offset.partition);
    this.#topics.set(offset.topic, partitions.set(offset.partition, offset));
    if (replaced === undefined) this.size++;
    this.#offsetBytes += memoryOfOffset(offset) - memoryOfOffset(replaced);
  }

  /** Removes the offset, unless another has replaced it. */
  delete(offset: PartitionOffset): void {
    const partitions = this.#topics.get(offset.topic);
    if (partitions?.get(offset.partition) !== offset) return;
    partitions.delete(offset.partition);
    if (partitions.size === 0) this.#topics.delete(offset.topic);
    this.size--;
    this.#offsetBytes -= memoryOfOffset(offset);
  }

  /** Returns the topics, in order of first commit. */
  topics(): string[] {
    return [...this.#topics.keys()];
  }

  /** Returns the offsets of one topic, by partition. */
  ofTopic(topic: string): PartitionOffset[] {
    return [...this.#topics.get(topic)?.values() ?? []].sort((a, b) => a.partition - b.partition);
  }

  all(): PartitionOffset[] {
    return this.topics().flatMap((topic) => this.ofTopic(topic));
  }
}
