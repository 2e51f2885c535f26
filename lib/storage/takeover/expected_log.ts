/**
 * What a partition's folder should hold, and what it evidently lacks. Pure, and the only place that says so: takeovers,
 * and through them backups, ask here, and so do health, `kaas repair` and `kaas inspect-partition`.
 */

import { type OffsetRange, offsetsText, union } from "../../base/offset_range.ts";
import { BEGUN_NAME, CLEANER_CHECKPOINT_NAME, type SegmentState, type WalPointer } from "../../partition_state.ts";
import type { LogTail } from "../repair/examination.ts";
import type { ProducerSnapshot } from "../side_files/producer_snapshot.ts";
import { isOwn } from "../side_files/recovery_checkpoint.ts";
import { hasFile, type ListedFolder, type ListedSegments, listedSegments, logNameOf } from "./listed_segments.ts";

/** What has been read of a folder, and what is known apart from it. A side file is null if it is missing or damaged. */
export interface FolderFacts extends Omit<ListedFolder, "logStartOffset" | "isStartKnown" | "isCompacted"> {
  readonly snapshot: ProducerSnapshot | null;
  /** Whether the topic's policy is to compact. */
  readonly compacts?: boolean | undefined;
  /** Whether the last leader may not have closed the log. */
  readonly wasLeftOpen?: boolean;
  /** The offsets of the latest base backup. */
  readonly backedUp?: OffsetRange | undefined;
  /** The offset below which the former leader says that it has synced the log. */
  readonly handedOverOffset?: number | undefined;
}

export interface ExpectedLog extends FolderFacts, ListedFolder, ListedSegments {
  /** The offsets whose loss a person has accepted. */
  readonly givenUp: readonly OffsetRange[];
  /** Where a write-ahead log may have records of the last segment. */
  readonly pointers: readonly WalPointer[];
  readonly end: Omit<LogTail, "replay">;
}

export function expectedLog(facts: FolderFacts): ExpectedLog {
  const { names, state, manifest, checkpoint, snapshot, backedUp } = facts;
  // Other programs do not record every deletion, and their side files may name offsets that were never synced.
  const hasOwnKeys = manifest?.segments !== undefined || manifest?.fingerprintEpoch !== undefined;
  const ownManifest = isOwn(checkpoint) || hasOwnKeys ? manifest : null;
  const folder = {
    ...facts,
    logStartOffset: manifest?.logStartOffset ?? checkpoint?.logStartOffset ?? backedUp?.firstOffset ?? 0,
    isStartKnown: isOwn(checkpoint) || names.has(BEGUN_NAME) || backedUp !== undefined,
    isCompacted: facts.compacts === true || names.has(CLEANER_CHECKPOINT_NAME),
  };
  const segments = listedSegments(folder);
  const givenUp = union([...checkpoint?.givenUp ?? [], ...snapshot?.givenUp ?? []]);
  const last = segments.expected.at(-1);
  const lastEpoch = Math.max(last?.epoch ?? 0, ownManifest?.epoch ?? 0);
  const isRepaired = last !== undefined && segments.listed.get(logNameOf(last))?.isReplaced;
  // A segment of a higher epoch is begun only after the replay.
  const pointers = isRepaired ? [] : state.walPointers.filter(({ epoch }) => epoch >= lastEpoch);
  const isNew = !names.has(BEGUN_NAME) && state.live.length === 0;
  const isEndRecorded = isNew || ownManifest !== null || isOwn(checkpoint);
  const end = {
    syncedOffset: Math.max(
      facts.handedOverOffset ?? 0,
      backedUp?.endOffset ?? 0,
      ownManifest?.highWatermark ?? 0,
      isOwn(checkpoint) ? checkpoint.highWatermark : 0,
      givenUp.at(-1)?.endOffset ?? 0,
    ),
    claimedOffset: Math.max(manifest?.highWatermark ?? 0, checkpoint?.highWatermark ?? 0),
    mayHaveGrown: facts.wasLeftOpen === true || pointers.length > 0 || !isEndRecorded,
    lacksLater: lastEpoch > (last?.epoch ?? 0),
    mayBeSealed: (manifest?.epoch ?? 0) > (last?.epoch ?? 0),
  };
  return { ...folder, ...segments, givenUp, pointers, end };
}

/** Returns the segments that are wrong by their names or sizes alone: a sentence for each, by the name of its .log file. */
export function doubtsOf(log: ExpectedLog): Map<string, string> {
  return new Map(log.expected.flatMap((segment) => {
    const doubt = doubtOf(log, segment);
    return doubt === null ? [] : [[logNameOf(segment), doubt] as const];
  }));
}

function doubtOf(log: ExpectedLog, segment: SegmentState): string | null {
  const { baseOffset: firstOffset, endOffset } = segment;
  const name = logNameOf(segment);
  const listing = log.listed.get(name);
  if (!hasFile(log.names, name)) {
    if (listing !== undefined) return `${name} is missing`;
    return `no segment has ${offsetsText([{ firstOffset, endOffset: endOffset ?? Infinity }])}`;
  }
  if (log.checkpoint?.damaged?.includes(name)) return `a leader has found damage in ${name}`;
  if (endOffset === null && log.end.lacksLater) return `the segment after ${name} is missing`;
  const bytes = log.sizes?.get(name);
  if (bytes === 0 && firstOffset < (endOffset ?? 0)) return `${name} is empty`;
  // Without a fingerprint, the listed size may be from before a compaction.
  const isSizeKnown = listing !== undefined && (listing.fingerprint !== null || !log.isCompacted);
  return isSizeKnown && bytes! < listing.bytes ? `${name} had ${listing.bytes} bytes, and has ${bytes}` : null;
}
