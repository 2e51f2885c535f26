/**
 * Finds the records that a write-ahead log can restore to a partition, and the records that are lost. Writes nothing.
 * Takeovers, `inspect-partition --verify` and `repair` all use these functions, so their results agree.
 */

import { Buffer } from "node:buffer";
import { basename } from "node:path";
import { difference, intersection, type OffsetRange } from "../../base/offset_range.ts";
import {
  type AwaitedWal,
  type PartitionState,
  pendingWalPointers,
  segmentFileName,
  type SegmentState,
  type WalPointer,
} from "../../partition_state.ts";
import { folderOf } from "../../volume/disk/atomic_replace.ts";
import type { DiskError } from "../../volume/disk/disk.ts";
import { DELETED_FOLDER } from "../../volume/layout.ts";
import type { ScanSource } from "../segment/batch_scan.ts";
import { checkRecords, closingBatch, wholeSegment } from "../segment/record_check.ts";
import { SKIPPED_OFFSETS } from "../segment/segment.ts";
import { readManifest } from "../side_files/manifest.ts";
import { readCheckpoint } from "../side_files/recovery_checkpoint.ts";
import type { LoggedPiece, LoggedTail, WalReader, WalSource } from "../wal/wal_reader.ts";
import { scanToEnd } from "./recovery_scan.ts";

export interface Examiner extends Omit<WalSource, "dataFolder"> {
  readonly walReader: WalReader;
  /** The partition's folder. */
  readonly folder: string;
  /** The partition's original folder, if `folder` is elsewhere. The WAL is in its data folder. Default: `folder`. */
  readonly origin?: string;
}

/** Bytes to write at a position of a segment's file. */
export interface Patch {
  readonly position: number;
  readonly bytes: Uint8Array;
}

type Piece = Omit<LoggedPiece, "endOffset">;

/** Records that may have been acknowledged, and that neither the segment nor the WAL has. */
export interface WalLoss {
  readonly pointer: WalPointer | AwaitedWal;
  /** The damaged, missing or unreadable files of the WAL, or its folder. */
  readonly paths: readonly string[];
  /** The lost offsets, ascending; at least one range. The last ends at Infinity if the former log end is unknown. */
  readonly gaps: readonly OffsetRange[];
  /** Set if a file of the WAL exists, but cannot be read. */
  readonly readError: DiskError | undefined;
}

export interface WalExamination {
  /** The bytes to write into the last segment, by ascending position. */
  readonly patches: readonly Patch[];
  /** Set if the WAL's newest records belong to a segment that is missing. */
  readonly orphaned?: (Patch & { readonly baseOffset: number }) | undefined;
  /** The offset below which the WAL shows the log to have been synced. */
  readonly syncedOffset: number;
  /** The records that are still missing after the patches; null if there are none. */
  readonly loss: WalLoss | null;
}

export interface AwaitedExamination {
  /** Set if the WAL can repair some of the gaps: the segment's file gets these patches, and this size. */
  readonly mended: { readonly patches: readonly Patch[]; readonly sizeBytes: number } | null;
  readonly loss: WalLoss | null;
}

/** Returns what a takeover would find lost in the WALs that a partition needs. @throws {DiskError} */
export async function findWalLosses(examiner: Examiner, state: PartitionState): Promise<WalLoss[]> {
  const losses: (WalLoss | null)[] = [];
  for (const awaited of state.awaitedWals) losses.push((await examineAwaited(examiner, state, awaited)).loss);
  for (const pointer of pendingWalPointers(state)) losses.push((await examinePending(examiner, state, pointer)).loss);
  return losses.filter((loss) => loss !== null);
}

