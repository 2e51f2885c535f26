/**
 * Finds a record by timestamp within one batch, for ListOffsets. The time index only leads to the batch, but the
 * response needs the record's own offset and timestamp.
 */
import type { Int64 } from "../../base/int64.ts";
import { MAX_UNPACKED_BYTES } from "./compression.ts";
import { RecordsFault } from "./fault.ts";
import { openRecords } from "./record.ts";

/** A record found by time. */
export interface TimedOffset {
  offset: number;
  /** Milliseconds since 1970. */
  timestamp: Int64;
}

/** A timestamp search within one batch. */
export interface TimeQuery {
  /** Finds the first record at or after this timestamp (ms). Null finds the first with the largest timestamp. */
  readonly timestampMs: Int64 | null;
  /** Records before this offset are ignored: the log start offset may fall inside a batch. */
  readonly fromOffset: number;
}

/** Returns the record of `batch` that matches the query, or null. */
export function findByTime(
  batch: Uint8Array,
  { timestampMs, fromOffset }: TimeQuery,
  maxUnpackedBytes: number = MAX_UNPACKED_BYTES,
): TimedOffset | null | RecordsFault {
  const cursor = openRecords(batch, 0, maxUnpackedBytes);
  if (cursor instanceof RecordsFault) return cursor;
  let newest: TimedOffset | null = null;
  while (cursor.next()) {
    const { offset, timestamp } = cursor;
    if (offset < fromOffset) continue;
    if (timestampMs !== null) {
      if (timestamp >= timestampMs) return { offset, timestamp };
    } else if (newest === null || timestamp > newest.timestamp) newest = { offset, timestamp };
  }
  return cursor.fault ?? newest;
}
