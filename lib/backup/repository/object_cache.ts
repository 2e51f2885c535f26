/** Serves the many small reads of a walk through a backup with one request for each object. */

import { type ObjectStore, PROBE } from "../../storage/remote/object_store.ts";

/**
 * Returns a view of `store` that answers the read of a range from the whole object, and keeps the latest such objects.
 */
export function withObjectCache(store: ObjectStore, maxBytes: number): ObjectStore {
  /** Least recently used first. */
  const cache = new Map<string, { readonly bytes: Promise<Uint8Array>; length: number }>();
  let cachedBytes = 0;
  async function load(key: string): Promise<Uint8Array> {
    const entry = cache.get(key) ?? { bytes: store.get(key), length: 0 };
    cache.delete(key);
    cache.set(key, entry);
    const bytes = await entry.bytes;
    if (cache.get(key) === entry) cachedBytes += bytes.length - entry.length;
    entry.length = bytes.length;
    for (const [oldest, { length }] of cache) {
      if (cachedBytes <= maxBytes) break;
      cache.delete(oldest);
      cachedBytes -= length;
    }
    return bytes;
  }
  return {
    ...store,
    async get(key, range) {
      if (range === PROBE) return await store.get(key, range);
      if (range === undefined) return await (cache.get(key)?.bytes ?? store.get(key));
      return (await load(key)).subarray(range.position, range.position + range.length);
    },
  };
}
