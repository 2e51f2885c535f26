/**
 * Journal records in their order, with the latest of each key at hand. A coordinator may hold millions. As objects in a
 * `Map`, each would cost 150 bytes beyond its key and value; here it costs about 45.
 *
 *      0 int32  hash of the key
 *      4 int32  key length
 *      8 int32  value length, or −1 for a tombstone
 *     12 int64  offset
 *     20 int64  timestamp
 *     28 int8   1 if a later record has the same key
 *     29        key, value
 */

import { systemRandom } from "../../base/clock.ts";
import { readInt32, readInt64, writeInt32, writeInt64 } from "../../protocol/records/batch.ts";

/** A journal entry as it was written. */
export interface JournalRecord {
  readonly key: Uint8Array;
  readonly value: Uint8Array | null;
  /** The record's position in the feed. Meaningless for entries that are not part of it. */
  readonly offset: number;
  /** Wall-clock ms; −1 if unknown. */
  readonly timestamp: number;
}

const Field = { HASH: 0, KEY_LENGTH: 4, VALUE_LENGTH: 8, OFFSET: 12, TIMESTAMP: 20, IS_REPLACED: 28, KEY: 29 };
const CHUNK_BYTES = 32 * 1024;
/** A larger record gets a chunk of its own. */
const MAX_SHARED_BYTES = CHUNK_BYTES / 8;
const EMPTY_SLOT = -1;
/** Keeps clients from choosing keys that collide. No order depends on the hashes. */
const SEED = Math.floor(systemRandom.next() * 2 ** 30);

/** Only grows. The keys and values that it returns are views, which stay valid and must not be modified. */
export class PackedRecords {
  readonly #chunks: Uint8Array[] = [];
  /** Of each record: its chunk's index × {@link CHUNK_BYTES} + its position in that chunk. */
  readonly #addresses: number[] = [];
  #freeAddress = 0;
  #freeBytes = 0;
  /** A hash table with linear probing: the index of each key's latest record. */
  #slots = new Int32Array(4).fill(EMPTY_SLOT);

  get length(): number {
    return this.#addresses.length;
  }

  at(index: number): JournalRecord {
    const chunk = this.#chunkOf(index);
    const keyStart = this.#startOf(index) + Field.KEY;
    const keyEnd = keyStart + this.#int32(index, Field.KEY_LENGTH);
    return {
      key: chunk.subarray(keyStart, keyEnd),
      value: this.isTombstone(index) ? null : chunk.subarray(keyEnd, keyStart + this.bytesAt(index)),
      offset: this.offsetAt(index),
      timestamp: this.timestampAt(index),
    };
  }

  offsetAt(index: number): number {
    return readInt64(this.#chunkOf(index), this.#startOf(index) + Field.OFFSET);
  }

  timestampAt(index: number): number {
    return readInt64(this.#chunkOf(index), this.#startOf(index) + Field.TIMESTAMP);
  }

  /** Returns the length of key and value. */
  bytesAt(index: number): number {
    return this.#int32(index, Field.KEY_LENGTH) + Math.max(0, this.#int32(index, Field.VALUE_LENGTH));
  }

  isTombstone(index: number): boolean {
    return this.#int32(index, Field.VALUE_LENGTH) < 0;
  }

  isReplaced(index: number): boolean {
    return this.#chunkOf(index)[this.#startOf(index) + Field.IS_REPLACED] === 1;
  }

  /** Returns the index of a key's latest record; −1 if there is none. */
  lastIndexOf(key: Uint8Array): number {
    return this.#slots[this.#slotOf(key, hashOf(key))];
  }

  /** Appends a copy. Returns the index of the record that it replaces; −1 if there is none. */
  push({ key, value, offset, timestamp }: JournalRecord): number {
    const hash = hashOf(key);
    const index = this.#allocate(Field.KEY + key.length + (value?.length ?? 0));
    const chunk = this.#chunkOf(index);
    const start = this.#startOf(index);
    writeInt32(chunk, start + Field.HASH, hash);
    writeInt32(chunk, start + Field.KEY_LENGTH, key.length);
    writeInt32(chunk, start + Field.VALUE_LENGTH, value?.length ?? -1);
    writeInt64(chunk, start + Field.OFFSET, offset);
    writeInt64(chunk, start + Field.TIMESTAMP, timestamp);
    chunk.set(key, start + Field.KEY);
    if (value !== null) chunk.set(value, start + Field.KEY + key.length);

    const slot = this.#slotOf(key, hash);
    const replaced = this.#slots[slot];
    if (replaced !== EMPTY_SLOT) this.#chunkOf(replaced)[this.#startOf(replaced) + Field.IS_REPLACED] = 1;
    this.#slots[slot] = index;
    if (3 * this.length > 2 * this.#slots.length) this.#rehash();
    return replaced;
  }

  /** Returns a copy of some records. `indexes` ascend. A replaced record must come with the latest of its key. */
  select(indexes: readonly number[]): PackedRecords {
    const copy = new PackedRecords();
    for (const index of indexes) {
      const start = this.#startOf(index);
      const bytes = this.#chunkOf(index).subarray(start, start + Field.KEY + this.bytesAt(index));
      const copied = copy.#allocate(bytes.length);
      copy.#chunkOf(copied).set(bytes, copy.#startOf(copied));
    }
    copy.#rehash();
    return copy;
  }

  /** Makes room for the next record, and returns its index. */
  #allocate(bytes: number): number {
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

  /** Returns the slot that has a key, or else the empty slot for that key. */
  #slotOf(key: Uint8Array, hash: number): number {
    const mask = this.#slots.length - 1;
    for (let slot = hash & mask;; slot = (slot + 1) & mask) {
      const index = this.#slots[slot];
      if (index === EMPTY_SLOT || (this.#int32(index, Field.HASH) === hash && this.#hasKey(index, key))) return slot;
    }
  }

  #hasKey(index: number, key: Uint8Array): boolean {
    const chunk = this.#chunkOf(index);
    const start = this.#startOf(index) + Field.KEY;
    return this.#int32(index, Field.KEY_LENGTH) === key.length && key.every((byte, at) => byte === chunk[start + at]);
  }

  #rehash(): void {
    const slots = new Int32Array(2 ** Math.ceil(Math.log2(2 * this.length + 4))).fill(EMPTY_SLOT);
    const mask = slots.length - 1;
    for (let index = 0; index < this.length; index++) {
      if (this.isReplaced(index)) continue;
      let slot = this.#int32(index, Field.HASH) & mask;
      while (slots[slot] !== EMPTY_SLOT) slot = (slot + 1) & mask;
      slots[slot] = index;
    }
    this.#slots = slots;
  }

  #int32(index: number, field: number): number {
    return readInt32(this.#chunkOf(index), this.#startOf(index) + field);
  }

  #chunkOf(index: number): Uint8Array {
    return this.#chunks[Math.floor(this.#addresses[index] / CHUNK_BYTES)];
  }

  #startOf(index: number): number {
    return this.#addresses[index] % CHUNK_BYTES;
  }
}

function hashOf(key: Uint8Array): number {
  let hash = SEED;
  for (let at = 0; at < key.length; at++) {
    hash = Math.imul(hash ^ key[at], 0x9e3779b1) + SEED;
    hash ^= hash >>> 15;
  }
  return hash;
}
