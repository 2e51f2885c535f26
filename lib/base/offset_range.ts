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

/** Returns the offsets of all `ranges`, ascending. Ranges that overlap or touch are merged. */
export function union(ranges: readonly OffsetRange[]): OffsetRange[] {
  const merged: OffsetRange[] = [];
  for (const { firstOffset, endOffset } of ranges.toSorted((a, b) => a.firstOffset - b.firstOffset)) {
    const last = (merged.at(-1)?.endOffset ?? -1) >= firstOffset ? merged.pop()! : { firstOffset, endOffset };
    merged.push({ firstOffset: last.firstOffset, endOffset: Math.max(last.endOffset, endOffset) });
  }
  return merged;
}

/** Returns the parts of `ranges` from `firstOffset` on. */
export function rangesFrom(ranges: readonly OffsetRange[], firstOffset: number): OffsetRange[] {
  return intersection(ranges, { firstOffset, endOffset: Infinity });
}

/** Returns the offsets of a segment. */
export function rangeOf({ baseOffset, endOffset }: { baseOffset: number; endOffset: number }): OffsetRange {
  return { firstOffset: baseOffset, endOffset };
}

/** Describes ranges for people: `offsets 5 to 9, 20 and later, if any`. */
export function offsetsText(ranges: readonly OffsetRange[]): string {
  const texts = ranges.map(({ firstOffset, endOffset }) => {
    if (endOffset === Infinity) return `${firstOffset} and later, if any`;
    return endOffset === firstOffset + 1 ? `${firstOffset}` : `${firstOffset} to ${endOffset - 1}`;
  });
  return `${/^\d+$/.test(texts.join()) ? "offset" : "offsets"} ${texts.join(", ")}`;
}

export function contains({ firstOffset, endOffset }: OffsetRange, offset: number): boolean {
  return firstOffset <= offset && offset < endOffset;
}
