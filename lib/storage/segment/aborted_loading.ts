/** Loads the aborted transactions of a segment, from its `.txnindex` or, if that is damaged, from the log. */

import { readIfExists } from "../../disk/atomic_replace.ts";
import type { Disk } from "../../disk/disk.ts";
import { baseOffset, isControl, isTransactional, producerId } from "../../records/batch.ts";
import { readEndTransactionMarker } from "../../records/control.ts";
import { AbortedTransactions } from "./aborted_transactions.ts";
import { scanPastDamage } from "./batch_scan.ts";
import type { Segment } from "./segment.ts";

/**
 * Sets `segment.aborted`. Resolves to whether the file was damaged; the next checkpoint then replaces it.
 * @param segments the log that `segment` is part of
 * @param replayedFrom the caller finds the markers from this offset on itself
 * @throws {DiskError}
 */
export async function loadAborted(
  disk: Disk,
  segments: readonly Segment[],
  segment: Segment,
  replayedFrom = Infinity,
): Promise<boolean> {
  const earlier = segments.filter((one) => one.baseOffset < segment.baseOffset);
  const bytes = await readIfExists(disk, segment.abortedPath);
  // The file was there at the takeover. Only the removal of the segment takes it away.
  const saved = bytes === null && segment.isEnding
    ? new AbortedTransactions()
    : bytes && AbortedTransactions.decode(bytes);
  const aborted = saved ?? await findAborted(earlier, segment, replayedFrom);
  aborted.truncate(segment.endOffset); // an interrupted swap leaves entries of later segments
  segment.aborted = aborted;
  segment.abortedChanged = saved === null;
  return saved === null;
}

/** Reads the batch headers from the start of the log, since a transaction may have begun in any earlier segment. */
async function findAborted(
  earlier: readonly Segment[],
  segment: Segment,
  endOffset: number,
): Promise<AbortedTransactions> {
  const aborted = new AbortedTransactions();
  if (endOffset <= segment.baseOffset) return aborted;
  /** The first offsets of the open transactions by producer ID, oldest first. */
  const open = new Map<number, number>();
  for (const one of [...earlier, segment]) {
    const range = { ...one.range("headers"), endOffset: Math.min(one.endOffset, endOffset) };
    await scanPastDamage(one.file, range, (bytes, start) => {
      if (!isTransactional(bytes, start)) return;
      const id = producerId(bytes, start);
      const offset = baseOffset(bytes, start);
      const firstOffset = open.get(id);
      if (!isControl(bytes, start)) return void open.set(id, firstOffset ?? offset);
      open.delete(id);
      if (one !== segment || firstOffset === undefined) return;
      if (readEndTransactionMarker(bytes, start)?.result !== "abort") return;
      const [lastStableOffset = offset + 1] = open.values();
      aborted.add({ producerId: id, firstOffset, lastOffset: offset, lastStableOffset });
    });
  }
  return aborted;
}
