/**
 * Journal records in their order, with the latest of each key at hand. A coordinator may hold millions. As objects in a
 * `Map`, each would cost 150 bytes beyond its key and value; here a record costs about 48 beyond its value.
 *
 * Most keys differ from others only in their *suffix*, the last four bytes, which are a partition index. So the rest of
 * a key, its *prefix*, is stored once.
 *
 *     record                                           prefix
 *      0 int32  row of the prefix                       0 int32  hash
 *      4 int32  suffix                                  4 int32  length of the whole key
 *      8 int32  value length, or −1 for a tombstone     8        bytes
 *     12 int64  offset
 *     20 int64  timestamp
 *     28 int8   1 if a later record has the same key
 *     29        value
 */

import { systemRandom } from "../../base/clock.ts";
import { readInt64, writeInt32, writeInt64 } from "../../protocol/records/batch.ts";
import { NO_ROW, PackedRows } from "./packed_rows.ts";

/** A journal entry as it was written. */
export interface JournalRecord {
  readonly key: Uint8Array;
  readonly value: Uint8Array | null;
  /** The record's position in the feed. Meaningless for entries that are not part of it. */
  readonly offset: number;
  /** Wall-clock ms; −1 if unknown. */
  readonly timestamp: number;
}

const Field = { PREFIX: 0, SUFFIX: 4, VALUE_LENGTH: 8, OFFSET: 12, TIMESTAMP: 20, IS_REPLACED: 28, VALUE: 29 };
const PrefixField = { HASH: 0, KEY_LENGTH: 4, BYTES: 8 };
const SUFFIX_BYTES = 4;
const KEY_SLAB_BYTES = 8192;
/** A random hash seed, so that clients cannot choose keys that collide. It does not affect the order of records. */
const SEED = Math.floor(systemRandom.next() * 2 ** 30);

/** Append-only. The returned keys and values are views, which stay valid and must not be modified. */
export class PackedRecords {
  readonly #prefixes: PackedRows = new PackedRows((prefix) => this.#prefixes.int32(prefix, PrefixField.HASH));
  readonly #records: PackedRows = new PackedRows((index) =>
    this.isReplaced(index) ? null : hashOfKey(this.#prefixAt(index), this.#suffixAt(index))
  );

  get length(): number {
    return this.#records.length;
  }

  /** @param key the record's key, if the caller has it already */
  at(index: number, key = this.#keyAt(index)): JournalRecord {
    return {
      key,
      value: this.isTombstone(index) ? null : this.#records.view(index, Field.VALUE, this.#valueLengthAt(index)),
      offset: this.offsetAt(index),
      timestamp: this.timestampAt(index),
    };
  }

