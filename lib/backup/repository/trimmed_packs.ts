/**
 * Erases the unused parts of packs. A pack mixes the records of many topics, so waiting until all of it is unused could
 * keep a purged topic for ever.
 *
 * `trimmed/<uuid>` is `data/<uuid>` with zeros in place of the unused bytes, gzipped. Positions stay, so no backup, pin
 * or stub has to change. A reader looks there when the pack is missing.
 */

import { Buffer } from "node:buffer";
import { gunzipSync, gzipSync } from "node:zlib";
import { type Extent, matchesExtent } from "../../storage/remote/extent.ts";
import { type ByteRange, isLost, LostObjectError, type ObjectStore } from "../../storage/remote/object_store.ts";
import { PACK_BYTES } from "./object_writer.ts";

/** The byte ranges of a pack that trimming must keep. */
export interface PackUse {
  readonly key: string;
  /** The extents in use. Their checksums are verified before and after the trim. */
  readonly extents: readonly Extent[];
  /** All byte ranges to keep, including those of `extents`. */
  readonly ranges: readonly ByteRange[];
}

/** Returns a view of `store` in which a trimmed pack looks like any other object of `data/`. */
export function withTrimmedPacks(store: ObjectStore): ObjectStore {
  return {
    url: store.url,
    put: (key, bytes) => store.put(key, bytes),
    create: (key, bytes) => store.create(key, bytes),
    get: (key, range) =>
      store.get(key, range).catch(async (error) => {
        if (!isData(key) || !isLost(error) || error.problem !== "missing") throw error;
        const pack = await readTrimmed(store, key);
        return range ? new Uint8Array(pack.subarray(range.position, range.position + range.length)) : pack;
      }),
    async list(folder, after, onArchived) {
      const names = await store.list(folder, after, onArchived);
      // List `trimmed/` after `data/`. A trim writes the new object before it deletes the old, so no pack is missed.
      return isData(folder)
        ? [...new Set([...names, ...await store.list(trimmedKey(folder), after, onArchived)])].sort()
        : names;
    },
    async delete(key) {
      await store.delete(key);
      if (isData(key)) await store.delete(trimmedKey(key));
    },
  };
}

/**
 * Durably erases the bytes of a pack outside `ranges`. A crash may leave both the original and the trimmed object, and
 * the next call continues from there.
 * @param store the plain store, not wrapped by {@link withTrimmedPacks}
 * @throws {StoreError} the pack stays as it is then
 */
export async function trimPack(store: ObjectStore, { key, extents, ranges }: PackUse): Promise<void> {
  const verify = (pack: Uint8Array) => {
    if (extents.every((one) => matchesExtent(one, pack.subarray(one.position, one.position + one.length)))) return;
    throw new LostObjectError("damaged", `${store.url}/${key}`, "wrong checksum");
  };
  const pack = await withTrimmedPacks(store).get(key);
  verify(pack);
  const trimmed = new Uint8Array(pack.length);
  for (const { position, length } of ranges.filter(({ position }) => position < pack.length)) {
    trimmed.set(pack.subarray(position, position + length), position);
  }
  if (Buffer.compare(trimmed, pack) === 0) return;
  await store.put(trimmedKey(key), gzipSync(trimmed, { level: 1 }));
  verify(await readTrimmed(store, key));
  await store.delete(key);
}

async function readTrimmed(store: ObjectStore, key: string): Promise<Uint8Array> {
  const url = `${store.url}/${key}`;
  const bytes = await store.get(trimmedKey(key)).catch((error) => {
    throw isLost(error) ? new LostObjectError(error.problem, url) : error;
  });
  try {
    return gunzipSync(bytes, { maxOutputLength: PACK_BYTES });
  } catch {
    throw new LostObjectError("damaged", url, "wrong checksum");
  }
}

function isData(key: string): boolean {
  return key.startsWith("data/");
}

function trimmedKey(key: string): string {
  return key.replace("data/", "trimmed/");
}
