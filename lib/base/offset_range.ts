/** Sets of offsets, as lists of ranges. */

/** The offsets `[firstOffset, endOffset)`. */
export interface OffsetRange {
  readonly firstOffset: number;
  readonly endOffset: number;
}

/** Returns the parts of `ranges` inside `bounds`. No part is empty. */
export function intersection(ranges: readonly OffsetRange[], bounds: OffsetRange): OffsetRange[] {
  return ranges
    .map((range) => ({
      firstOffset: Math.max(range.firstOffset, bounds.firstOffset),
      endOffset: Math.min(range.endOffset, bounds.endOffset),
    }))
    .filter(({ firstOffset, endOffset }) => firstOffset < endOffset);
}

/** Returns the parts of `ranges` outside all of `removed`. */
export function difference(ranges: readonly OffsetRange[], removed: readonly OffsetRange[]): readonly OffsetRange[] {
  return removed.reduce((rest, { firstOffset, endOffset }) => [
    ...intersection(rest, { firstOffset: 0, endOffset: firstOffset }),
    ...intersection(rest, { firstOffset: endOffset, endOffset: Infinity }),
  ], ranges);
}

export function contains({ firstOffset, endOffset }: OffsetRange, offset: number): boolean {
  return firstOffset <= offset && offset < endOffset;
}
