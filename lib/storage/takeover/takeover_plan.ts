/** The second part of a takeover: decides from what was read. Pure; `recovery.ts` has the decision tables. */

import { basename } from "node:path";
import { difference, intersection, type OffsetRange, union } from "../../base/offset_range.ts";
import {
  awaitedWalName,
  BEGUN_NAME,
  GIVEN_UP_NAME,
  isTemporaryName,
  lostSegmentName,
  parseAwaitedWal,
  parseLostSegment,
  parseSegmentFileName,
  parseUnreadable,
  parseWalPointer,
  segmentStem,
  stemOfFile,
} from "../../partition_state.ts";
import type { Replacement } from "../../volume/disk/atomic_replace.ts";
import { MAX_UNSYNCED_BYTES, type Segment, SKIPPED_OFFSETS } from "../segment/segment.ts";
import { type FoundLog, type Handover, hasOwnSideFiles, lacksLastSegment } from "./found_log.ts";
import { extentOf, firstScanned, type LogExtent } from "./recovery.ts";

export interface TakeoverPlan extends LogExtent {
  /** The log start offset that retention or a person has asked for. Below `logStartOffset` if files are missing. */
  readonly deletedOffset: number;
  /** Synced records before the first segment and after the last. Their offsets are never used again. */
  readonly missing: readonly OffsetRange[];
  /** All offsets of the log that are known to be missing or unreadable, from `deletedOffset` on. */
  readonly lost: readonly OffsetRange[];
  /** Whether a lost segment or WAL hides the former log end. The log then skips 2³¹ offsets, so that none is reused. */
  readonly isEndUnknown: boolean;
  /** The existing segments that stay in the log. */
  readonly kept: readonly Segment[];
  /** Where the last segment's possibly unsynced bytes begin; null if the WAL replay covers them or there are none. */
  readonly unsyncedPosition: number | null;
  /** Whether the checkpoint and the producer snapshot can stay: they may be old, but do not contradict the log. */
  readonly isCheckpointRight: boolean;
  readonly leftovers: readonly Leftover[];
}

/** A file to remove from the folder. A superseded (dead) segment with data is only renamed, in case it is needed. */
export interface Leftover {
  readonly name: string;
  readonly kind: "dead segment" | "WAL pointer" | "other";
}

export function planTakeover(found: FoundLog, leaderEpoch: number, handover: Handover | undefined): TakeoverPlan {
  const extent = extentFound(found);
  const { logStartOffset, logEndOffset } = extent;
  const endOf = (segment: Segment) => segment === found.segments.at(-1) ? logEndOffset : segment.endOffset;
  const kept = found.segments.filter((segment) => endOf(segment) > logStartOffset && segment.baseOffset < logEndOffset);
  const stems = kept.map(({ epoch, baseOffset }) => segmentStem(epoch, baseOffset));
  const bounds = { firstOffset: extent.deletedOffset, endOffset: logEndOffset };
  const lost = union(intersection([...extent.missing, ...found.damage.offsets("lost")], bounds));
  const recorded = intersection(found.checkpoint?.lost ?? [], bounds);
  const hasLossChanged = difference(lost, recorded).length + difference(recorded, lost).length > 0;
  return {
    ...extent,
    lost,
    isEndUnknown: isEndUnknown(found),
    kept,
    unsyncedPosition: handover?.syncedOffset === logEndOffset ? null : unsyncedPositionOf(found, logEndOffset),
    isCheckpointRight: !hasLossChanged && !found.isListOutdated && isCheckpointRight(found, extent, leaderEpoch),
    leftovers: leftoversOf(found, { ...extent, lost }, new Set([...stems, segmentStem(leaderEpoch, logEndOffset)])),
  };
}

/** Returns where the last segment's batches end. */
function foundEndOf({ segments }: FoundLog): number {
  return segments.at(-1)?.endOffset ?? 0;
}

type Extent = LogExtent & Pick<TakeoverPlan, "deletedOffset" | "missing">;

