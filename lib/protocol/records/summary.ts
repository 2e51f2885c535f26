/** Reads all records of a batch in one pass, without allocating per record, to learn what its header cannot prove. */
import type { Int64 } from "../../base/int64.ts";
import { lastOffsetDelta, NO_TIMESTAMP } from "./batch.ts";
import { MAX_UNPACKED_BYTES } from "./compression.ts";
import type { RecordsFault } from "./fault.ts";
import { RecordCursor } from "./record.ts";
import { ScratchBuffer } from "./scratch_buffer.ts";

/** Facts about the records of a well-formed batch. */
export interface RecordsSummary {
  /** Largest timestamp (ms) that the producer set, at least −1. */
  readonly maxCreateTime: Int64;
  /** Whether the offset deltas increase and stay within the batch's offset range. */
  readonly hasOrderedOffsets: boolean;
  /** See {@link RecordCursor.isPortable}. */
  readonly isPortable: boolean;
}

/** Shared by all calls, which are synchronous. */
const cursor = new RecordCursor(new ScratchBuffer());

/**
 * Summarizes a batch whose header and length have been checked. Returns a fault if its records are malformed, or
 * decompress to more than `maxUnpackedBytes`. `visit` is called for each well-formed record, with its index.
 */
export function summarizeRecords(
  batch: Uint8Array,
  maxUnpackedBytes: number = MAX_UNPACKED_BYTES,
  visit?: (record: RecordCursor, index: number) => void,
): RecordsSummary | RecordsFault {
  const unreadable = cursor.open(batch, 0, maxUnpackedBytes);
  if (unreadable !== null) return unreadable;
  let maxCreateTime: Int64 = NO_TIMESTAMP;
  let increases = true;
  let previousDelta = -1;
  for (let index = 0; cursor.next(); index++) {
    const { createTime, offsetDelta } = cursor;
    if (createTime > maxCreateTime) maxCreateTime = createTime;
    if (offsetDelta <= previousDelta) increases = false;
    previousDelta = offsetDelta;
    visit?.(cursor, index);
  }
  const { fault, isPortable } = cursor;
  cursor.close();
  return fault ??
    { maxCreateTime, hasOrderedOffsets: increases && previousDelta <= lastOffsetDelta(batch), isPortable };
}
