/**
 * Checks a stored batch's base offset against its neighbors. The CRC does not cover the base offset, so a flipped bit
 * would otherwise move the batch, and lead readers and recovery past the batches after it.
 *
 * Appends leave no gaps. Compaction does, but never in the last segment and never at the end of a segment.
 */
import type { Int64 } from "../../base/int64.ts";
import { baseOffset, lastOffsetDelta, readExactInt64, recordsCount } from "../../protocol/records/batch.ts";

export interface NeighborOffsets {
  /** The offset after the previous batch, or the segment's base offset. */
  readonly previousEnd: number;
  /** Base offset of the next batch in the file; null if there is none. */
  readonly nextBase: number | null;
  /** The segment's end offset; Infinity for the last segment of a log whose end is not known yet. */
  readonly endOffset: number;
}

/**
 * Returns the base offset of the batch at `start`, corrected if its neighbors leave only one possibility. Example: a
 * batch of 10 offsets claims 612, and follows offset 99. If the next batch begins at 110, the result is 100. If the
 * next begins at 150, then 612 is wrong but the right offset is unknown, and the result is null.
 */
export function verifiedBaseOffset(
  bytes: Uint8Array,
  start: number,
  { previousEnd, nextBase, endOffset }: NeighborOffsets,
): number | null {
  const stored = baseOffset(bytes, start);
  if (stored === previousEnd) return stored;
  const span = lastOffsetDelta(bytes, start) + 1;
  // No file spans more offsets than an index can hold, even if the segment's end is not known.
  const knownEnd = endOffset < Number.MAX_SAFE_INTEGER ? endOffset : previousEnd + 2 ** 31;
  const isInOrder = stored > previousEnd && Number.isSafeInteger(stored) && stored - knownEnd < 2 ** 31;
  if (nextBase !== null) {
    if (nextBase === previousEnd + span) {
      // The neighbors leave exactly enough room for this batch at `previousEnd`, so `stored` is probably wrong. Keep
      // `stored` only if one flipped bit in `nextBase` explains the mismatch, and one in `stored` does not.
      const isNextFlipped = isInOrder && !differInOneBit(stored, previousEnd) &&
        differInOneBit(nextBase, stored + span);
      return isNextFlipped ? stored : previousEnd;
    }
    const isNextWrong = nextBase < previousEnd + span;
    return isInOrder && (stored + span <= nextBase || isNextWrong) ? stored : null;
  }
  if (endOffset === Infinity && stored > previousEnd) return previousEnd;
  if (isInOrder && stored + span <= endOffset) return stored;
  // Correct the offset only if it is one bit off. A larger difference may mean a misplaced batch, not a flipped bit.
  const expected = endOffset === Infinity ? previousEnd : endOffset - span;
  if (expected >= previousEnd && differInOneBit(readExactInt64(bytes, start), expected)) return expected;
  // The next segment hides a batch past the end offset, unless a flipped bit has moved a shortened file's last batch.
  const isMoved = recordsCount(bytes, start) > 0 && differInOneBit(stored, previousEnd);
  return isInOrder && stored >= endOffset && !isMoved ? stored : null;
}

function differInOneBit(a: Int64, b: Int64): boolean {
  const difference = BigInt.asUintN(64, BigInt(a) ^ BigInt(b));
  return (difference & (difference - 1n)) === 0n;
}
