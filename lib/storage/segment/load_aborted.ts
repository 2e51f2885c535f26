/**
 * Loads the aborted transactions of a segment. Its `.txnindex` is trusted only if it has the checksum that the producer
 * snapshot lists. Otherwise one pass over the log rebuilds all such indexes.
 */

import { intersection, type OffsetRange, rangesFrom } from "../../base/offset_range.ts";
import { baseOffset, isControl, isTransactional, producerId } from "../../protocol/records/batch.ts";
import { readEndTransactionMarker } from "../../protocol/records/control.ts";
import { readIfExists } from "../../volume/disk/atomic_replace.ts";
import { DiskError, type ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { AbortedTransactions } from "./aborted_transactions.ts";
import type { LogDamage } from "./log_damage.ts";
import { checkRecords, GapError, isBadSector, pastBadSectors } from "./record_check.ts";
import type { Segment } from "./segment.ts";

/** The log that a segment is part of. */
export interface AbortedSource {
  readonly disk: ReadOnlyDisk;
  /** From the start of the log. */
  readonly segments: readonly Segment[];
  /** Learns of the gaps that a scan of the log meets. */
  readonly damage: LogDamage;
  /** Learns of the transactions whose outcome has been given up. */
  readonly producers: { addUndecided(undecided: readonly OffsetRange[]): void };
  /** Markers from this offset on are left out, because the caller's own scan finds them. */
  readonly replayedFrom?: number;
  /** Returns true to abort a scan of the log, so that a long scan does not delay a change of leader. */
  isStopped?(): boolean;
}

/** A `.txnindex` that is missing, damaged, outdated or unreadable. */
interface BadIndex {
  /** What the index should have; undefined if that is not known. */
  readonly checksum: number | undefined;
  readonly readError?: DiskError;
}

/** Returns the entries of a segment's `.txnindex`, or why they cannot be used. @throws {DiskError} */
export async function readAborted(
  disk: ReadOnlyDisk,
  segment: Segment,
  replayedFrom = Infinity,
): Promise<AbortedTransactions | BadIndex> {
  const { abortedChecksum: checksum } = segment.listed;
  try {
    const bytes = await readIfExists(disk, segment.abortedPath);
    // A missing file is damage, unless the segment has had no abort, or is being removed.
    if (bytes === null) return checksum === 0 || segment.isEnding ? new AbortedTransactions() : { checksum };
    // Healing empties the indexes whose listed checksum no longer holds.
    if (bytes.length === 0) return { checksum: undefined };
    const saved = AbortedTransactions.decode(bytes);
    saved?.truncate(segment.endOffset); // an interrupted swap leaves entries of later segments
    return saved && saved.checksum(replayedFrom) === (checksum ?? saved.checksum(replayedFrom)) ? saved : { checksum };
  } catch (error) {
    if (!isBadSector(error)) throw error;
    return { checksum, readError: error };
  }
}

/**
 * Sets `segment.aborted`, and resolves to whether that took a rebuild. The next checkpoint replaces a wrong file. Calls
 * for one log must not overlap.
 * @throws {GapError} if the rebuild needs lost records @throws {DiskError} `"closed"` if it was stopped
 */
export async function loadAborted(source: AbortedSource, segment: Segment): Promise<boolean> {
  const { disk, damage, replayedFrom } = source;
  const bad = new Map<Segment, BadIndex>();
  const load = async (one: Segment) => {
    if (one.aborted !== null || awaitsRecords(damage, one)) return;
    const saved = await readAborted(disk, one, replayedFrom);
    if (saved instanceof AbortedTransactions) one.aborted = saved;
    else bad.set(one, saved);
  };
  await load(segment);
  if (bad.size > 0) {
    for (const other of source.segments) if (other !== segment) await load(other);
    await rebuild(source, bad);
  }
  if (segment.aborted !== null) return bad.size > 0;
  throw bad.get(segment)?.readError ?? new GapError(segment.abortedPath, damage.unavailable[0]?.firstOffset ?? 0);
}

/** Whether a rebuild has found that it cannot do without lost records. */
function awaitsRecords(damage: LogDamage, { endOffset }: Segment): boolean {
  return damage.next("undecided", endOffset - 1) < endOffset;
}

/** A transaction that has no marker yet. A gap may have had one, and the records after the gap are then of another. */
interface Open {
  readonly firstOffset: number;
  /** The end of the latest gap; `firstOffset` if there was none. */
  readonly gapEnd: number;
}

/** Reads the log from its start, since the transactions that a segment aborts may have begun anywhere. */
async function rebuild(source: AbortedSource, bad: ReadonlyMap<Segment, BadIndex>): Promise<void> {
  const { segments, damage, producers } = source;
  /** By producer ID, oldest first. */
  const open = new Map<number, Open>();
  /** From here on, records may be of a transaction that an index lists which has not been rebuilt. */
  let doubtedOffset = Infinity;
  for (const segment of segments.slice(0, segments.findLastIndex((one) => bad.has(one)) + 1)) {
    const [{ firstOffset } = { firstOffset: segment.baseOffset }] = open.values();
    const { aborted, undecided, mayAbort } = await scan(source, segment, open);
    if (damage.isDamaged(segment)) doubtedOffset = Math.min(doubtedOffset, segment.baseOffset);
    if (!bad.has(segment)) continue;
    const { checksum, readError } = bad.get(segment)!;
    const isProven = aborted.checksum() === checksum;
    const dependsOnLoss = damage.isDamaged({
      baseOffset: mayAbort ? 0 : segment.baseOffset,
      endOffset: segment.endOffset,
    });
    // A file that only cannot be read at the moment may know the outcomes that the log has lost.
    const isRebuilt = isProven || (!dependsOnLoss && (undecided.length === 0 || readError === undefined));
    if (!isRebuilt) {
      doubtedOffset = Math.min(doubtedOffset, firstOffset);
      if (dependsOnLoss) damage.add("undecided", [{ firstOffset: doubtedOffset, endOffset: segment.endOffset }]);
      continue;
    }
    if (!isProven) producers.addUndecided(undecided);
    segment.aborted = aborted;
    // A saved index would hide the undecided offsets from the next leader, if their own record were lost.
    segment.abortedChanged = isProven || undecided.length === 0;
  }
}

/** Finds the transactions that a segment aborts, or may have aborted, and updates `open`. */
async function scan(source: AbortedSource, segment: Segment, open: Map<number, Open>) {
  const { damage, replayedFrom = Infinity, isStopped } = source;
  const found = { aborted: new AbortedTransactions(), undecided: [] as OffsetRange[], mayAbort: false };
  const endOffset = Math.min(segment.endOffset, replayedFrom);
  const givenUp = rangesFrom(damage.offsets("given-up"), segment.baseOffset);
  const passGivenUp = (offset: number) => {
    while (givenUp[0]?.firstOffset <= offset) {
      const gapEnd = givenUp.shift()!.endOffset;
      found.mayAbort = true;
      for (const [id, { firstOffset }] of open) {
        found.undecided.push({ firstOffset, endOffset: gapEnd });
        open.set(id, { firstOffset, gapEnd });
      }
    }
  };
  await segment.load();
  const range = segment.range("checksums");
  const file = damage.isDamaged(segment) ? pastBadSectors(segment.file) : segment.file;
  const { gaps } = await checkRecords(file, range, (bytes, start) => {
    if (isStopped?.()) throw new DiskError("closed", "read", segment.logPath);
    const offset = baseOffset(bytes, start);
    if (offset >= endOffset) return true;
    passGivenUp(offset);
    if (!isTransactional(bytes, start)) return;
    const id = producerId(bytes, start);
    const { firstOffset, gapEnd } = open.get(id) ?? { firstOffset: offset, gapEnd: offset };
    if (!isControl(bytes, start)) return void open.set(id, { firstOffset, gapEnd });
    open.delete(id);
    if (readEndTransactionMarker(bytes, start)?.result !== "abort") return;
    found.mayAbort = true;
    if (firstOffset < gapEnd) found.undecided.push({ firstOffset, endOffset: gapEnd });
    const [oldest] = open.values();
    const lastStableOffset = oldest?.firstOffset ?? offset + 1;
    if (gapEnd < offset) {
      found.aborted.add({ producerId: id, firstOffset: gapEnd, lastOffset: offset, lastStableOffset });
    }
  });
  passGivenUp(endOffset - 1);
  const lacked = damage.has("unreadable", segment) ? [] : intersection(gaps, { firstOffset: 0, endOffset });
  for (const gap of lacked) damage.lose(segment, gap);
  return found;
}
