/**
 * Leader epochs and their start offsets, derived from the names of the live segments. Each takeover starts a segment
 * named with its epoch, so a segment's name gives the epoch of its first offset. Only compaction puts later epochs into
 * a segment, and the cleaner checkpoint lists where those begin.
 */

export interface EpochOfSegment {
  readonly epoch: number;
  readonly baseOffset: number;
}

/**
 * Returns the epoch and base offset of each segment, and of each epoch that begins inside a compacted segment.
 * @param merged the epochs that begin inside segments, ascending; ignored where they contradict the segments' names
 */
export function withMergedEpochs(
  segments: readonly EpochOfSegment[],
  merged: readonly EpochOfSegment[],
): readonly EpochOfSegment[] {
  if (merged.length === 0) return segments;
  const starts = [segments[0]];
  let at = 0;
  for (const next of segments.slice(1)) {
    for (; merged[at]?.baseOffset < next.baseOffset; at++) {
      const { epoch, baseOffset } = merged[at];
      const last = starts[starts.length - 1];
      if (baseOffset > last.baseOffset && epoch > last.epoch && epoch <= next.epoch) starts.push(merged[at]);
    }
    starts.push(next);
  }
  return starts;
}

/** Result of OffsetForLeaderEpoch. Both fields are −1 for an unknown epoch. */
export interface EpochEnd {
  readonly epoch: number;
  readonly endOffset: number;
}

/**
 * Returns the largest epoch ≤ `wanted` and the start offset of the next one (the log end for the newest). An epoch
 * above the newest gives (−1, −1). An epoch below the oldest is returned unchanged with the log start offset, as in
 * Apache Kafka.
 * @param segments live segments, in order, at least one
 */
export function endOffsetForEpoch(
  segments: readonly EpochOfSegment[],
  logEnd: { readonly startOffset: number; readonly endOffset: number },
  wanted: number,
): EpochEnd {
  const newest = segments[segments.length - 1].epoch;
  if (wanted < 0 || wanted > newest) return { epoch: -1, endOffset: -1 };
  if (wanted === newest) return { epoch: newest, endOffset: logEnd.endOffset };
  let found = -1;
  for (const segment of segments) {
    if (segment.epoch > wanted) {
      const endOffset = Math.max(segment.baseOffset, logEnd.startOffset);
      return { epoch: found === -1 ? wanted : found, endOffset };
    }
    found = segment.epoch;
  }
  return { epoch: newest, endOffset: logEnd.endOffset };
}

/** Returns the leader epoch of the record at `offset`. */
export function epochOfOffset(segments: readonly EpochOfSegment[], offset: number): number {
  let low = 0;
  let high = segments.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (segments[middle].baseOffset <= offset) low = middle + 1;
    else high = middle;
  }
  return segments[Math.max(0, low - 1)].epoch;
}
