/**
 * Loads the aborted transactions of a segment. Its `.txnindex` is trusted only if the segment's files are those that
 * the last checkpoint lists: an operator may have put back a copy from an earlier time. Otherwise the log is read.
 */

import type { OffsetRange } from "../../base/offset_range.ts";
import { baseOffset, isControl, isTransactional, producerId } from "../../protocol/records/batch.ts";
import { readEndTransactionMarker } from "../../protocol/records/control.ts";
import { readIfExists } from "../../volume/disk/atomic_replace.ts";
import { DiskError, type ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { AbortedTransactions } from "./aborted_transactions.ts";
import type { LogDamage } from "./log_damage.ts";
import { checkRecords, pastBadSectors } from "./record_check.ts";
import type { Segment } from "./segment.ts";

/** The log that a segment is part of. */
export interface AbortedSource {
  readonly disk: ReadOnlyDisk;
  readonly segments: readonly Segment[];
  /** Learns of the gaps that a scan of the log meets. */
  readonly damage: LogDamage;
  /** Learns of the transactions whose outcome the log does not show. */
  readonly producers: { noteIncomplete(endOffset: number, undecided: readonly OffsetRange[]): void };
  /** Markers from this offset on are left out, because the caller's own scan finds them. */
  readonly replayedFrom?: number;
  /** Returns true to abort a scan of the log, so that a long scan does not delay a change of leader. */
  isStopped?(): boolean;
}

/**
 * Sets `segment.aborted`. Resolves to whether the file was damaged. The next checkpoint replaces a wrong file.
 * @throws {DiskError} `"closed"` if it was stopped
 */
export async function loadAborted(source: AbortedSource, segment: Segment): Promise<boolean> {
  const { disk, damage, producers, replayedFrom = Infinity } = source;
  const { listed } = segment;
  await segment.load();
  const bytes = await readIfExists(disk, segment.abortedPath);
  // A missing file is damage, unless the segment has had no abort, or is being removed.
  const isEmpty = bytes === null && (listed.abortedChecksum === 0 || segment.isEnding);
  const saved = isEmpty ? new AbortedTransactions() : bytes && AbortedTransactions.decode(bytes);
  saved?.truncate(segment.endOffset); // an interrupted swap leaves entries of later segments
  const checksum = saved?.checksum(replayedFrom);
  const isListed = saved !== null && checksum === (listed.abortedChecksum ?? checksum);
  const found = isListed && !segment.mayBeOtherVersion ? null : await findAborted(source, segment);
  // A file that ends inside a batch has only been shortened, and its index knows more than its remains.
  if (found === null || (isListed && !found.endsWithBatch)) {
    segment.aborted = saved;
    return false;
  }

  const isComplete = found.aborted.checksum() === listed.abortedChecksum && !segment.mayBeOtherVersion;
  const hasGaps = Math.min(damage.next("lost", 0), damage.next("given-up", 0)) < segment.endOffset;
  if (!isComplete && (hasGaps || found.undecided.length > 0)) {
    producers.noteIncomplete(Math.min(segment.endOffset, replayedFrom), found.undecided);
  }
  segment.aborted = found.aborted;
  segment.abortedChanged = found.aborted.checksum() !== checksum;
  if (!damage.isDamaged(segment)) listed.bytes = 0;
  return saved === null;
}

/** A transaction that has no marker yet. A gap may have had one, and the records after the gap are then of another. */
interface Open {
  readonly firstOffset: number;
  /** The end of the latest gap; `firstOffset` if there was none. */
  readonly gapEnd: number;
}

/** Finds the transactions that were aborted in `last`, or may have been. They may have begun in any segment. */
async function findAborted(source: AbortedSource, last: Segment) {
  const aborted = new AbortedTransactions();
  const undecided: OffsetRange[] = [];
  let needsEarlier = false;
  const endsWithBatch = await scan(source, last, () => needsEarlier = true, (bytes, start) => {
    needsEarlier ||= isAbort(bytes, start);
  });
  /** By producer ID, oldest first. */
  const open = new Map<number, Open>();
  for (const segment of needsEarlier ? source.segments.filter((one) => one.baseOffset <= last.baseOffset) : []) {
    const takeGap = (gapEnd: number) => {
      for (const [id, { firstOffset }] of open) {
        if (segment === last) undecided.push({ firstOffset, endOffset: gapEnd });
        open.set(id, { firstOffset, gapEnd });
      }
    };
    await scan(source, segment, takeGap, (bytes, start) => {
      const id = producerId(bytes, start);
      const offset = baseOffset(bytes, start);
      const { firstOffset, gapEnd } = open.get(id) ?? { firstOffset: offset, gapEnd: offset };
      if (!isControl(bytes, start)) return void open.set(id, { firstOffset, gapEnd });
      open.delete(id);
      if (segment !== last || !isAbort(bytes, start)) return;
      if (firstOffset < gapEnd) undecided.push({ firstOffset, endOffset: gapEnd });
      const [oldest] = open.values();
      const lastStableOffset = oldest?.firstOffset ?? offset + 1;
      if (gapEnd < offset) aborted.add({ producerId: id, firstOffset: gapEnd, lastOffset: offset, lastStableOffset });
    });
  }
  return { aborted, undecided, endsWithBatch };
}

/**
 * Visits the transactional batches of a segment, and calls `takeGap` with the end of each range that may have had a
 * marker. Resolves to whether the file ends with a valid batch.
 */
async function scan(
  { damage, replayedFrom = Infinity, isStopped }: AbortedSource,
  segment: Segment,
  takeGap: (endOffset: number) => void,
  visit: (bytes: Uint8Array, start: number) => void,
): Promise<boolean> {
  await segment.load();
  const onGap = (gap: OffsetRange) => {
    damage.lose(segment, gap);
    takeGap(gap.endOffset);
  };
  const range = { ...segment.range("checksums"), endOffset: Math.min(segment.endOffset, replayedFrom) };
  const givenUp = damage.offsets("given-up").filter(({ endOffset }) => endOffset > segment.baseOffset);
  const file = damage.isDamaged(segment) ? pastBadSectors(segment.file) : segment.file;
  const { endPosition } = await checkRecords(file, { ...range, onGap, onCorrected() {} }, (bytes, start) => {
    if (isStopped?.()) throw new DiskError("closed", "read", segment.logPath);
    while (givenUp[0]?.firstOffset <= baseOffset(bytes, start)) takeGap(givenUp.shift()!.endOffset);
    if (isTransactional(bytes, start)) visit(bytes, start);
  });
  if (segment.predatesCompaction(endPosition)) takeGap(segment.endOffset);
  return endPosition > 0 && (endPosition === segment.sizeBytes || !damage.isDamaged(segment));
}

function isAbort(bytes: Uint8Array, start: number): boolean {
  return isControl(bytes, start) && readEndTransactionMarker(bytes, start)?.result === "abort";
}
