/** Chooses a key's partition as the default partitioners of Kafka's clients do. They all hash differently. */

import { crc32 } from "node:zlib";

const SEED = 0x9747b28c;
const MULTIPLIER = 0x5bd1e995;
const utf8 = new TextEncoder();

/** A key's partition is the remainder of its hash. */
export const keyHashes = {
  java: (key: Uint8Array): number => murmur2(key) & 0x7fffffff,
  librdkafka: (key: Uint8Array): number => crc32(key),
  sarama: (key: Uint8Array): number => Math.abs(fnv1a(key)),
};

export type Partitioner = keyof typeof keyHashes;

/** Returns the partition of `key` in a topic with `count` partitions. */
export function partitionOfKey(key: Uint8Array | string, count: number, partitioner: Partitioner = "java"): number {
  return keyHashes[partitioner](typeof key === "string" ? utf8.encode(key) : key) % count;
}

/** The 32-bit FNV-1a, with a sign. */
function fnv1a(bytes: Uint8Array): number {
  let hash = 0x811c9dc5 | 0;
  for (let at = 0; at < bytes.length; at++) hash = Math.imul(hash ^ bytes[at], 0x01000193);
  return hash;
}

/** The 32-bit MurmurHash2. */
function murmur2(bytes: Uint8Array): number {
  const times = (value: number) => Math.imul(value, MULTIPLIER);
  const fold = (value: number, bits: number) => value ^ value >>> bits;
  let hash = SEED ^ bytes.length;
  for (let at = 0; at < bytes.length; at += 4) {
    // Bytes past the end count as 0.
    const word = bytes[at] | bytes[at + 1] << 8 | bytes[at + 2] << 16 | bytes[at + 3] << 24;
    hash = at + 4 <= bytes.length ? times(hash) ^ times(fold(times(word), 24)) : times(hash ^ word);
  }
  return fold(times(fold(hash, 13)), 15);
}
