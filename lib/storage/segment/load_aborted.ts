/** Loads the aborted transactions of a segment, from its `.txnindex` or, if that is damaged or lost, from the log. */

import { baseOffset, isControl, isTransactional, producerId, sizeInBytes } from "../../protocol/records/batch.ts";
import { readEndTransactionMarker } from "../../protocol/records/control.ts";
import { readIfExists } from "../../volume/disk/atomic_replace.ts";
import { DiskError, type ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { AbortedTransactions } from "./aborted_transactions.ts";
import { scanPastDamage } from "./batch_scan.ts";
import type { Segment } from "./segment.ts";

/** The log that a segment is part of. */
export interface AbortedSource {
  readonly disk: ReadOnlyDisk;
  readonly segments: readonly Segment[];
  /** A rebuild stops at this offset, because the caller's own scan finds the later abort markers. */
  readonly replayedFrom?: number;
  /** Returns true to abort a scan of the log, so that a long scan does not delay a change of leader. */
  isStopped?(): boolean;
}

/**
 * Sets `segment.aborted`. Resolves to whether the file was damaged; the next checkpoint then replaces it.
 * @throws {DiskError} `"closed"` if it was stopped
 */
export async function loadAborted(source: AbortedSource, segment: Segment): Promise<boolean> {
  const segments = source.segments.filter((one) => one.baseOffset < segment.baseOffset).concat(segment);
  const bytes = await readIfExists(source.disk, segment.abortedPath);
  // The file is known to have existed. So a missing file is damage, unless the segment is being removed.
  const isRemoved = bytes === null && segment.isEnding;
  const saved = isRemoved ? new AbortedTransactions() : bytes && AbortedTransactions.decode(bytes);
  const aborted = saved ?? await findAborted(source, segments);
  aborted.truncate(segment.endOffset); // an interrupted swap leaves entries of later segments
  segment.aborted = aborted;
  segment.abortedChanged = saved === null;
  return saved === null;
}

/** Returns the transactions that were aborted in the last of `segments`. They may have begun in any of them. */
async function findAborted(source: AbortedSource, segments: readonly Segment[]): Promise<AbortedTransactions> {
  const last = segments[segments.length - 1];
  const aborted = new AbortedTransactions();
  let hasAborts = false;
  await scan(source, last, () => {}, (bytes, start) => void (hasAborts ||= isAbort(bytes, start)));
  /** The first offsets of the open transactions by producer ID, oldest first. */
  const open = new Map<number, number>();
  for (const segment of hasAborts ? segments : []) {
    // Damage may hide a commit marker. The producer's next abort must not include the committed records.
    await scan(source, segment, () => open.clear(), (bytes, start) => {
      const id = producerId(bytes, start);
      const offset = baseOffset(bytes, start);
      const firstOffset = open.get(id);
      if (!isControl(bytes, start)) return void open.set(id, firstOffset ?? offset);
      open.delete(id);
      if (segment !== last || firstOffset === undefined || !isAbort(bytes, start)) return;
      const [lastStableOffset = offset + 1] = open.values();
      aborted.add({ producerId: id, firstOffset, lastOffset: offset, lastStableOffset });
    });
  }
  return aborted;
}

/** Visits the transactional batches of a segment, and calls `onDamage` in place of those that cannot be read. */
async function scan(
  { replayedFrom = Infinity, isStopped }: AbortedSource,
  segment: Segment,
  onDamage: () => void,
  visit: (bytes: Uint8Array, start: number) => void,
): Promise<void> {
  await segment.load();
  const range = { ...segment.range("checksums"), endOffset: Math.min(segment.endOffset, replayedFrom) };
  let expected = 0;
  const { stop } = await scanPastDamage(segment.file, range, (bytes, start, position) => {
    if (isStopped?.()) throw new DiskError("closed", "read", segment.logPath);
    if (position !== expected) onDamage();
    expected = position + sizeInBytes(bytes, start);
    if (isTransactional(bytes, start)) visit(bytes, start);
  });
  if (stop === "corrupt" || stop === "incomplete") onDamage();
}

function isAbort(bytes: Uint8Array, start: number): boolean {
  return isControl(bytes, start) && readEndTransactionMarker(bytes, start)?.result === "abort";
}
