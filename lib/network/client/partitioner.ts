/** Chooses a key's partition as Kafka's Java producer does, so that both send a key to the same partition. */

const SEED = 0x9747b28c;
const MULTIPLIER = 0x5bd1e995;
const utf8 = new TextEncoder();

/** Returns the partition of `key` in a topic with `count` partitions. */
export function partitionOfKey(key: Uint8Array | string, count: number): number {
  return (murmur2(typeof key === "string" ? utf8.encode(key) : key) & 0x7fffffff) % count;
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
