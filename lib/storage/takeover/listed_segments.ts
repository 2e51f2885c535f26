/**
 * Which segments a log should have. The checkpoint lists those up to its own, and the manifest those that takeovers
 * have begun since. A listed segment without a file stays in the log as an empty one. So it still ends the segment
 * before it, in which a deposed leader may have written to the same offsets, and it keeps its `.txnindex`.
 */

import { contains } from "../../base/offset_range.ts";
import {
  logFileName,
  parseSegmentFileName,
  partitionStateOf,
  segmentFileName,
  type SegmentState,
} from "../../partition_state.ts";
import { stubPathOf } from "../remote/stub.ts";
import { Fingerprint } from "../segment/fingerprint.ts";
import type { Manifest } from "../side_files/manifest.ts";
import { isOwn, listedNames, type RecoveryCheckpoint } from "../side_files/recovery_checkpoint.ts";
import type { PartitionFolder } from "./partition_folder.ts";

/** What the side files say about one segment. */
export interface Listing {
  /** The size of the .log file; 0 if it is not known. */
  readonly bytes: number;
  readonly fingerprint: Fingerprint | null;
  /** See `Segment.replacement`. */
  readonly replacement?: Fingerprint;
  /** Whether the file has been replaced, by compaction or a repair, since the checkpoint was written. */
  readonly isReplaced?: boolean;
}

export interface ListedFolder extends PartitionFolder {
  readonly manifest: Manifest | null;
  readonly checkpoint: RecoveryCheckpoint | null;
  /** Of the files that the checkpoint announces as replacements, the names of those that are in place. */
  readonly replaced: ReadonlySet<string>;
  readonly logStartOffset: number;
  /** Whether the log is known to have had the records from `logStartOffset` on. */
  readonly isStartKnown: boolean;
  readonly isCompacted: boolean;
}

export interface ListedSegments {
  /** The live segments, including those that have no file. */
  readonly expected: readonly SegmentState[];
  /** By the name of the .log file. */
  readonly listed: ReadonlyMap<string, Listing>;
  /** The listed .log files that compaction has merged into an earlier one, or may have. */
  readonly merged: ReadonlySet<string>;
  /** Whether the checkpoint's list must not be used again. */
  readonly isListOutdated: boolean;
}

export function listedSegments(folder: ListedFolder): ListedSegments {
  const { names, manifest, checkpoint, logStartOffset } = folder;
  // A leader of version 0.7.0 or earlier swaps compacted files in without listing them first.
  const isExact = !folder.isCompacted ||
    (checkpoint?.fingerprints !== undefined && manifest?.fingerprintEpoch === manifest?.epoch);
  const listed = listingsOf(checkpoint, manifest, isExact);
  const replacements = Object.entries(checkpoint?.replacements ?? {});
  for (const [name, text] of replacements) {
    const former = listed.get(name);
    const replacement = Fingerprint.parse(text)!;
    if (folder.replaced.has(name)) {
      listed.set(name, { bytes: replacement.bytes, fingerprint: replacement, isReplaced: true });
    } // The new file may be the one that was lost, and may come back.
    else if (former) listed.set(name, { ...former, replacement });
  }

  const kept = new Set([...names, ...listed.keys().filter((name) => !hasFile(names, name))]);
  const classify = () => partitionStateOf(Array.from(kept, (name) => ({ name, size: 0 })));
  const { segments, live } = kept.size === names.size ? folder.state : classify();
  const dropped = new Set<string>();
  let cover: Listing | undefined;
  for (const segment of segments) {
    const name = logNameOf(segment);
    const listing = listed.get(name);
    const isPresent = hasFile(names, name);
    // The old file of a merged segment would hide the rest of the new one. So would a file from elsewhere.
    const isCovered = segment.baseOffset < (cover?.fingerprint?.endOffset ?? 0) &&
      (listing === undefined || !isPresent || (cover!.isReplaced === true && !listing.isReplaced));
    if (isCovered || (!isExact && !isPresent && mayBeMerged(segment, folder))) dropped.add(name);
    else if (listing?.fingerprint) cover = listing;
  }
  for (const name of dropped) for (const path of [name, stubPathOf(name)]) kept.delete(path);
  const served = () => (dropped.size > 0 || kept.size > names.size ? classify().live : live);
  const isDeleted = (one: SegmentState) => !hasFile(names, logNameOf(one)) && one.endOffset! <= logStartOffset;
  let expected = served().filter((one) => one.endOffset === null || !isDeleted(one));
  if (folder.isStartKnown && (expected[0]?.baseOffset ?? Infinity) > logStartOffset) {
    kept.add(logFileName(0, logStartOffset));
    expected = classify().live.filter(({ baseOffset }) => baseOffset >= logStartOffset);
  }
  const isListOutdated = dropped.size + replacements.length > 0 || (!isExact && checkpoint?.fingerprints !== undefined);
  return { expected, listed, merged: dropped.intersection(listed), isListOutdated };
}

/** Returns the segments that the side files list. */
function listingsOf(
  checkpoint: RecoveryCheckpoint | null,
  manifest: Manifest | null,
  trustsFingerprints: boolean,
): Map<string, Listing> {
  const listed = new Map<string, Listing>();
  // An earlier version keeps the list of the leader before it, as an unknown key.
  const isComplete = parseSegmentFileName(manifest?.segments?.at(-1) ?? "")?.epoch === (manifest?.epoch ?? -1);
  for (const name of isComplete ? manifest!.segments! : []) {
    const isLater = parseSegmentFileName(name)!.baseOffset >= (checkpoint?.segmentBase ?? 0);
    if (isLater) listed.set(name, { bytes: 0, fingerprint: null });
  }
  if (!isOwn(checkpoint)) return listed;
  for (const [at, name] of listedNames(checkpoint).entries()) {
    const bytes = checkpoint.sealedSizes?.get(name) ?? checkpoint.position;
    const fingerprint = trustsFingerprints ? Fingerprint.parse(checkpoint.fingerprints?.get(name)) : null;
    // The name that stands for unknown segments in front of the log must not cut one of those short when it is back.
    const isInvented = at === 0 && bytes === 0 && fingerprint === null && parseSegmentFileName(name)!.epoch === 0;
    if (!isInvented) listed.set(name, { bytes, fingerprint });
  }
  return listed;
}

/** Whether a segment has its .log file or its stub. */
export function hasFile(names: ReadonlySet<string>, logName: string): boolean {
  return names.has(logName) || names.has(stubPathOf(logName));
}

export function logNameOf({ stem }: SegmentState): string {
  return segmentFileName(stem, "log");
}

/** For a segment without a file. If it is lost instead, the segment before it ends early, which an examination finds. */
function mayBeMerged({ baseOffset, endOffset }: SegmentState, { state: { live }, checkpoint }: ListedFolder): boolean {
  return endOffset !== null && live[0]?.baseOffset < baseOffset &&
    (!isOwn(checkpoint) || baseOffset < checkpoint.segmentBase) &&
    !checkpoint?.lost?.some((range) => contains(range, baseOffset));
}
