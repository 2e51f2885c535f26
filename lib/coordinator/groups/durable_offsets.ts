/**
 * The durable offsets of one group. The journal has them in memory anyway, so only an index is kept here, and each read
 * decodes a journal entry.
 *
 * Invariant: the index gets the journal's changes, in their order. During a long append the journal is ahead, so a read
 * may find a newer offset than the index knows, or none.
 */

import { Buffer } from "node:buffer";
import type { TopicPartition } from "../../base/topic_partition.ts";
import type { Journal } from "../../storage/journal/journal.ts";
import { offsetReader } from "./group_store.ts";
import { OffsetTable, type PartitionOffset, partitionOffsetOf } from "./offsets.ts";

/** What readers need of a group's offsets. Offsets are returned as copies. */
export type CommittedOffsets = Pick<DurableOffsets, "isEmpty" | "hasTopic" | "get" | "topics" | "ofTopic" | "all">;

/**
 * The index of one topic, sorted by partition. A row is two numbers: the partition × {@link PARTITION_UNIT} + the bytes
 * of the metadata, and {@link PartitionOffset.sinceMs}.
 */
type Rows = number[];
const ROW_LENGTH = 2;
const PARTITION_UNIT = 2 ** 15;

/** An index in a form that JSON can hold. Each row is its difference from the row before, which has fewer digits. */
export type PackedOffsets = [shortestRetentionMs: number | null, ...[topic: string, rows: Rows][]];

/** Approximate memory of an offset and of a topic, including their journal entries but excluding strings. */
const OFFSET_BYTES = 110;
const TOPIC_BYTES = 40;
/** The additional memory of an offset and of a topic while the index is not packed. */
const UNPACKED_OFFSET_BYTES = 10;
const UNPACKED_TOPIC_BYTES = 128;
/** A journal snapshot repeats the group and topic names for each offset. Bytes beyond this length are charged. */
const FREE_NAME_BYTES = 80;
/** Each journal lookup encodes and hashes the group's id. With a longer id, decoded offsets are kept instead. */
const MAX_LOOKUP_ID_BYTES = 512;
/** Up to this length, an array is copied to grow, which leaves no spare slots. */
const MAX_COPIED_LENGTH = 512;

export class DurableOffsets {
  size = 0;
  /** The approximate memory while the index is packed. */
  packedBytes = 0;
  readonly #topics = new Map<string, Rows>();
  readonly #idBytes: number;
  readonly #whole: OffsetTable | null;
  /** The shortest retention of any commit that has set its own; null if none has. */
  #shortestRetentionMs: number | null = null;

  /** @param journal null to keep decoded offsets in memory, instead of looking them up in the journal */
  constructor(readonly groupId: string, private readonly journal: Pick<Journal, "get"> | null) {
    this.#idBytes = Buffer.byteLength(groupId);
    this.#whole = journal === null || this.#idBytes > MAX_LOOKUP_ID_BYTES ? new OffsetTable() : null;
  }

  /** Restores the result of {@link pack}, and takes its arrays over. */
  static unpack(groupId: string, journal: Pick<Journal, "get">, packed: PackedOffsets): DurableOffsets {
    const offsets = new DurableOffsets(groupId, journal);
    const [shortestRetentionMs, ...topics] = packed;
    offsets.#shortestRetentionMs = shortestRetentionMs;
    for (const [topic, rows] of topics) {
      for (let at = ROW_LENGTH; at < rows.length; at++) rows[at] += rows[at - ROW_LENGTH];
      offsets.#topics.set(topic, rows);
      offsets.packedBytes += offsets.#topicBytes(topic);
      for (let row = 0; row < rows.length; row += ROW_LENGTH) offsets.#count(1, topic, metadataBytesAt(rows, row));
    }
    return offsets;
  }

  get canPack(): boolean {
    return this.#whole === null;
  }

