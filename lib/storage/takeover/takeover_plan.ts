/** Decides what a takeover changes, from what it has read. Pure. */

import { basename } from "node:path";
import {
  isTemporaryName,
  parseSegmentFileName,
  parseWalPointer,
  segmentStem,
  stemOfFile,
} from "../../partition_state.ts";
import { MAX_UNSYNCED_BYTES, type Segment } from "../segment/segment.ts";
import type { RecoveredLog } from "./recovered_log.ts";
import { extentOf, firstScanned, type LogExtent } from "./recovery.ts";
import type { Handover } from "./takeover_input.ts";

export interface TakeoverPlan extends LogExtent {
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

export function planTakeover(found: RecoveredLog, leaderEpoch: number, handover: Handover | undefined): TakeoverPlan {
  const { segments, manifest, checkpoint } = found;
  const first = segments[0];
  const last = segments.at(-1);
  const { logStartOffset, logEndOffset } = extentOf({
    data: last && first.baseOffset < last.endOffset
      ? { startOffset: first.baseOffset, endOffset: last.endOffset }
      : null,
    lastBaseOffset: last?.baseOffset ?? 0,
    manifest: { logStartOffset: found.logStartOffset, highWatermark: manifest?.highWatermark ?? 0 },
    checkpointHighWatermark: checkpoint?.highWatermark ?? null,
  });
  const kept = segments.filter(({ baseOffset, endOffset }) => endOffset > logStartOffset && baseOffset < logEndOffset);
  const stems = [...kept, { epoch: leaderEpoch, baseOffset: logEndOffset }]
    .map(({ epoch, baseOffset }) => segmentStem(epoch, baseOffset));
  return {
    logStartOffset,
    logEndOffset,
    kept,
    unsyncedPosition: handover?.syncedOffset === logEndOffset ? null : unsyncedPositionOf(found, logEndOffset),
    isCheckpointRight: isCheckpointRight(found, { logStartOffset, logEndOffset }, leaderEpoch),
    leftovers: leftoversOf(found, new Set(stems)),
  };
}

/** Unsynced data begins at the checkpoint at the earliest, and is at most {@link MAX_UNSYNCED_BYTES} long. */
function unsyncedPositionOf({ segments, listed, scan, tail: { replay } }: RecoveredLog, logEndOffset: number) {
  const last = segments.at(-1);
  if (last === undefined || last.isRemote || last.listed.isMissing || scan.atCheckpoint || logEndOffset === 0) {
    return null;
  }
  // A repair syncs its files.
  if (listed.get(basename(last.logPath))?.isReplaced) return null;
  // No rewrite is needed if the WAL replay reaches the log end: the bytes before a log's WAL entries are synced.
  const isReplayed = replay.patches.some(({ position, bytes }) =>
    position <= scan.unsyncedPosition && position + bytes.length >= last.sizeBytes
  );
  if (isReplayed || (replay.patches.length > 0 && replay.syncedOffset === logEndOffset)) return null;
  return Math.max(scan.unsyncedPosition, last.sizeBytes - MAX_UNSYNCED_BYTES);
}

function isCheckpointRight(found: RecoveredLog, extent: LogExtent, leaderEpoch: number): boolean {
  const { scan, state, checkpoint, snapshot, segments } = found;
  // Write a new checkpoint in two cases. If the epoch is unchanged, no other file would reveal a loss of the new
  // segment. If the old checkpoint lies in a remote segment, the next takeover would depend on the object store.
  if (state.epoch === leaderEpoch || segments[firstScanned(segments, checkpoint)]?.isRemote) return false;
  if (found.isListOutdated || checkpoint?.lost?.length || snapshot?.lost?.length || scan.tornTail) return false;
  const foundEnd = segments.at(-1)?.endOffset ?? 0;
  const snapshotOffset = snapshot === null ? 0 : snapshot.offset ?? -1;
  return [found.events, state.orphans, scan.events].every(({ length }) => length === 0) &&
    extent.logStartOffset === (found.manifest?.logStartOffset ?? 0) && extent.logEndOffset === foundEnd &&
    Math.max(extent.logStartOffset, checkpoint?.highWatermark ?? 0) <= snapshotOffset && snapshotOffset <= foundEnd;
}

/** @param stems the file names, without suffix, of the segments that stay in the log */
function leftoversOf({ segments, names, merged, damage }: RecoveredLog, stems: ReadonlySet<string>): Leftover[] {
  const known = new Set([...merged, ...segments.map(({ logPath }) => basename(logPath))]);
  return [...names].flatMap((name): Leftover | [] => {
    const file = parseSegmentFileName(name);
    if (file !== null) {
      if (stems.has(stemOfFile(name))) return [];
      if (file.suffix === "log" && !known.has(name)) return { name, kind: "dead segment" };
      // The index of a segment that is not listed is needed if that segment comes back.
      return file.suffix === "txnindex" && damage.unavailable.length > 0 ? [] : { name, kind: "other" };
    }
    if (parseWalPointer(name) !== null) return { name, kind: "WAL pointer" };
    return isTemporaryName(name) ? { name, kind: "other" } : [];
  });
}
