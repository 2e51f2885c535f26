/**
 * Sparse index of one segment, from offsets to byte positions, as two growing typed arrays.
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
  #offsets = NO_ENTRIES;
  #positions = NO_ENTRIES;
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
    return this.#offsets[i];
  }

  /** Returns the position of the batch of entry `i`. */
  positionAt(i: number): number {
    return this.#positions[i];
  }

  /** Position of the last entry; -1 when there is none. */
  get lastPosition(): number {
    return this.#count === 0 ? -1 : this.#positions[this.#count - 1];
  }

  get lastEntry(): [relativeOffset: number, position: number] | undefined {
    return this.#count === 0 ? undefined : [this.#offsets[this.#count - 1], this.lastPosition];
  }

  /** Adds an entry. Ignores it unless both columns increase. */
  add(relativeOffset: number, position: number): void {
    const count = this.#count;
    if (count > 0 && (relativeOffset <= this.#offsets[count - 1] || position <= this.#positions[count - 1])) return;
    if (count === this.#offsets.length) this.#grow();
    this.#offsets[count] = relativeOffset;
    this.#positions[count] = position;
    this.#count = count + 1;
  }

  /** Returns the last entry whose batch ends at or before `relativeOffset`, or -1. */
  floorByOffset(relativeOffset: number): number {
    return floor(this.#offsets, this.#count, relativeOffset);
  }

  /** Drops the entries outside `bounds`. */
  truncate(bounds: IndexBounds): void {
    while (this.#count > 0 && !within(bounds, this.#offsets[this.#count - 1], this.#positions[this.#count - 1])) {
      this.#count--;
    }
  }

  /** Returns the entries below `endPosition` that are at least `intervalBytes` apart. */
  thinned(intervalBytes: number, endPosition: number): OffsetIndex {
    const index = new OffsetIndex();
    for (let position = intervalBytes;; position = index.lastPosition + intervalBytes) {
      const i = floor(this.#positions, this.#count, position - 1) + 1;
      if (i === this.#count || this.#positions[i] >= endPosition) return index;
      index.add(this.#offsets[i], this.#positions[i]);
    }
  }

  /** Encodes the entries from `fromEntry` on in the file format. */
  encode(fromEntry = 0): Uint8Array {
    const bytes = new Uint8Array((this.#count - fromEntry) * ENTRY_BYTES);
    const view = new DataView(bytes.buffer);
    for (let i = fromEntry, at = 0; i < this.#count; i++, at += ENTRY_BYTES) {
      view.setUint32(at, this.#offsets[i]);
      view.setUint32(at + 4, this.#positions[i]);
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
    const offsets = new Uint32Array(this.#count * 2 || 2);
    const positions = new Uint32Array(this.#count * 2 || 2);
    offsets.set(this.#offsets);
    positions.set(this.#positions);
    this.#offsets = offsets;
    this.#positions = positions;
  }
}

function within(bounds: IndexBounds, relativeOffset: number, position: number): boolean {
  return relativeOffset < bounds.endRelativeOffset && position < bounds.endPosition;
}

/** Returns the index of the last value ≤ `wanted` among the first `count` ascending values, or -1. */
function floor(values: Uint32Array, count: number, wanted: number): number {
  let low = 0;
  let high = count;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (values[middle] <= wanted) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}