/** Examines the WAL of the last leader. Reads the segment only if that WAL is damaged. @throws {DiskError} */
export async function examinePending(
  examiner: Examiner,
  state: PartitionState,
  pointer: WalPointer,
): Promise<WalExamination> {
  const tail = await readTail(examiner, pointer);
  const { syncedOffset, isEndKnown } = tail;
  // A segment is synced before the next is created, so only the last can lack anything.
  const last = state.live.at(-1);
  const segment = last?.epoch === pointer.epoch && !last.isRemote ? last : undefined;
  const patches = segment ? patchesFor(segment, tail.pieces) : [];
  const baseOffset = tail.pieces.at(-1)?.segmentBase;
  // An earlier leader's empty segment may have the same base offset as the missing one.
  const isOrphaned = baseOffset !== undefined && (last?.epoch !== pointer.epoch || baseOffset > last.baseOffset);
  const orphaned = isOrphaned ? { baseOffset, ...patchesFor({ baseOffset }, tail.pieces).at(-1)! } : undefined;
  if (tail.damagedPaths.length === 0) return { patches, orphaned, syncedOffset, loss: null };
  const { gaps } = segment
    ? await checkPatched(examiner, segment, patches)
    : { gaps: [{ firstOffset: last?.baseOffset ?? 0, endOffset: Infinity }] };
  const lost = intersection(gaps, { firstOffset: 0, endOffset: isEndKnown ? syncedOffset : Infinity });
  return { patches, orphaned, syncedOffset, loss: lossOf(pointer, tail, lost) };
}

/**
 * Checks whether a WAL that an earlier takeover found damaged can now fill the gaps in its segment. Ignores gaps below
 * the log start offset. Finds nothing if the segment is not on the volume, or is still the last.
 * {@link examinePending} covers the last segment.
 * @throws {DiskError}
 */
export async function examineAwaited(
  examiner: Examiner,
  state: PartitionState,
  awaited: AwaitedWal,
): Promise<AwaitedExamination> {
  const segment = state.live.find(({ baseOffset }) => baseOffset === awaited.baseOffset);
  if (segment === undefined || segment.endOffset === null) return { mended: null, loss: null };
  const tail = await readTail(examiner, awaited);
  const { mended, gaps } = await examineSealed(examiner, segment, tail);
  return { mended, loss: lossOf(awaited, tail, gaps) };
}

/**
 * Checks whether `tail` fills gaps of a sealed segment. Returns the gaps that would remain.
 * @param lastKnownBase the base offset of the last segment that the takeover after the loss knew of
 * @throws {DiskError}
 */
export async function examineSealed(
  examiner: Pick<Examiner, "disk" | "folder">,
  segment: SegmentState,
  tail: Pick<LoggedTail, "syncedOffset" | "isEndKnown"> & { readonly pieces: readonly Piece[] },
  lastKnownBase = segment.baseOffset,
) {
  const { baseOffset } = segment;
  const endOffset = segment.endOffset!;
  const { value: manifest } = await readManifest(examiner.disk, examiner.folder);
  const served = { firstOffset: manifest?.logStartOffset ?? 0, endOffset };
  const gapsBefore = intersection((await checkPatched(examiner, segment, [])).gaps, served);
  if (gapsBefore.length === 0) return { mended: null, gaps: [] };

  const patches = patchesFor(segment, tail.pieces);
  const syncedOffset = Math.max(tail.syncedOffset, endOffset - SKIPPED_OFFSETS);
  const { gaps, sizeBytes, end } = await checkPatched(examiner, segment, patches, syncedOffset);
  const hasSkipped = endOffset - lastKnownBase >= SKIPPED_OFFSETS;
  // A takeover skipped 2³¹ offsets because the log end was unknown. If the WAL now shows that the log ended at, say,
  // 103, nothing from 103 on was acknowledged. Cut the segment there, and end it with an empty batch.
  const hasEnd = hasSkipped && tail.isEndKnown && end.nextOffset >= syncedOffset;
  const closing = { position: end.position, bytes: closingBatch(baseOffset, endOffset) };
  const mended = hasEnd
    ? { patches: [...patches, closing], sizeBytes: closing.position + closing.bytes.length }
    : { patches, sizeBytes };
  const gapsAfter = intersection(gaps, { ...served, endOffset: hasEnd ? end.nextOffset : endOffset });
  const isBetter = difference(gapsBefore, gapsAfter).length > 0;
  return { mended: isBetter ? mended : null, gaps: gapsAfter };
}