/** Decides where the log starts and ends. */
function extentFound(found: FoundLog): Extent {
  const { manifest, checkpoint, names, syncedOffset, backedUp, segments } = found;
  const formerStart = manifest?.logStartOffset ?? checkpoint?.logStartOffset ?? 0;
  const highWatermark = manifest?.highWatermark ?? 0;
  const { logStartOffset, logEndOffset } = extentOf({
    data: dataOf(found),
    lastBaseOffset: segments.at(-1)?.baseOffset ?? 0,
    manifest: { logStartOffset: formerStart, highWatermark },
    checkpointHighWatermark: checkpoint?.highWatermark ?? null,
  });
  const missing: OffsetRange[] = [];
  const noteMissing = (firstOffset: number, endOffset: number) => {
    if (firstOffset < endOffset) missing.push({ firstOffset, endOffset });
  };
  // Other programs do not record every deletion. In a log of kaas, a lost record of one is better reported than
  // assumed.
  const isRecorded = hasOwnSideFiles(found) || names.has(BEGUN_NAME) ||
    (manifest !== null && logStartOffset === logEndOffset);
  const deletedOffset = isRecorded ? formerStart : logStartOffset;
  noteMissing(deletedOffset, logStartOffset);
  // If the WAL is damaged too, skip twice: the return of the last segment must not count as proof of the log's end.
  const skips = !isEndUnknown(found) ? 0 : found.replay.loss !== null && lacksLastSegment(found) ? 2 : 1;
  const end = Math.max(logEndOffset, syncedOffset) + skips * SKIPPED_OFFSETS;
  noteMissing(logEndOffset, Math.max(end, highWatermark));
  // An empty log starts at its end, unless it awaits records of a damaged WAL. Advancing the log start offset would
  // then hide the loss from consumers, and exclude the records if they are recovered.
  const start = logStartOffset === logEndOffset && !awaitsWal(found, segments.at(-1)) ? end : logStartOffset;
  // Do not move the log start offset past missing records that the backup has: they would count as deleted.
  const [healable] = intersection(backedUp ? [backedUp] : [], { firstOffset: formerStart, endOffset: start });
  const served = { logStartOffset: healable?.firstOffset ?? start, logEndOffset: end };
  return { ...served, deletedOffset: Math.min(deletedOffset, served.logStartOffset), missing };
}

/** Whether a segment lacks records of a damaged write-ahead log. */
export function awaitsWal({ awaited }: FoundLog, segment: Segment | undefined): boolean {
  return awaited.some(({ baseOffset }) => baseOffset === segment?.baseOffset);
}

/** Returns the file that awaits a good copy of a crashed leader's last segment, or null. See `LostSegment`. */
export function lostSegmentFile(folder: string, found: FoundLog): Replacement | null {
  const last = found.segments.at(-1);
  const patch = found.replay.patches.at(-1);
  if (last && patch && !found.newlyAwaited && found.damage.has("lost", last)) {
    const { epoch, baseOffset } = last;
    return {
      path: `${folder}/${lostSegmentName({ epoch, baseOffset, position: patch.position })}`,
      bytes: patch.bytes,
    };
  }
  if (!lacksLastSegment(found) || !isEndUnknown(found)) return null;
  const { manifest, checkpoint, replay: { orphaned } } = found;
  const baseOffset = Math.max(foundEndOf(found), checkpoint?.segmentBase ?? 0, orphaned?.baseOffset ?? 0);
  const { position, bytes } = orphaned?.baseOffset === baseOffset
    ? orphaned
    : { position: 0, bytes: new Uint8Array(0) };
  return { path: `${folder}/${lostSegmentName({ epoch: manifest?.epoch ?? 0, baseOffset, position })}`, bytes };
}

/** Returns the offset range of the segments, or null if all are empty and await no records. */
function dataOf(found: FoundLog): { startOffset: number; endOffset: number } | null {
  const { segments } = found;
  const first = segments.find((segment) => !segment.isLoaded || segment.sizeBytes > 0 || awaitsWal(found, segment));
  return first === undefined
    ? null
    : { startOffset: first.baseOffset, endOffset: segments[segments.length - 1].endOffset };
}

function isEndUnknown(found: FoundLog): boolean {
  if (found.replay.loss?.gaps.at(-1)?.endOffset === Infinity) return true;
  return lacksLastSegment(found) && (found.hasCrashed || (found.manifest === null && found.checkpoint === null));
}

