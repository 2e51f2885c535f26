/**
 * Turns the entries that a former leader has left in its write-ahead log into writes to that leader's last segment.
 *
 * The replay writes the very bytes that the write-back would have written. So it may be repeated, it repairs a torn
 * write-back, and it does not race with a deposed leader or a late successor. The records keep their leader epoch.
 */

import { Buffer } from "node:buffer";
import { basename } from "node:path";
import { type OffsetRange, union } from "../../base/offset_range.ts";
import type { SegmentName, WalPointer } from "../../partition_state.ts";
import { baseOffset } from "../../protocol/records/batch.ts";
import { folderOf } from "../../volume/disk/atomic_replace.ts";
import { DELETED_FOLDER } from "../../volume/layout.ts";
import type { ScanSource } from "../segment/batch_scan.ts";
import type { LoggedPiece, LoggedTail } from "./wal_files.ts";
import type { WalReader, WalSource } from "./wal_reader.ts";

export interface ReplaySource extends Omit<WalSource, "dataFolder"> {
  readonly walReader: WalReader;
  /** The partition's folder, in the same data folder as the WAL. */
  readonly folder: string;
}

/** Bytes to write at a position of a segment's file. */
export interface Patch {
  readonly position: number;
  readonly bytes: Uint8Array;
}

export interface WalReplay extends Omit<LoggedTail, "pieces"> {
  /** By ascending position. */
  readonly patches: readonly Patch[];
  /** The offsets that the patches have. */
  readonly offsets: readonly OffsetRange[];
}

/**
 * Reads the entries that `pointers` refer to. Open the segment only afterwards: a former leader that is alive may move
 * records from the WAL to the segment meanwhile, and they would be missed in both.
 * @param segment the last one. A segment is synced before the next is created, so no other can lack anything.
 * @throws {DiskError}
 */
export async function readWalReplay(
  { disk, clock, assignedMs, walReader, folder }: ReplaySource,
  pointers: readonly WalPointer[],
  segment: SegmentName | undefined,
): Promise<WalReplay> {
  const parent = folderOf(folderOf(folder));
  const dataFolder = basename(parent) === DELETED_FOLDER ? folderOf(parent) : parent;
  const tails = await Array.fromAsync(pointers, (one) => walReader.read({ disk, clock, assignedMs, dataFolder }, one));
  const pieces = tails.flatMap(({ pieces }, at) => pointers[at].epoch === segment?.epoch ? pieces : [])
    .filter(({ segmentBase }) => segmentBase === segment?.baseOffset);
  return {
    patches: patchesOf(pieces),
    offsets: union(pieces.map(({ batches, endOffset }) => ({ firstOffset: baseOffset(batches), endOffset }))),
    // A WAL that was replaced by an older copy looks whole. Only the pointer shows that it had come further.
    syncedOffset: Math.max(0, ...tails.flatMap((tail, at) => [tail.syncedOffset, pointers[at].committedOffset ?? 0])),
    isEndKnown: tails.every(({ isEndKnown }) => isEndKnown),
    damagedPaths: tails.flatMap(({ damagedPaths }) => damagedPaths),
    readError: tails.find(({ readError }) => readError)?.readError,
  };
}

/** Merges the entries whose byte ranges are adjacent. */
function patchesOf(pieces: readonly LoggedPiece[]): Patch[] {
  const runs: { position: number; endPosition: number; parts: Uint8Array[] }[] = [];
  for (const { position, batches } of pieces) {
    if (runs.at(-1)?.endPosition !== position) runs.push({ position, endPosition: position, parts: [] });
    const run = runs.at(-1)!;
    run.parts.push(batches);
    run.endPosition += batches.length;
  }
  return runs.map(({ position, parts }) => ({ position, bytes: Buffer.concat(parts) }));
}

/** Returns the size that a file of `fileBytes` would have with the patches. */
export function patchedSize(fileBytes: number, patches: readonly Patch[]): number {
  return patches.reduce((size, { position, bytes }) => Math.max(size, position + bytes.length), fileBytes);
}

/** Returns a read-only view of `file` as if the patches were written and its size were `sizeBytes`. */
export function patchedSource(file: ScanSource, patches: readonly Patch[], sizeBytes: number): ScanSource {
  if (patches.length === 0) return file;
  return {
    async read(at, into) {
      // Do not read the bytes of the file that the last patch overwrites anyway.
      const last = patches.at(-1)!;
      const isEndPatched = last.position + last.bytes.length >= at + into.length;
      const unpatched = isEndPatched ? into.subarray(0, Math.max(0, last.position - at)) : into;
      if (unpatched.length > 0) unpatched.fill(0, await file.read(at, unpatched));
      for (const { position, bytes } of patches) {
        const part = bytes.subarray(Math.max(0, at - position), Math.max(0, at + into.length - position));
        if (part.length > 0) into.set(part, Math.max(0, position - at));
      }
      return Math.max(0, Math.min(into.length, sizeBytes - at));
    },
  };
}