/** Returns the size that a file of `fileBytes` would have with the patches. */
export function patchedSize(fileBytes: number, patches: readonly Patch[]): number {
  return patches.reduce((size, { position, bytes }) => Math.max(size, position + bytes.length), fileBytes);
}

/** Returns a read-only view of `file` as if the patches were written and its size were `sizeBytes`. */
export function patchedSource(file: ScanSource, patches: readonly Patch[], sizeBytes: number): ScanSource {
  return {
    async read(at, into) {
      // Do not read the bytes of the file that the last patch overwrites anyway.
      const last = patches.at(-1);
      const isEndPatched = last !== undefined && last.position + last.bytes.length >= at + into.length;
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

function lossOf(pointer: WalPointer, { damagedPaths, readError }: LoggedTail, gaps: OffsetRange[]): WalLoss | null {
  return gaps.length === 0 ? null : { pointer, paths: damagedPaths, gaps, readError };
}

function readTail({ disk, clock, assignedMs, walReader, folder, origin = folder }: Examiner, pointer: WalPointer) {
  const parent = folderOf(folderOf(origin));
  const dataFolder = basename(parent) === DELETED_FOLDER ? folderOf(parent) : parent;
  return walReader.read({ disk, clock, assignedMs, dataFolder }, pointer);
}

/** Turns a segment's WAL entries into writes to its file, merging entries whose byte ranges are adjacent. */
function patchesFor({ baseOffset }: { readonly baseOffset: number }, pieces: readonly Piece[]): Patch[] {
  const runs: { position: number; endPosition: number; parts: Uint8Array[] }[] = [];
  for (const { position, batches } of pieces.filter(({ segmentBase }) => segmentBase === baseOffset)) {
    if (runs.at(-1)?.endPosition !== position) runs.push({ position, endPosition: position, parts: [] });
    const run = runs.at(-1)!;
    run.parts.push(batches);
    run.endPosition += batches.length;
  }
  return runs.map(({ position, parts }) => ({ position, bytes: Buffer.concat(parts) }));
}

/**
 * Finds the missing offsets of a segment as if the patches were written. The last segment is checked from the
 * checkpoint on, if that lies in the segment, and always ends with a gap up to Infinity.
 * @returns the gaps, the patched size, and the `end` that a takeover would find if the segment were the last.
 */
async function checkPatched(
  { disk, folder }: Pick<Examiner, "disk" | "folder">,
  segment: SegmentState,
  patches: readonly Patch[],
  syncedOffset = 0,
) {
  const { value: checkpoint } = await readCheckpoint(disk, folder);
  const file = await disk.open(`${folder}/${segmentFileName(segment.stem, "log")}`, "read");
  try {
    const fileBytes = await file.size();
    const sizeBytes = patchedSize(fileBytes, patches);
    const isCheckpointed = segment.endOffset === null && checkpoint?.segmentBase === segment.baseOffset &&
      checkpoint.leaderEpoch === segment.epoch && checkpoint.position <= fileBytes;
    const start = isCheckpointed ? { position: checkpoint.position, minOffset: checkpoint.highWatermark } : {};
    const whole = wholeSegment({ ...segment, endOffset: segment.endOffset ?? Infinity }, sizeBytes);
    const range = { ...whole, ...start, verify: "checksums" as const, onCorrected() {} };
    const source = patchedSource(file, patches, sizeBytes);
    const { gaps } = await checkRecords(source, range);
    const end = await scanToEnd(source, range, { epoch: segment.epoch, syncedOffset, isSealed: false }, () => {});
    return { gaps, sizeBytes, end };
  } finally {
    await file.close();
  }
}
