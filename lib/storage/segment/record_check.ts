/** Finds the offsets of a segment that cannot be read, by the CRCs and offsets of its batches. */

import type { OffsetRange } from "../../base/offset_range.ts";
import { baseOffset, nextOffset, roundedMaxTimestamp, sizeInBytes } from "../../protocol/records/batch.ts";
import { buildBatch } from "../../protocol/records/record.ts";
import { DiskError } from "../../volume/disk/disk.ts";
import { type BatchVisitor, scanPastDamage, type ScanRange, type ScanSource } from "./batch_scan.ts";

/** Relative offsets are kept in 32 bits; as in Apache Kafka a segment spans less than 2³¹. */
export const MAX_SEGMENT_OFFSETS = 0x7fff_ffff;

export interface RecordCheck {
  /** The offsets whose bytes are damaged or missing, ascending. Those that compaction has removed are no gap. */
  readonly gaps: OffsetRange[];
  /** The largest timestamp of the valid batches, in ms; −1 if they have none. */
  readonly maxTimestamp: number;
}

export interface CheckedRange extends Omit<ScanRange, "verify"> {
  /** Called for each gap, before the batch that follows it is visited. */
  onGap?(gap: OffsetRange): void;
}

/** @param visit called for each valid batch @throws {DiskError} when a read fails */
export async function checkRecords(
  source: ScanSource,
  range: CheckedRange,
  visit?: BatchVisitor,
): Promise<RecordCheck> {
  const gaps: OffsetRange[] = [];
  let maxTimestamp = -1;
  let expectedPosition = range.position;
  let expectedOffset = range.minOffset;
  const damagedUpTo = (endOffset: number) => {
    gaps.push({ firstOffset: expectedOffset, endOffset });
    range.onGap?.(gaps.at(-1)!);
  };
  const { stop } = await scanPastDamage(source, { ...range, verify: "checksums" }, (bytes, start, position) => {
    if (position !== expectedPosition) damagedUpTo(baseOffset(bytes, start));
    expectedPosition = position + sizeInBytes(bytes, start);
    expectedOffset = nextOffset(bytes, start);
    maxTimestamp = Math.max(maxTimestamp, roundedMaxTimestamp(bytes, start));
    return visit?.(bytes, start, position);
  });
  if (stop !== "past-end-offset" && expectedOffset < range.endOffset) damagedUpTo(range.endOffset);
  return { gaps, maxTimestamp };
}

/** Work that derives something from a log has met offsets that are lost, and whose loss nobody has accepted. */
export class GapError extends DiskError {
  constructor(path: string, readonly offset: number) {
    super("io", "derive from", path);
    this.message = `${path} lacks records from offset ${offset} on`;
  }
}

/** File systems with checksums report corrupt blocks as EIO. */
export function isBadSector(error: unknown): error is DiskError {
  return error instanceof DiskError && error.kind === "io";
}

/** Reads zeros in place of bad sectors. The error may pass, so the gap that results is no reason to drop anything. */
export function pastBadSectors(file: ScanSource, onError?: (error: DiskError) => void): ScanSource {
  return {
    read: (position, into) =>
      file.read(position, into).catch((error) => {
        if (!isBadSector(error)) throw error;
        onError?.(error);
        return into.fill(0).length;
      }),
  };
}

/** Returns an empty batch to end a segment with, so that the unused offsets before `endOffset` do not look lost. */
export function closingBatch(segmentBase: number, endOffset: number): Uint8Array {
  // The batch normally gets offset `endOffset` − 1. If that overflows an index entry's relative offset, add 3, which
  // puts it past the segment's end. Adding 1 or 2 could look like one flipped bit to `base_offset.ts`.
  const isTooFar = endOffset - segmentBase > MAX_SEGMENT_OFFSETS;
  return buildBatch({ records: [], baseOffset: endOffset - 1 + (isTooFar ? 3 : 0), lastOffsetDelta: 0 });
}

/** Returns the range for a check of all `sizeBytes` of a segment. */
export function wholeSegment(
  { baseOffset, endOffset }: { readonly baseOffset: number; readonly endOffset: number },
  sizeBytes: number,
) {
  return { position: 0, endPosition: sizeBytes, minOffset: baseOffset, endOffset };
}
