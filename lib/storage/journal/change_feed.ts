/**
 * Durable changes of a journal in their order, for readers that follow them. Like a compacted log, the feed holds the
 * last value of every key, and a bounded number of replaced values and tombstones.
 *
 * Invariants: offsets increase, with gaps; the last record is never dropped; a tombstone is dropped only together with
 * all earlier values of its key.
 */

import { type JournalRecord, PackedRecords } from "./packed_records.ts";

/** The bytes that each record counts towards the limits below, in addition to its key and value. */
const RECORD_BYTES = 256;
/** Replaced values are kept within this distance from the end, so that a reader that keeps up sees every change. */
const RECENT_BYTES = 512 * 1024;
/** Memory for tombstones. A reader that misses one keeps a deleted value, so they stay longer. */
const TOMBSTONE_BYTES = 8 * 1024 * 1024;

export class ChangeFeed {
  #records = new PackedRecords();
  #compactAtBytes = 2 * RECENT_BYTES;
  /** The size of all keys and values that were ever added, for measuring growth. */
  addedBytes = 0;
  #heldBytes = 0;

  /** Oldest first. Indexes change with the next {@link add}. */
  get records(): Pick<PackedRecords, "length" | "at" | "timestampAt"> {
    return this.#records;
  }

  /** The offset after the last record. */
  get endOffset(): number {
    const { length } = this.#records;
    return length === 0 ? 0 : this.#records.offsetAt(length - 1) + 1;
  }

  /** Adds a record at or past {@link endOffset}. Returns the length of the live record that it replaces. */
  add(record: JournalRecord): number | undefined {
    const records = this.#records;
    const replaced = records.push(record);
    this.addedBytes += lengthOf(record);
    this.#heldBytes += RECORD_BYTES + lengthOf(record);
    if (this.#heldBytes > this.#compactAtBytes) this.#compact();
    return replaced < 0 || records.isTombstone(replaced) ? undefined : records.bytesAt(replaced);
  }

  /** Returns the live record of a key. */
  get(key: Uint8Array): JournalRecord | undefined {
    const index = this.#records.lastIndexOf(key);
    return index < 0 || this.#records.isTombstone(index) ? undefined : this.#records.at(index, key);
  }

  *values(): Iterable<JournalRecord> {
    const records = this.#records;
    for (let index = 0; index < records.length; index++) {
      if (!records.isReplaced(index) && !records.isTombstone(index)) yield records.at(index);
    }
  }

  /** Returns the index in {@link records} of the first record at or after `offset`. */
  indexOf(offset: number): number {
    let low = 0;
    let high = this.#records.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#records.offsetAt(middle) < offset) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Returns the records that a compaction would keep now. Later changes do not show in the result. */
  snapshot(): Iterable<JournalRecord> {
    const records = this.#records;
    const { indexes } = this.#retained();
    return { [Symbol.iterator]: () => indexes.values().map((index) => records.at(index)) };
  }

  #compact(): void {
    const { indexes, heldBytes } = this.#retained();
    if (indexes.length < this.#records.length) this.#records = this.#records.select(indexes);
    this.#heldBytes = heldBytes;
    this.#compactAtBytes = 1.5 * heldBytes + RECENT_BYTES;
  }

  /** Selects all but the replaced values and tombstones that exceed their bounds. */
  #retained(): { indexes: number[]; heldBytes: number } {
    const records = this.#records;
    const indexes: number[] = [];
    let heldBytes = 0;
    let tombstoneBytes = 0;
    for (let index = records.length - 1; index >= 0; index--) {
      const isTombstone = records.isTombstone(index);
      const isKept = isTombstone
        ? tombstoneBytes < TOMBSTONE_BYTES
        : !records.isReplaced(index) || heldBytes < RECENT_BYTES;
      if (!isKept) continue;
      const bytes = RECORD_BYTES + records.bytesAt(index);
      indexes.push(index);
      heldBytes += bytes;
      if (isTombstone) tombstoneBytes += bytes;
    }
    return { indexes: indexes.reverse(), heldBytes };
  }
}

/** Returns the bytes of key and value. */
export function lengthOf({ key, value }: JournalRecord): number {
  return key.length + (value?.length ?? 0);
}
