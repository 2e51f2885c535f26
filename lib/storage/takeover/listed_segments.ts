/**
 * Which segments a log should have. The checkpoint lists those up to its own, and the manifest those that takeovers
 * have begun since. A listed segment without a file stays in the log as an empty one. So it still ends the segment
 * before it, in which a deposed leader may have written to the same offsets, and it keeps its `.txnindex`.
 */

import { partitionPoint } from "../../base/partition_point.ts";
import {
  CLEANER_CHECKPOINT_NAME,
  logFileName,
  parseSegmentFileName,
  type PartitionState,
  partitionStateOf,
  segmentFileName,
  type SegmentState,
  stemOfFile,
} from "../../partition_state.ts";
import { baseOffset } from "../../protocol/records/batch.ts";
import type { Fence } from "../../volume/fence.ts";
import { stubPathOf } from "../remote/stub.ts";
import { checkRecords, wholeSegment } from "../segment/record_check.ts";
import { SKIPPED_OFFSETS } from "../segment/segment.ts";
import { isWrittenBy } from "../segment/sync_evidence.ts";
import type { Manifest } from "../side_files/manifest.ts";
import type { RecoveryCheckpoint, SegmentSizes } from "../side_files/recovery_checkpoint.ts";
import type { PartitionFolder } from "./partition_folder.ts";

type SegmentSource = Pick<Fence, "folder" | "openUnchecked">;

/**
 * Returns the .log files that should exist, and the live segments, including those without a file.
 * @throws {DiskError}
 */
export async function listedSegments(
  source: SegmentSource,
  folder: PartitionFolder,
  { manifest, checkpoint }: { readonly manifest: Manifest | null; readonly checkpoint: RecoveryCheckpoint | null },
) {
  const isListReliable = !folder.names.has(CLEANER_CHECKPOINT_NAME) || hasCompleteLists(manifest);
  const listed = isListReliable ? listedSizes(checkpoint, manifest) : new Map<string, number>();
  const missingNames = missingSegments(folder, listed, manifest?.logStartOffset ?? checkpoint?.logStartOffset ?? 0);
  const expected = await expectedSegments(source, folder, missingNames, unlistedSegments(folder, listed, checkpoint));
  return { listed, expected, isListOutdated: !isListReliable || missingNames.length > 0 };
}

/** Returns the folder's state, in which a missing segment ends the segment before it, but is not live itself. */
export function stateWithListedEnds(
  { state, names }: PartitionFolder,
  expected: readonly SegmentState[],
): PartitionState {
  return { ...state, live: expected.filter((segment) => names.has(logNameOf(segment))) };
}

/** Whether the last leader kept the lists complete. Up to 0.6.0, a leader compacts without a new checkpoint. */
function hasCompleteLists(manifest: Manifest | null): boolean {
  return manifest !== null && parseSegmentFileName(manifest.segments?.at(-1) ?? "")?.epoch === manifest.epoch;
}

/** Returns the .log files that should exist, each with its size, or 0 if that is not known. */
export function listedSizes(checkpoint: RecoveryCheckpoint | null, manifest: Manifest | null = null): SegmentSizes {
  const begun = hasCompleteLists(manifest) ? manifest!.segments! : [];
  const later = begun.filter((name) => parseSegmentFileName(name)!.baseOffset >= (checkpoint?.segmentBase ?? 0));
  const sizes = new Map(checkpoint?.sealedSizes);
  for (const name of later) sizes.set(name, 0);
  if (checkpoint?.sealedSizes === undefined) return sizes;
  return sizes.set(logFileName(checkpoint.leaderEpoch ?? 0, checkpoint.segmentBase), checkpoint.position);
}

