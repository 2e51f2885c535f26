/**
 * Checks a stored batch's base offset against its neighbors. The CRC does not cover the base offset, so a flipped bit
 * would otherwise move the batch, and lead readers and recovery past the batches after it. A batch that does not fit
 * counts as damaged.
 *
 * Appends leave no gaps. Compaction does, but never in the last segment and never at the end of a segment.
 */

import { baseOffset, lastOffsetDelta, recordsCount } from "../../protocol/records/batch.ts";

export interface NeighborOffsets {
  /** The offset after the previous batch, or the segment's base offset. */
  readonly previousEnd: number;
  /** Base offset of the next batch in the file; null if there is none. */
  readonly nextBase: number | null;
  /** The segment's end offset; Infinity for the last segment of a log whose end is not known yet. */
  readonly endOffset: number;
}

/** Example: after offset 99, a batch of 10 offsets may claim 612, unless the next batch begins at 110 to 621. */
export function fitsNeighbors(bytes: Uint8Array, start: number, { previousEnd, nextBase, endOffset }: NeighborOffsets) {
  const stored = baseOffset(bytes, start);
  if (stored === previousEnd) return true;
  // No file spans more offsets than an index can hold, even if the segment's end is not known.
  const knownEnd = endOffset < Number.MAX_SAFE_INTEGER ? endOffset : previousEnd + 2 ** 31;
  if (stored < previousEnd || stored - knownEnd >= 2 ** 31) return false;
  const span = lastOffsetDelta(bytes, start) + 1;
  // If the neighbors leave exactly room for this batch without a gap, it is at fault, unless one bit says that the next is.
  if (nextBase === previousEnd + span) {
    return !differInOneBit(stored, previousEnd) && differInOneBit(nextBase, stored + span);
  }
  // A next batch that overlaps even the previous one is itself at fault.
  if (nextBase !== null) return stored + span <= nextBase || nextBase < previousEnd + span;
  if (endOffset === Infinity) return false;
  if (stored < endOffset) return stored + span <= endOffset;
  // The next segment hides a batch past the end offset, unless a flipped bit may have moved that batch there.
  const isMoved = (endOffset - span >= previousEnd && differInOneBit(stored, endOffset - span)) ||
    (recordsCount(bytes, start) > 0 && differInOneBit(stored, previousEnd));
  return !isMoved;
}

function differInOneBit(a: number, b: number): boolean {
  const difference = BigInt(a) ^ BigInt(b);
  return (difference & (difference - 1n)) === 0n;
}
