/**
 * Sparse index of one segment, from offsets to byte positions, in a growing typed array.
 *
 * File `<stem>.index`, big-endian, 8 bytes an entry, as in Apache Kafka:
 *
 *     u32 relative offset    last offset of the batch at `position`, minus the segment's base offset
 *     u32 position           where that batch begins in the .log file
 *
 * Both columns strictly increase. An index is a hint: a missing entry only costs extra reading, and
 * readers check the batch header they land on. Loading stops at the first implausible entry.
 */

const ENTRY_BYTES = 8;
/** Shared by all empty indexes, since even an empty typed array takes 200 bytes. */
const NO_ENTRIES = new Uint32Array(0);

export interface IndexBounds {
  /** Entries are for positions below this. */
  readonly endPosition: number;
  /** Entries are for relative offsets below this. */
  readonly endRelativeOffset: number;
}

export class OffsetIndex {
  /** The offset and the position of each entry, in turn. */
  #entries = NO_ENTRIES;
  #count = 0;

  get count(): number {
    return this.#count;
  }

  /** Bytes that the entries take in a file. */
  get fileBytes(): number {
    return this.#count * ENTRY_BYTES;
  }

  /** Returns the relative last offset of the batch of entry `i`. */
  relativeOffsetAt(i: number): number {
    return this.#entries[2 * i];
  }

  /** Returns the position of the batch of entry `i`. */
  positionAt(i: number): number {
    return this.#entries[2 * i + 1];
  }

  /** Position of the last entry; -1 when there is none. */
  get lastPosition(): number {
    return this.#count === 0 ? -1 : this.positionAt(this.#count - 1);
  }

  get lastEntry(): [relativeOffset: number, position: number] | undefined {
    return this.#count === 0 ? undefined : [this.relativeOffsetAt(this.#count - 1), this.lastPosition];
  }

  /** Adds an entry. Ignores it unless both columns increase. */
  add(relativeOffset: number, position: number): void {
    const count = this.#count;
    if (count > 0 && (relativeOffset <= this.relativeOffsetAt(count - 1) || position <= this.positionAt(count - 1))) {
      return;
    }
    if (2 * count === this.#entries.length) this.#grow();
    this.#entries[2 * count] = relativeOffset;
    this.#entries[2 * count + 1] = position;
    this.#count = count + 1;
  }

  /** Returns the last entry whose batch ends at or before `relativeOffset`, or -1. */
  floorByOffset(relativeOffset: number): number {
    return this.#floor(0, relativeOffset);
  }

  /** Drops the entries outside `bounds`. */
  truncate(bounds: IndexBounds): void {
    while (
      this.#count > 0 && !within(bounds, this.relativeOffsetAt(this.#count - 1), this.positionAt(this.#count - 1))
    ) {
      this.#count--;
    }
  }

  /** Returns the entries below `endPosition` that are at least `intervalBytes` apart. */
  thinned(intervalBytes: number, endPosition: number): OffsetIndex {
    const index = new OffsetIndex();
    for (let position = intervalBytes;; position = index.lastPosition + intervalBytes) {
      const i = this.#floor(1, position - 1) + 1;
      if (i === this.#count || this.positionAt(i) >= endPosition) return index;
      index.add(this.relativeOffsetAt(i), this.positionAt(i));
    }
  }

  /** Encodes the entries from `fromEntry` on in the file format. */
  encode(fromEntry = 0): Uint8Array {
    const bytes = new Uint8Array((this.#count - fromEntry) * ENTRY_BYTES);
    const view = new DataView(bytes.buffer);
    for (let i = fromEntry, at = 0; i < this.#count; i++, at += ENTRY_BYTES) {
      view.setUint32(at, this.relativeOffsetAt(i));
      view.setUint32(at + 4, this.positionAt(i));
    }
    return bytes;
  }

  /** Decodes entries up to the first one that is out of order or out of `bounds`. */
  static decode(bytes: Uint8Array, bounds: IndexBounds): OffsetIndex {
    const index = new OffsetIndex();
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    for (let at = 0; at + ENTRY_BYTES <= bytes.byteLength; at += ENTRY_BYTES) {
      const relativeOffset = view.getUint32(at);
      const position = view.getUint32(at + 4);
      if (!within(bounds, relativeOffset, position)) break;
      const before = index.count;
      index.add(relativeOffset, position);
      if (index.count === before) break;
    }
    return index;
  }

  #grow(): void {
    const entries = new Uint32Array(this.#entries.length * 2 || 4);
    entries.set(this.#entries);
    this.#entries = entries;
  }

  /** Returns the last entry whose offset (column 0) or position (column 1) is at most `wanted`, or -1. */
  #floor(column: 0 | 1, wanted: number): number {
    let low = 0;
    let high = this.#count;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#entries[2 * middle + column] <= wanted) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }
}

function within(bounds: IndexBounds, relativeOffset: number, position: number): boolean {
  return relativeOffset < bounds.endRelativeOffset && position < bounds.endPosition;
}
