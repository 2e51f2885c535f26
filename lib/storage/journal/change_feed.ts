/**
 * Durable changes of a journal in their order, for readers that follow them. Like a compacted log, the feed holds the
 * last value of every key, and a bounded number of replaced values and tombstones.
 *
 * Invariants: offsets increase, with gaps; the last record is never dropped; a tombstone is dropped only together with
 * all earlier values of its key.
 */

/** A journal entry as it was written. */
export interface JournalRecord {
  readonly key: Uint8Array;
  readonly value: Uint8Array | null;
  /** The record's position in the feed. Meaningless for entries that are not part of it. */
  readonly offset: number;
  /** Wall-clock ms; −1 if unknown. */
  readonly timestamp: number;
  /** Whether a later entry has the same key. */
  isReplaced: boolean;
  /** The length of key and value, if reading those makes copies. Never set for a tombstone. */
  readonly packedBytes?: number;
}

/** Approximate memory of a record, excluding key and value. */
const RECORD_BYTES = 256;
/** Replaced values are kept within this distance from the end, so that a reader that keeps up sees every change. */
const RECENT_BYTES = 512 * 1024;
/** Memory for tombstones. A reader that misses one keeps a deleted value, so they stay longer. */
const TOMBSTONE_BYTES = 8 * 1024 * 1024;

/** The feed of one journal. */
export class ChangeFeed {
  #records: JournalRecord[] = [];
  #compactAtBytes = 2 * RECENT_BYTES;
  /** The size of all keys and values that were ever added, for measuring growth. */
  addedBytes = 0;
  #heldBytes = 0;

  /** Oldest first. */
  get records(): readonly JournalRecord[] {
    return this.#records;
  }

  /** The offset after the last record. */
  get endOffset(): number {
    return (this.#records.at(-1)?.offset ?? -1) + 1;
  }

  /** Adds a record whose offset is at least {@link endOffset}. */
  add(record: JournalRecord): void {
    const bytes = memoryOf(record);
    this.#records.push(record);
    this.addedBytes += bytes - RECORD_BYTES;
    this.#heldBytes += bytes;
    if (this.#heldBytes > this.#compactAtBytes) this.compact();
  }

  /** Returns the index in {@link records} of the first record at or after `offset`. */
  indexOf(offset: number): number {
    let low = 0;
    let high = this.#records.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#records[middle].offset < offset) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Drops the replaced values and tombstones that exceed their bounds. */
  compact(): void {
    let heldBytes = 0;
    let tombstoneBytes = 0;
    this.#records = this.#records.toReversed().filter((record) => {
      const isTombstone = record.packedBytes === undefined && record.value === null;
      const isKept = isTombstone ? tombstoneBytes < TOMBSTONE_BYTES : !record.isReplaced || heldBytes < RECENT_BYTES;
      if (isKept) heldBytes += memoryOf(record);
      if (isTombstone) tombstoneBytes += memoryOf(record);
      return isKept;
    }).reverse();
    this.#heldBytes = heldBytes;
    this.#compactAtBytes = 1.5 * heldBytes + RECENT_BYTES;
  }
}

/** Returns the bytes of key and value. */
export function lengthOf(record: JournalRecord): number {
  return record.packedBytes ?? record.key.length + (record.value?.length ?? 0);
}

function memoryOf(record: JournalRecord): number {
  return RECORD_BYTES + lengthOf(record);
}
