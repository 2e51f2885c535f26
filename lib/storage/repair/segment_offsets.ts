/** The arithmetic by which an examination finds the offsets that a segment lacks, and those that stay in doubt. Pure. */

import { difference, intersection, type OffsetRange, union } from "../../base/offset_range.ts";
import { MAX_SEGMENT_OFFSETS } from "../segment/record_check.ts";

/** A log whose former end is unknown goes on a whole segment's worth of offsets later, so that none is reused. */
export const SKIPPED_OFFSETS = MAX_SEGMENT_OFFSETS + 1;

/** What has been read of a segment, and what other files say about it. */
export interface OffsetEvidence {
  /** The segment's place in the log. That of a closed log's last segment ends at Infinity. */
  readonly range: OffsetRange;
  /** Where the file's records end, with those of the write-ahead log, and the gaps before that. */
  readonly foundOffset: number;
  readonly foundGaps: readonly OffsetRange[];
  /** Up to where other files show the log to have been synced. */
  readonly syncedOffset: number;
  readonly isEndUnknown: boolean;
  readonly logStartOffset: number;
  readonly givenUp: readonly OffsetRange[];
  /** What earlier examinations have doubted, in any segment. */
  readonly doubted: readonly OffsetRange[];
  /** The file's records below this offset can be compared with a fingerprint. */
  readonly fingerprintOffset: number;
  /** The offsets that the write-ahead log has. */
  readonly replayed: readonly OffsetRange[];
  /** Whether the file could not be told from another one. */
  readonly isUnrecognized: boolean;
  readonly isRemote: boolean;
  readonly hasReadError: boolean;
}

export interface SegmentOffsets {
  /** Where the segment ends once it is repaired. */
  readonly endOffset: number;
  /** The offsets below that end without records. */
  readonly gaps: OffsetRange[];
  /** Those of the gaps that a person has to decide on. */
  readonly lacking: readonly OffsetRange[];
  /** Whether the fingerprint would confirm the copy, if its gaps were filled. */
  readonly isProvable: boolean;
  /** Whether the copy has come back or is damaged, and no evidence says that its records are the former ones. */
  readonly isUnconfirmed: boolean;
  /** The offsets whose records will need evidence if they turn up later. */
  readonly doubted: readonly OffsetRange[];
}

export function segmentOffsets(evidence: OffsetEvidence): SegmentOffsets {
  const { range, foundOffset, fingerprintOffset, hasReadError } = evidence;
  const upTo = (endOffset: number) => ({ firstOffset: range.firstOffset, endOffset });
  const endOffset = Math.max(foundOffset, evidence.syncedOffset) + (evidence.isEndUnknown ? SKIPPED_OFFSETS : 0);
  const gaps = union([...evidence.foundGaps, ...intersection([{ firstOffset: foundOffset, endOffset }], range)]);
  const deleted = { firstOffset: 0, endOffset: evidence.logStartOffset };
  const settled = [...evidence.givenUp, deleted];

  const doubtedBefore = intersection(intersection(evidence.doubted, range), upTo(endOffset));
  const returned = difference(doubtedBefore, [...gaps, ...settled]);
  const isProvable = difference(returned, [upTo(fingerprintOffset), ...evidence.replayed]).length === 0;
  // The objects of a remote segment have checksums of their own.
  const isUnconfirmed = !evidence.isRemote && (!isProvable || evidence.isUnrecognized);

  // A file that cannot be read blocks consumers even if it has no records left, and only a person has it replaced.
  const lacking = difference(gaps, hasReadError ? [deleted] : settled);
  const found = { endOffset, gaps, lacking, isProvable, isUnconfirmed };
  // An error may pass, and then says nothing about the records.
  if (hasReadError) return { ...found, doubted: doubtedBefore };
  return {
    ...found,
    doubted: isUnconfirmed ? union([...lacking, upTo(isProvable ? fingerprintOffset : endOffset)]) : lacking,
  };
}