/** Unsynced data begins at the checkpoint at the earliest, and is at most {@link MAX_UNSYNCED_BYTES} long. */
function unsyncedPositionOf({ segments, scan, replay }: FoundLog, logEndOffset: number): number | null {
  const last = segments.at(-1);
  if (last === undefined || last.isRemote || last.listed.isMissing || scan.atCheckpoint || logEndOffset === 0) {
    return null;
  }
  // No rewrite is needed if the WAL replay reaches the log end: the bytes before a log's WAL entries are synced.
  const isReplayed = replay.patches.some(({ position, bytes }) =>
    position <= scan.unsyncedPosition && position + bytes.length >= last.sizeBytes
  );
  if (isReplayed || (replay.patches.length > 0 && replay.syncedOffset === logEndOffset)) return null;
  return Math.max(scan.unsyncedPosition, last.sizeBytes - MAX_UNSYNCED_BYTES);
}

function isCheckpointRight(found: FoundLog, extent: Extent, leaderEpoch: number): boolean {
  const { scan, state, checkpoint } = found;
  // Write a new checkpoint in two cases. If the epoch is unchanged, no other file would reveal a loss of the new
  // segment. If the old checkpoint lies in a remote segment, the next takeover would depend on the object store.
  if (state.epoch === leaderEpoch || state.live[firstScanned(state.live, checkpoint)]?.isRemote) return false;
  const foundEnd = foundEndOf(found);
  const snapshotOffset = found.snapshot === null ? 0 : found.snapshot.offset ?? -1;
  return [found.events, found.returned, state.orphans, scan.events, scan.damages].every(({ length }) => length === 0) &&
    extent.deletedOffset === (found.manifest?.logStartOffset ?? 0) && extent.logEndOffset === foundEnd &&
    Math.max(extent.logStartOffset, checkpoint?.highWatermark ?? 0) <= snapshotOffset && snapshotOffset <= foundEnd;
}

/** @param stems the file names, without suffix, of the segments that stay in the log */
function leftoversOf(
  { segments, names, awaited, hasCrashed }: FoundLog,
  { deletedOffset, logStartOffset, logEndOffset, lost }: Extent & Pick<TakeoverPlan, "lost">,
  stems: ReadonlySet<string>,
): Leftover[] {
  const live = new Map(segments.map((segment) => [basename(segment.logPath), segment]));
  const firstKept = segments.find(({ endOffset }) => endOffset > logStartOffset)?.baseOffset ?? logStartOffset;
  const boundaries = [...segments.map(({ baseOffset }) => baseOffset), logEndOffset];
  const deletedSegmentsEnd = boundaries.findLast((offset) => offset <= deletedOffset) ?? 0;
  const awaitedNames = awaited.map(awaitedWalName);
  return [...names].flatMap((name): Leftover | [] => {
    const file = parseSegmentFileName(name);
    if (file !== null) {
      if (stems.has(stemOfFile(name))) return [];
      // A crashed leader's last segment may only have looked empty, so a better copy may be in its place by now.
      const isDead = !live.has(name) || (hasCrashed && file.baseOffset === logEndOffset);
      if (file.suffix === "log" && isDead) return { name, kind: "dead segment" };
      // The files in front of the log may be put back at any time, unless their records are deleted.
      const endOffset = live.get(name)?.estimatedBytes ? live.get(name)!.endOffset : firstKept;
      return file.baseOffset < firstKept && deletedOffset < endOffset ? [] : { name, kind: "other" };
    }
    if (parseWalPointer(name) !== null) return { name, kind: "WAL pointer" };
    const isNoLongerAwaited = parseAwaitedWal(name) !== null && !awaitedNames.includes(name);
    const isDeleted = (parseLostSegment(name)?.baseOffset ?? Infinity) < deletedSegmentsEnd;
    const isSettled = (name === GIVEN_UP_NAME && lost.length === 0) || parseUnreadable(name) !== null;
    return isNoLongerAwaited || isDeleted || isSettled || isTemporaryName(name) ? { name, kind: "other" } : [];
  });
}