/** Returns the names of the listed .log files that are missing, unless their offsets are deleted or replaced. */
export function missingSegments(
  { state: { live, orphans }, names }: PartitionFolder,
  listed: SegmentSizes,
  logStartOffset: number,
): string[] {
  // Version 0.6.0 lists only the newest segments, but a `.txnindex` between two segments also shows a loss.
  const indexed = orphans.map(({ name }) => name).filter((name) =>
    name.endsWith(".txnindex") && parseSegmentFileName(name)!.baseOffset < (live.at(-1)?.baseOffset ?? 0)
  );
  return [...listed.keys(), ...indexed.map((name) => segmentFileName(stemOfFile(name), "log"))].filter((name) => {
    if (names.has(name) || names.has(stubPathOf(name))) return false;
    const { epoch, baseOffset } = parseSegmentFileName(name)!;
    const before = live[partitionPoint(live, (segment) => segment.baseOffset <= baseOffset) - 1];
    // A later leader has replaced the segment, if that leader's own begins at or before the same offset.
    return before === undefined ? (live[0]?.baseOffset ?? Infinity) > logStartOffset : before.epoch <= epoch;
  });
}

/** Returns the names of a compacted log's .log files that lie between listed ones. Somebody has put those back. */
function unlistedSegments(
  { state, names }: PartitionFolder,
  listed: SegmentSizes,
  checkpoint: RecoveryCheckpoint | null,
): string[] {
  if (!names.has(CLEANER_CHECKPOINT_NAME) || listed.size === 0 || checkpoint?.sealedSizes === undefined) return [];
  const sealed = state.live.filter(({ baseOffset, isRemote }) => baseOffset < checkpoint.segmentBase && !isRemote);
  return sealed.map(logNameOf).filter((name) => !listed.has(name));
}

/**
 * Returns the live segments, with the missing ones. Leaves out a missing or unlisted segment if compaction has merged
 * it into the segment before: its old file would hide the rest of the merged one. @throws {DiskError}
 */
async function expectedSegments(
  fence: SegmentSource,
  { state, names }: PartitionFolder,
  missingNames: readonly string[],
  unlistedNames: readonly string[],
): Promise<readonly SegmentState[]> {
  const doubtful = new Set([...missingNames, ...unlistedNames]);
  if (doubtful.size === 0) return state.live;
  const kept = names.union(doubtful);
  const classify = () => partitionStateOf(Array.from(kept, (name) => ({ name, size: 0 }))).live;
  const live = classify();
  for (const [at, segment] of names.has(CLEANER_CHECKPOINT_NAME) ? live.entries() : []) {
    const isPresent = names.has(logNameOf(segment)) && kept.has(logNameOf(segment));
    if (!isPresent || segment.endOffset! - segment.baseOffset >= SKIPPED_OFFSETS) continue;
    let end = at + 1;
    while (end < live.length && doubtful.has(logNameOf(live[end]))) end++;
    const following = live.slice(at + 1, end);
    const mergedOffset = following.length > 0 ? await lastMergedOffset(fence, segment, following) : -1;
    for (const one of following) if (one.baseOffset <= mergedOffset) kept.delete(logNameOf(one));
  }
  return classify();
}

export function logNameOf({ stem }: SegmentState): string {
  return segmentFileName(stem, "log");
}

/** Returns the base offset of the last batch that compaction has moved from `following` into `segment`, or −1. */
async function lastMergedOffset(fence: SegmentSource, segment: SegmentState, following: readonly SegmentState[]) {
  const file = await fence.openUnchecked(`${fence.folder}/${logNameOf(segment)}`, "read");
  try {
    let mergedOffset = -1;
    const endOffset = following.at(-1)!.endOffset ?? Number.MAX_SAFE_INTEGER;
    await checkRecords(file, wholeSegment({ ...segment, endOffset }, await file.size()), (bytes, start) => {
      const origin = following.findLast((one) => one.baseOffset <= baseOffset(bytes, start));
      const isLateWrite = origin !== undefined && origin.epoch > segment.epoch &&
        isWrittenBy(bytes, start, segment.epoch);
      if (origin !== undefined && !isLateWrite) mergedOffset = baseOffset(bytes, start);
    });
    return mergedOffset;
  } finally {
    await file.close();
  }
}
