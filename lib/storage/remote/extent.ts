/**
 * A file in an object store is described by a list of *extents*, which are byte ranges of objects. The checksums are in
 * that list, and not in the objects, so wrong bytes from the object store are detected.
 */

import * as z from "zod";
import { crc32c } from "../../protocol/records/crc32c.ts";
import type { FileHandle } from "../../volume/disk/disk.ts";
import { LostObjectError, type ObjectStore } from "./object_store.ts";

/** The unit of checksums, and so of reads. */
export const BLOCK_BYTES = 1 << 20;

/** A range of an object, and the CRC-32C of each block of that range. */
export const extentSchema = z.object({
  key: z.string().regex(/^data\/[\w-]+$/),
  position: z.int().min(0),
  length: z.int().min(1),
  crcs: z.array(z.int()),
});
export type Extent = z.infer<typeof extentSchema>;

export function checksumsOf(bytes: Uint8Array): number[] {
  return Array.from(
    { length: Math.ceil(bytes.length / BLOCK_BYTES) },
    (_, block) => crc32c(bytes, block * BLOCK_BYTES, Math.min(bytes.length, (block + 1) * BLOCK_BYTES)),
  );
}

export function lengthOf(extents: readonly Extent[]): number {
  return extents.reduce((sum, { length }) => sum + length, 0);
}

/** An extent of one block, which begins at byte `start` of its file. */
export interface Block extends Extent {
  readonly start: number;
}

export function blocksOf(extents: readonly Extent[]): Block[] {
  let end = 0;
  return extents.flatMap(({ key, position, length: total, crcs }) =>
    crcs.map((crc, block) => {
      const start = end;
      const length = Math.min(BLOCK_BYTES, total - block * BLOCK_BYTES);
      end += length;
      return { key, position: position + block * BLOCK_BYTES, length, crcs: [crc], start };
    })
  );
}

/** Returns whether `bytes` are the content of an extent. */
export function matchesExtent({ length, crcs }: Extent, bytes: Uint8Array): boolean {
  return bytes.length === length && checksumsOf(bytes).every((crc, block) => crc === crcs[block]);
}

/** Returns an extent's verified bytes. @throws {StoreError} */
export async function readExtent(store: ObjectStore, extent: Extent): Promise<Uint8Array> {
  const bytes = await store.get(extent.key, extent);
  if (matchesExtent(extent, bytes)) return bytes;
  throw new LostObjectError("damaged", `${store.url}/${extent.key}`, "wrong checksum");
}

/** Returns a file that consists of `parts`. Keeps the last two parts that `load` has returned, for sequential reads. */
export function concatenated<Part extends { readonly length: number }>(
  parts: readonly Part[],
  load: (part: Part) => Promise<Uint8Array>,
): Pick<FileHandle, "read"> {
  const loaded = new Map<Part, Uint8Array>();
  return {
    async read(position, into) {
      let done = 0;
      let end = 0;
      for (const part of parts) {
        const from = position + done - end;
        end += part.length;
        if (done === into.length) break;
        if (from >= part.length) continue;
        if (!loaded.has(part)) loaded.set(part, await load(part));
        const bytes = loaded.get(part)!.subarray(from, from + into.length - done);
        if (loaded.size > 2) loaded.delete(loaded.keys().next().value!);
        into.set(bytes, done);
        done += bytes.length;
      }
      return done;
    },
  };
}

/** Returns whether `file` has the bytes of these blocks. @throws {DiskError} */
export async function hasBlocks(file: Pick<FileHandle, "read">, blocks: readonly Block[]): Promise<boolean> {
  const buffer = new Uint8Array(Math.min(BLOCK_BYTES, lengthOf(blocks)));
  for (const block of blocks) {
    if (!matchesExtent(block, buffer.subarray(0, await file.read(block.start, buffer.subarray(0, block.length))))) {
      return false;
    }
  }
  return true;
}