  pack(): PackedOffsets {
    const packed: PackedOffsets = [this.#shortestRetentionMs];
    for (const [topic, rows] of this.#topics) {
      packed.push([topic, rows.map((number, at) => at < ROW_LENGTH ? number : number - rows[at - ROW_LENGTH])]);
    }
    return packed;
  }

  /** The approximate memory. */
  get bytes(): number {
    const unpackedBytes = UNPACKED_OFFSET_BYTES * this.size + UNPACKED_TOPIC_BYTES * this.#topics.size;
    return this.packedBytes + unpackedBytes + (this.#whole?.bytes ?? 0);
  }

  get isEmpty(): boolean {
    return this.size === 0;
  }

  hasTopic(topic: string): boolean {
    return this.#topics.has(topic);
  }

  /** Returns the topics, in order of first commit. */
  topics(): string[] {
    return [...this.#topics.keys()];
  }

  get(topic: string, partition: number): PartitionOffset | undefined {
    const { rows, row, isPresent } = this.#find(topic, partition);
    return isPresent ? this.#read(topic, rows.slice(row, row + ROW_LENGTH))[0] : undefined;
  }

  /** Returns the offsets of one topic, by partition. */
  ofTopic(topic: string): PartitionOffset[] {
    return this.#read(topic, this.#topics.get(topic) ?? []);
  }

  /** Returns the partitions that have offsets. Reads only the index. */
  partitions(): TopicPartition[] {
    const partitions: TopicPartition[] = [];
    for (const [topic, rows] of this.#topics) {
      for (let row = 0; row < rows.length; row += ROW_LENGTH) {
        partitions.push({ topic, partition: partitionAt(rows, row) });
      }
    }
    return partitions;
  }

  all(): PartitionOffset[] {
    return this.topics().flatMap((topic) => this.ofTopic(topic));
  }

  /** Returns a time before which no offset expires, in monotonic ms. Reads only the index. */
  retainedUntilMs(retentionMs: number): number {
    let oldestMs = Infinity;
    for (const rows of this.#topics.values()) {
      for (let row = 0; row < rows.length; row += ROW_LENGTH) oldestMs = Math.min(oldestMs, sinceMsAt(rows, row));
    }
    return oldestMs + Math.min(retentionMs, this.#shortestRetentionMs ?? Infinity);
  }

  /** Returns about how much {@link bytes} would change with this offset. */
  growthBy({ topic, partition, metadata }: PartitionOffset): number {
    const { rows, row, isPresent } = this.#find(topic, partition);
    return Buffer.byteLength(metadata) + (isPresent ? -metadataBytesAt(rows, row) : this.#offsetBytes(topic));
  }

  /** Notes an offset that the journal has. */
  set(offset: PartitionOffset): void {
    const { topic, partition, expiresAtMs, committedAtMs } = offset;
    const { rows, row, isPresent } = this.#find(topic, partition);
    const metadataBytes = Math.min(Buffer.byteLength(offset.metadata), PARTITION_UNIT - 1);
    const head = partition * PARTITION_UNIT + metadataBytes;
    const sinceMs = Math.ceil(offset.sinceMs);
    if (rows.length === 0) this.packedBytes += this.#topicBytes(topic);
    if (isPresent) {
      this.#count(-1, topic, metadataBytesAt(rows, row));
      rows[row] = head;
      rows[row + 1] = sinceMs;
    } else if (rows.length > MAX_COPIED_LENGTH) rows.splice(row, 0, head, sinceMs);
    else this.#topics.set(topic, rows.slice(0, row).concat([head, sinceMs], rows.slice(row)));
    this.#count(1, topic, metadataBytes);
    this.#whole?.set(offset);
    if (expiresAtMs < 0) return;
    this.#shortestRetentionMs = Math.min(this.#shortestRetentionMs ?? Infinity, expiresAtMs - committedAtMs);
  }

  /** Notes that the journal no longer has a partition's offset. */
  delete({ topic, partition }: TopicPartition): void {
    const { rows, row, isPresent } = this.#find(topic, partition);
    if (!isPresent) return;
    this.#whole?.delete(this.#whole.get(topic, partition)!);
    this.#count(-1, topic, metadataBytesAt(rows, row));
    rows.splice(row, ROW_LENGTH);
    if (rows.length > 0) return;
    this.#topics.delete(topic);
    this.packedBytes -= this.#topicBytes(topic);
  }

  /** Finds where a partition's row is or belongs. */
  #find(topic: string, partition: number): { rows: Rows; row: number; isPresent: boolean } {
    const rows = this.#topics.get(topic) ?? [];
    let low = 0;
    for (let high = rows.length / ROW_LENGTH; low < high;) {
      const middle = (low + high) >>> 1;
      if (partitionAt(rows, middle * ROW_LENGTH) < partition) low = middle + 1;
      else high = middle;
    }
    const row = low * ROW_LENGTH;
    return { rows, row, isPresent: row < rows.length && partitionAt(rows, row) === partition };
  }

  #read(topic: string, rows: Rows): PartitionOffset[] {
    const whole = this.#whole;
    const read = whole
      ? (partition: number) => whole.get(topic, partition)
      : offsetReader(this.journal!, this.groupId, topic);
    const offsets: PartitionOffset[] = [];
    for (let row = 0; row < rows.length; row += ROW_LENGTH) {
      const partition = partitionAt(rows, row);
      const stored = read(partition);
      if (stored !== undefined) offsets.push(partitionOffsetOf(stored, topic, partition, sinceMsAt(rows, row)));
    }
    return offsets;
  }

  #count(step: 1 | -1, topic: string, metadataBytes: number): void {
    this.size += step;
    this.packedBytes += step * (this.#offsetBytes(topic) + metadataBytes);
  }

  #offsetBytes(topic: string): number {
    return OFFSET_BYTES + Math.max(0, this.#idBytes + topic.length - FREE_NAME_BYTES);
  }

  #topicBytes(topic: string): number {
    return TOPIC_BYTES + this.#idBytes + 2 * topic.length;
  }
}

function partitionAt(rows: Rows, row: number): number {
  return Math.floor(rows[row] / PARTITION_UNIT);
}

function metadataBytesAt(rows: Rows, row: number): number {
  return rows[row] % PARTITION_UNIT;
}

function sinceMsAt(rows: Rows, row: number): number {
  return rows[row + 1];
}