  offsetAt(index: number): number {
    return readInt64(this.#records.chunkOf(index), this.#records.startOf(index) + Field.OFFSET);
  }

  timestampAt(index: number): number {
    return readInt64(this.#records.chunkOf(index), this.#records.startOf(index) + Field.TIMESTAMP);
  }

  /** Returns the length of key and value. */
  bytesAt(index: number): number {
    return this.#keyLengthAt(index) + this.#valueLengthAt(index);
  }

  isTombstone(index: number): boolean {
    return this.#records.int32(index, Field.VALUE_LENGTH) < 0;
  }

  isReplaced(index: number): boolean {
    return this.#records.chunkOf(index)[this.#records.startOf(index) + Field.IS_REPLACED] === 1;
  }

  /** Returns the index of a key's latest record; −1 if there is none. */
  lastIndexOf(key: Uint8Array): number {
    return this.#findRecord(this.#findPrefix(key, hashOfPrefix(key)), suffixOf(key));
  }

  /** Appends a copy. Returns the index of the record that it replaces; −1 if there is none. */
  push({ key, value, offset, timestamp }: JournalRecord): number {
    const records = this.#records;
    const prefix = this.#internPrefix(key);
    const suffix = suffixOf(key);
    const index = records.allocate(Field.VALUE + (value?.length ?? 0));
    const chunk = records.chunkOf(index);
    const start = records.startOf(index);
    writeInt32(chunk, start + Field.PREFIX, prefix);
    writeInt32(chunk, start + Field.SUFFIX, suffix);
    writeInt32(chunk, start + Field.VALUE_LENGTH, value?.length ?? -1);
    writeInt64(chunk, start + Field.OFFSET, offset);
    writeInt64(chunk, start + Field.TIMESTAMP, timestamp);
    if (value !== null) chunk.set(value, start + Field.VALUE);

    const replaced = this.#findRecord(prefix, suffix);
    if (replaced !== NO_ROW) records.chunkOf(replaced)[records.startOf(replaced) + Field.IS_REPLACED] = 1;
    records.index(index, replaced);
    return replaced;
  }

  /** Copies the records at `indexes`, which must ascend and include the latest record of each selected key. */
  select(indexes: readonly number[]): PackedRecords {
    const copy = new PackedRecords();
    const copiedPrefixes = new Int32Array(this.#prefixes.length).fill(NO_ROW);
    for (const index of indexes) {
      const prefix = this.#prefixAt(index);
      if (copiedPrefixes[prefix] === NO_ROW) {
        const length = PrefixField.BYTES + prefixLengthOf(this.#keyLengthAt(index));
        copiedPrefixes[prefix] = copy.#prefixes.append(this.#prefixes.view(prefix, 0, length));
      }
      const copied = copy.#records.append(this.#records.view(index, 0, Field.VALUE + this.#valueLengthAt(index)));
      writeInt32(copy.#records.chunkOf(copied), copy.#records.startOf(copied) + Field.PREFIX, copiedPrefixes[prefix]);
    }
    copy.#prefixes.reindex();
    copy.#records.reindex();
    return copy;
  }

  /** Returns the row of a key's prefix, which is added if it is new. */
  #internPrefix(key: Uint8Array): number {
    const hash = hashOfPrefix(key);
    const known = this.#findPrefix(key, hash);
    if (known !== NO_ROW) return known;
    const length = prefixLengthOf(key.length);
    const prefix = this.#prefixes.allocate(PrefixField.BYTES + length);
    const chunk = this.#prefixes.chunkOf(prefix);
    const start = this.#prefixes.startOf(prefix);
    writeInt32(chunk, start + PrefixField.HASH, hash);
    writeInt32(chunk, start + PrefixField.KEY_LENGTH, key.length);
    chunk.set(key.subarray(0, length), start + PrefixField.BYTES);
    this.#prefixes.index(prefix);
    return prefix;
  }

  #findPrefix(key: Uint8Array, hash: number): number {
    const prefixes = this.#prefixes;
    return prefixes.find(hash, (prefix) => {
      if (prefixes.int32(prefix, PrefixField.HASH) !== hash) return false;
      if (prefixes.int32(prefix, PrefixField.KEY_LENGTH) !== key.length) return false;
      const chunk = prefixes.chunkOf(prefix);
      const start = prefixes.startOf(prefix) + PrefixField.BYTES;
      for (let at = prefixLengthOf(key.length) - 1; at >= 0; at--) if (key[at] !== chunk[start + at]) return false;
      return true;
    });
  }

  #findRecord(prefix: number, suffix: number): number {
    const hasKey = (index: number) => this.#prefixAt(index) === prefix && this.#suffixAt(index) === suffix;
    return this.#records.find(hashOfKey(prefix, suffix), hasKey);
  }

  #keyAt(index: number): Uint8Array {
    const key = allocateKey(this.#keyLengthAt(index));
    const length = prefixLengthOf(key.length);
    key.set(this.#prefixes.view(this.#prefixAt(index), PrefixField.BYTES, length));
    for (let at = key.length - 1, suffix = this.#suffixAt(index); at >= length; at--, suffix >>= 8) key[at] = suffix;
    return key;
  }

  #prefixAt(index: number): number {
    return this.#records.int32(index, Field.PREFIX);
  }

  #suffixAt(index: number): number {
    return this.#records.int32(index, Field.SUFFIX);
  }

  #keyLengthAt(index: number): number {
    return this.#prefixes.int32(this.#prefixAt(index), PrefixField.KEY_LENGTH);
  }

  #valueLengthAt(index: number): number {
    return Math.max(0, this.#records.int32(index, Field.VALUE_LENGTH));
  }
}

let keySlab = new Uint8Array(0);

/** Takes a key's memory from a shared buffer. A pass over a journal makes millions of keys: too many to `malloc`. */
function allocateKey(length: number): Uint8Array {
  if (length > keySlab.length) keySlab = new Uint8Array(Math.max(length, KEY_SLAB_BYTES));
  const key = keySlab.subarray(0, length);
  keySlab = keySlab.subarray(length);
  return key;
}

function prefixLengthOf(keyLength: number): number {
  return Math.max(0, keyLength - SUFFIX_BYTES);
}

function suffixOf(key: Uint8Array): number {
  let suffix = 0;
  for (let at = prefixLengthOf(key.length); at < key.length; at++) suffix = suffix << 8 | key[at];
  return suffix;
}

function hashOfPrefix(key: Uint8Array): number {
  let hash = SEED;
  for (let at = prefixLengthOf(key.length) - 1; at >= 0; at--) hash = mix(hash, key[at]);
  return hash;
}

function hashOfKey(prefix: number, suffix: number): number {
  return mix(mix(SEED, suffix), prefix);
}

function mix(hash: number, input: number): number {
  const product = Math.imul(hash ^ input, 0x9e3779b1) + SEED;
  return product ^ product >>> 15;
}
