/**
 * Sparse index of one segment, from timestamps to offsets, in a growing typed array.
 *
 * File `<stem>.timeindex`, big-endian, 12 bytes an entry, as in Apache Kafka:
 *
 *     i64 timestamp          ms since 1970, the largest in the segment up to and including this batch
 *     u32 relative offset    last offset of the batch that holds it, minus the segment's base offset
 *
 * A timestamp above 2⁵³ is rounded, so a lookup compares the records themselves.
 *
 * Both columns strictly increase: no record up to that offset is newer than the timestamp. The last entry of a sealed
 * segment holds its largest timestamp. Like the offset index, it is a hint that is rebuilt when it is missing or wrong.
 */

import type { IndexBounds } from "./offset_index.ts";

const ENTRY_BYTES = 12;
/** Shared by all empty indexes, since even an empty typed array takes 200 bytes. */
const NO_ENTRIES = new Float64Array(0);

export class TimeIndex {
  /** The timestamp and the offset of each entry, in turn. */
  #entries = NO_ENTRIES;
  #count = 0;

  get count(): number {
    return this.#count;
  }

  /** Bytes that the entries take in a file. */
  get fileBytes(): number {
    return this.#count * ENTRY_BYTES;
  }

  /** Largest timestamp indexed, in ms; -1 when there is none. */
  get lastTimestamp(): number {
    return this.#count === 0 ? -1 : this.#timestampAt(this.#count - 1);
  }

  /** Relative offset of the last entry; -1 when there is none. */
  get lastRelativeOffset(): number {
    return this.#count === 0 ? -1 : this.#offsetAt(this.#count - 1);
  }

  /** Adds an entry. Ignores it unless both columns increase. */
  add(timestamp: number, relativeOffset: number): void {
    const count = this.#count;
    if (count > 0 && (timestamp <= this.#timestampAt(count - 1) || relativeOffset <= this.#offsetAt(count - 1))) return;
    if (2 * count === this.#entries.length) this.#grow();
    this.#entries[2 * count] = timestamp;
    this.#entries[2 * count + 1] = relativeOffset;
    this.#count = count + 1;
  }

  /**
   * Returns the relative offset up to which (inclusive) all records are known to be older than `timestamp`, or -1. A
   * search for `timestamp` starts after that offset.
   */
  olderUpTo(timestamp: number): number {
    let low = 0;
    let high = this.#count;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#timestampAt(middle) < timestamp) low = middle + 1;
      else high = middle;
    }
    return low === 0 ? -1 : this.#offsetAt(low - 1);
  }

  /** Drops the entries at or past a relative offset. */
  truncate(endRelativeOffset: number): void {
    while (this.#count > 0 && this.#offsetAt(this.#count - 1) >= endRelativeOffset) this.#count--;
  }

  /** Encodes the entries from `fromEntry` on in the file format. */
  encode(fromEntry = 0): Uint8Array {
    const bytes = new Uint8Array((this.#count - fromEntry) * ENTRY_BYTES);
    const view = new DataView(bytes.buffer);
    for (let i = fromEntry, at = 0; i < this.#count; i++, at += ENTRY_BYTES) {
      view.setBigInt64(at, BigInt(this.#timestampAt(i)));
      view.setUint32(at + 8, this.#offsetAt(i));
    }
    return bytes;
  }

  /** Decodes entries up to the first one that is out of order or out of bounds. */
  static decode(bytes: Uint8Array, bounds: Pick<IndexBounds, "endRelativeOffset">): TimeIndex {
    const index = new TimeIndex();
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    for (let at = 0; at + ENTRY_BYTES <= bytes.byteLength; at += ENTRY_BYTES) {
      const timestamp = Number(view.getBigInt64(at));
      const relativeOffset = view.getUint32(at + 8);
      if (relativeOffset >= bounds.endRelativeOffset || timestamp < 0) break;
      const before = index.count;
      index.add(timestamp, relativeOffset);
      if (index.count === before) break;
    }
    return index;
  }

  #timestampAt(i: number): number {
    return this.#entries[2 * i];
  }

  #offsetAt(i: number): number {
    return this.#entries[2 * i + 1];
  }

  #grow(): void {
    const entries = new Float64Array(this.#entries.length * 2 || 4);
    entries.set(this.#entries);
    this.#entries = entries;
  }
}
