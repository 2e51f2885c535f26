/** Byte strings (*rows*) packed into large arrays, with a hash index. Each row has about 19 bytes of overhead. */

import { readInt32 } from "../../protocol/records/batch.ts";

export const NO_ROW = -1;

const CHUNK_BYTES = 32 * 1024;
/** A larger row gets a chunk of its own. */
const MAX_SHARED_BYTES = CHUNK_BYTES / 8;

/** Append-only. Rows are numbered from 0, and never move. */
export class PackedRows {
  readonly #chunks: Uint8Array[] = [];
  /** Of each row: its chunk's index × {@link CHUNK_BYTES} + its position in that chunk. */
  readonly #addresses: number[] = [];
  #freeAddress = 0;
  #freeBytes = 0;
  /** A hash table with linear probing. */
  #slots = new Int32Array(4).fill(NO_ROW);

  /** @param hashOf returns the hash of a row, or null to leave the row out of the index */
  constructor(private readonly hashOf: (row: number) => number | null) {}

  get length(): number {
    return this.#addresses.length;
  }

  chunkOf(row: number): Uint8Array {
    return this.#chunks[Math.floor(this.#addresses[row] / CHUNK_BYTES)];
  }

  /** Returns where a row begins in its chunk. */
  startOf(row: number): number {
    return this.#addresses[row] % CHUNK_BYTES;
  }

  int32(row: number, position: number): number {
    return readInt32(this.chunkOf(row), this.startOf(row) + position);
  }

  /** Returns a part of a row, without copying. */
  view(row: number, position: number, length: number): Uint8Array {
    const start = this.startOf(row) + position;
    return this.chunkOf(row).subarray(start, start + length);
  }

  /** Appends a row of zeros, and returns its number. The row is found only after {@link index} or {@link reindex}. */
  allocate(bytes: number): number {
    const newChunk = (size: number) => (this.#chunks.push(new Uint8Array(size)) - 1) * CHUNK_BYTES;
    if (bytes > MAX_SHARED_BYTES) return this.#addresses.push(newChunk(bytes)) - 1;
    if (bytes > this.#freeBytes) {
      this.#freeAddress = newChunk(CHUNK_BYTES);
      this.#freeBytes = CHUNK_BYTES;
    }
    this.#addresses.push(this.#freeAddress);
    this.#freeAddress += bytes;
    this.#freeBytes -= bytes;
    return this.length - 1;
  }

  /** Like {@link allocate}, with a copy of these bytes. */
  append(bytes: Uint8Array): number {
    const row = this.allocate(bytes.length);
    this.chunkOf(row).set(bytes, this.startOf(row));
    return row;
  }

  /** Returns the wanted row that has this hash, or {@link NO_ROW}. */
  find(hash: number, isWanted: (row: number) => boolean): number {
    const mask = this.#slots.length - 1;
    for (let slot = hash & mask;; slot = (slot + 1) & mask) {
      const row = this.#slots[slot];
      if (row === NO_ROW || isWanted(row)) return row;
    }
  }

  /** Adds a row to the index. @param replaced a row of the same hash, which leaves the index */
  index(row: number, replaced = NO_ROW): void {
    if (3 * this.length > 2 * this.#slots.length) return this.reindex();
    const hash = this.hashOf(row);
    if (hash === null) return;
    const mask = this.#slots.length - 1;
    let slot = hash & mask;
    while (this.#slots[slot] !== replaced) slot = (slot + 1) & mask;
    this.#slots[slot] = row;
  }

  reindex(): void {
    this.#slots = new Int32Array(2 ** Math.ceil(Math.log2(2 * this.length + 4))).fill(NO_ROW);
    for (let row = 0; row < this.length; row++) this.index(row);
  }
}
