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

/** The numbers of a row, in their order. */
const Column = { PARTITION: 0, OFFSET: 1, LEADER_EPOCH: 2, COMMITTED_AT_MS: 3, SINCE_MS: 4, SEQUENCE: 5 };
const ROW_LENGTH = 6;
const PARTITIONS_PER_PAGE = 64;
/** Approximate memory of an offset with its journal entry, excluding strings. */
const OBJECT_BYTES = 512;
const ROW_BYTES = 168;
/** Approximate memory, excluding the offsets. */
const PAGE_BYTES = 96;
const TOPIC_BYTES = 288;

/** Returns the approximate memory of a durable offset with its journal entry, excluding the group id in the entry's key. */
export function memoryOfOffset(offset: PartitionOffset | undefined): number {
  if (offset === undefined) return 0;
  return isNumeric(offset) ? ROW_BYTES + offset.topic.length : memoryOfObject(offset);
}

function memoryOfObject({ topic, metadata }: PartitionOffset): number {
  return OBJECT_BYTES + 2 * (topic.length + metadata.length);
}

function isNumeric(one: PartitionOffset): one is PartitionOffset & { readonly offset: number } {
  return one.metadata === "" && one.expiresAtMs === -1 && typeof one.offset === "number";
}

/** The offsets in one topic. An offset that consists only of numbers can be a *row*, in a fifth of an object's memory. */
class TopicOffsets {
  size = 0;
  bytes = TOPIC_BYTES;
  #objects: Map<number, PartitionOffset> | null = null;
  /** The rows of neighboring partitions share an array. */
  #pages: Map<number, number[]> | null = null;

  /** @param topicId that of all rows */
  constructor(private readonly topic: string, private readonly topicId: string | undefined) {}

  get(partition: number): PartitionOffset | undefined {
    const page = this.#pages?.get(pageOf(partition)) ?? [];
    const row = rowOf(page, partition);
    return row < page.length ? this.#unpack(page, row) : this.#objects?.get(partition);
  }

  setObject(one: PartitionOffset): void {
    this.delete(one.partition);
    (this.#objects ??= new Map()).set(one.partition, one);
    this.#count(1, memoryOfObject(one));
  }

  /** Stores a row if possible. */
  setPacked(one: PartitionOffset): void {
    if (!isNumeric(one) || one.topicId !== this.topicId) return this.setObject(one);
    const { partition, offset, leaderEpoch, committedAtMs, sinceMs, sequence } = one;
    const numbers = [partition, offset, leaderEpoch, committedAtMs, sinceMs, sequence];
    const page = this.#pages?.get(pageOf(partition)) ?? [];
    const row = rowOf(page, partition);
    if (row < page.length) return numbers.forEach((number, column) => page[row + column] = number);
    this.delete(partition);
    // Unlike `push`, `concat` allocates no spare slots.
    (this.#pages ??= new Map()).set(pageOf(partition), page.concat(numbers));
    this.#count(1, ROW_BYTES + this.topic.length + (page.length === 0 ? PAGE_BYTES : 0));
  }

  delete(partition: number): void {
    const object = this.#objects?.get(partition);
    if (this.#objects?.delete(partition)) return this.#count(-1, memoryOfObject(object!));
    const page = this.#pages?.get(pageOf(partition)) ?? [];
    const row = rowOf(page, partition);
    if (row === page.length) return;
    page.splice(row, ROW_LENGTH);
    if (page.length === 0) this.#pages!.delete(pageOf(partition));
    this.#count(-1, ROW_BYTES + this.topic.length + (page.length === 0 ? PAGE_BYTES : 0));
  }

  all(): PartitionOffset[] {
    const all = [...this.#objects?.values() ?? []];
    for (const page of this.#pages?.values() ?? []) {
      for (let row = 0; row < page.length; row += ROW_LENGTH) all.push(this.#unpack(page, row));
    }
    return all.sort((a, b) => a.partition - b.partition);
  }

  #count(step: 1 | -1, bytes: number): void {
    this.size += step;
    this.bytes += step * bytes;
  }

  #unpack(page: readonly number[], row: number): PartitionOffset {
    return {
      topic: this.topic,
      topicId: this.topicId,
      partition: page[row + Column.PARTITION],
      offset: page[row + Column.OFFSET],
      leaderEpoch: page[row + Column.LEADER_EPOCH],
      metadata: "",
      committedAtMs: page[row + Column.COMMITTED_AT_MS],
      expiresAtMs: -1,
      sequence: page[row + Column.SEQUENCE],
      sinceMs: page[row + Column.SINCE_MS],
    };
  }
}

function pageOf(partition: number): number {
  return Math.floor(partition / PARTITIONS_PER_PAGE);
}

/** Returns where a partition's row begins; the length of the page if it has none. */
function rowOf(page: readonly number[], partition: number): number {
  let row = 0;
  while (row < page.length && page[row + Column.PARTITION] !== partition) row += ROW_LENGTH;
  return row;
}

/** Offsets by topic and partition. */
export class CommittedOffsets {
  readonly #topics = new Map<string, TopicOffsets>();
  readonly #isPacked: boolean;
  size = 0;
  /** See {@link memoryOfOffset}. */
  bytes = 0;

  /** With `isPacked`, offsets without metadata take less memory, and are returned as copies. */
  constructor({ isPacked = false } = {}) {
    this.#isPacked = isPacked;
  }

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
    if (partitions === undefined) {
      this.#topics.set(offset.topic, partitions = new TopicOffsets(offset.topic, offset.topicId));
    } else this.#count(-1, partitions);
    if (this.#isPacked) partitions.setPacked(offset);
    else partitions.setObject(offset);
    this.#count(1, partitions);
  }

  /** Removes the offset, unless another commit has replaced it. */
  delete({ topic, partition, sequence }: PartitionOffset): void {
    const partitions = this.#topics.get(topic);
    if (partitions?.get(partition)?.sequence !== sequence) return;
    this.#count(-1, partitions);
    partitions.delete(partition);
    if (partitions.size === 0) this.#topics.delete(topic);
    else this.#count(1, partitions);
  }

  /** Returns the topics, in order of first commit. */
  topics(): string[] {
    return [...this.#topics.keys()];
  }

  /** Returns the offsets of one topic, by partition. */
  ofTopic(topic: string): PartitionOffset[] {
    return this.#topics.get(topic)?.all() ?? [];
  }

  all(): PartitionOffset[] {
    return this.topics().flatMap((topic) => this.ofTopic(topic));
  }

  #count(step: 1 | -1, { size, bytes }: TopicOffsets): void {
    this.size += step * size;
    this.bytes += step * bytes;
  }
}
