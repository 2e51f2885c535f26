/**
 * Maps each key seen by a compaction pass to its latest offset: a bounded-memory table of 128-bit hashes.
 *
 * Keys are hashed with HalfSipHash-2 and a random secret per table. The hash is the full internal state; finalization
 * is a bijection, so keys collide only if their states do. Clients cannot craft collisions, and the chance of an
 * accidental one among a billion keys is below 2⁻⁶⁸.
 *
 * Invariants: the table takes at most two thirds of `maxBytes`; at least one slot is free, so every probe terminates; a
 * stored offset never decreases.
 *
 * A slot holds four hash words and offset + 1 as a double (0 if free). They are stored together, because most lookups
 * in a large table miss the CPU cache.
 */

import type { Pace } from "./cleaner_pace.ts";

/** Returned by {@link OffsetMap.put} if a new key does not fit. */
export const MAP_FULL = -2;

const SLOT_BYTES = 4 * 4 + 8;
const SLOT_WORDS = SLOT_BYTES / 4;
const SLOT_DOUBLES = SLOT_BYTES / 8;
/** Index of the offset among a slot's doubles. */
const OFFSET = 2;
const FIRST_SLOTS = 1024;
/** Load factor at which the table grows, until it reaches its maximum size. */
const GROW_AT = 0.6;
/** Slots moved between checks of whether to yield. */
const SLOTS_PER_STEP = 4096;

export interface KeyOffsetsOptions {
  /** Memory for the table. */
  readonly maxBytes: number;
  /** Maximum load factor at full size; at most 1. */
  readonly loadFactor: number;
  /** Hash secret: two 32-bit words. */
  readonly secret: readonly [number, number];
}

export class OffsetMap {
  readonly #maxSlots: number;
  readonly #maxKeys: number;
  readonly #k0: number;
  readonly #k1: number;
  #slots: number;
  /** Two views of the same memory. */
  #words: Int32Array<ArrayBuffer>;
  #doubles: Float64Array<ArrayBuffer>;
  #size = 0;
  // Hash of the current key.
  #h0 = 0;
  #h1 = 0;
  #h2 = 0;
  #h3 = 0;

  constructor({ maxBytes, loadFactor, secret }: KeyOffsetsOptions) {
    // Leave a third of the memory for the old table, which coexists with the new table during growth.
    this.#maxSlots = Math.max(2, Math.floor(maxBytes / SLOT_BYTES / 1.5));
    this.#maxKeys = Math.min(this.#maxSlots - 1, Math.max(1, Math.floor(this.#maxSlots * loadFactor)));
    [this.#k0, this.#k1] = secret;
    this.#slots = Math.min(FIRST_SLOTS, this.#maxSlots);
    this.#doubles = new Float64Array(this.#slots * SLOT_DOUBLES);
    this.#words = new Int32Array(this.#doubles.buffer);
  }

  get size(): number {
    return this.#size;
  }

  get bytes(): number {
    return this.#slots * SLOT_BYTES;
  }

  /** Whether {@link grow} should be called before the next key is added. */
  get isCrowded(): boolean {
    return this.#slots < this.#maxSlots && this.#size + 1 > this.#slots * GROW_AT;
  }

  /**
   * Records `offset` for the key `bytes[start, start + length)`. Returns the key's previous offset, −1 for a new key,
   * or {@link MAP_FULL} if a new key does not fit.
   */
  put(bytes: Uint8Array, start: number, length: number, offset: number): number {
    this.#hash(bytes, start, length);
    const slot = this.#find();
    const at = slot * SLOT_DOUBLES + OFFSET;
    const before = this.#doubles[at] - 1;
    if (before === -1) {
      if (this.#size >= this.#maxKeys || this.#size + 1 >= this.#slots) return MAP_FULL;
      this.#size++;
      this.#take(slot);
    }
    if (offset > before) this.#doubles[at] = offset + 1;
    return before;
  }

  /** Returns the latest offset of a key, or −1 if it is unknown. */
  get(bytes: Uint8Array, start: number, length: number): number {
    this.#hash(bytes, start, length);
    return this.#doubles[this.#find() * SLOT_DOUBLES + OFFSET] - 1;
  }

  /** Doubles the table, a few slots at a time. Nothing else may use it until this resolves. */
  async grow(pace: Pace): Promise<void> {
    const words = this.#words;
    const doubles = this.#doubles;
    const slots = this.#slots;
    this.#slots = Math.min(this.#maxSlots, slots * 2);
    this.#doubles = new Float64Array(this.#slots * SLOT_DOUBLES);
    this.#words = new Int32Array(this.#doubles.buffer);
    for (let slot = 0; slot < slots; slot++) {
      if (slot % SLOTS_PER_STEP === 0 && pace.isDue()) await pace.pause();
      const offset = doubles[slot * SLOT_DOUBLES + OFFSET];
      if (offset === 0) continue;
      const from = slot * SLOT_WORDS;
      this.#h0 = words[from];
      this.#h1 = words[from + 1];
      this.#h2 = words[from + 2];
      this.#h3 = words[from + 3];
      const to = this.#find();
      this.#take(to);
      this.#doubles[to * SLOT_DOUBLES + OFFSET] = offset;
    }
  }

  /** Writes the current hash into a free slot. */
  #take(slot: number): void {
    const words = this.#words;
    const at = slot * SLOT_WORDS;
    words[at] = this.#h0;
    words[at + 1] = this.#h1;
    words[at + 2] = this.#h2;
    words[at + 3] = this.#h3;
  }

  /** Returns the slot that holds the current hash, or the free slot for it. */
  #find(): number {
    const words = this.#words;
    const doubles = this.#doubles;
    const slots = this.#slots;
    const h0 = this.#h0;
    const h1 = this.#h1;
    let slot = ((h0 >>> 0) * 2 ** -32 * slots) >>> 0;
    while (doubles[slot * SLOT_DOUBLES + OFFSET] !== 0) {
      const at = slot * SLOT_WORDS;
      if (words[at] === h0 && words[at + 1] === h1 && words[at + 2] === this.#h2 && words[at + 3] === this.#h3) break;
      slot = slot + 1 === slots ? 0 : slot + 1;
    }
    return slot;
  }

  /** Hashes a key word by word, with its length in the top byte of the last word, then finalizes. */
  #hash(bytes: Uint8Array, start: number, length: number): void {
    let v0 = this.#k0 | 0;
    let v1 = this.#k1 | 0;
    let v2 = 0x6c796765 ^ v0;
    let v3 = 0x74656462 ^ v1;
    const last = length >> 2;
    for (let index = 0, at = start; index <= last + 1; index++, at += 4) {
      let word = 0;
      if (index < last) {
        word = bytes[at] | (bytes[at + 1] << 8) | (bytes[at + 2] << 16) | (bytes[at + 3] << 24);
      } else if (index === last) {
        word = length << 24;
        for (let i = length & 3; i > 0; i--) word |= bytes[at + i - 1] << (8 * (i - 1));
      }
      v3 ^= word;
      for (let round = 0; round < 2; round++) {
        v0 = (v0 + v1) | 0;
        v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0;
        v0 = (v0 << 16) | (v0 >>> 16);
        v2 = (v2 + v3) | 0;
        v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2;
        v0 = (v0 + v3) | 0;
        v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0;
        v2 = (v2 + v1) | 0;
        v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2;
        v2 = (v2 << 16) | (v2 >>> 16);
      }
      v0 ^= word;
    }
    this.#h0 = v0;
    this.#h1 = v1;
    this.#h2 = v2;
    this.#h3 = v3;
  }
}
