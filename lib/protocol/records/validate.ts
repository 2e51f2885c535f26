/**
 * Validates the records of a Produce request (v3 and later): exactly one complete batch of magic 2, with a valid CRC
 * and well-formed records that satisfy the topic's rules.
 *
 * Every record is read, because one malformed record would stop all consumers of the partition. Header fields that
 * follow from the records are corrected: the max timestamp is computed, and the records are numbered 0, 1, 2, …
 * A batch is compressed again if some consumers could not decompress it.
 *
 * Kafka rejects a base offset other than 0. Here the append overwrites it.
 */
import { ErrorCode } from "../../base/errors.ts";
import { addInt64, type Int64 } from "../../base/int64.ts";
import {
  baseSequence,
  clearDeleteHorizon,
  Compression,
  compressionOf,
  computeCrc,
  crc,
  hasDeleteHorizon,
  HEADER_BYTES,
  HEADER_BYTES_UP_TO_MAGIC,
  isControl,
  isTransactional,
  lastOffsetDelta,
  LOG_OVERHEAD_BYTES,
  MAGIC,
  magic,
  maxTimestamp,
  NO_PRODUCER_EPOCH,
  NO_PRODUCER_ID,
  NO_TIMESTAMP,
  producerEpoch,
  producerId,
  recordsCount,
  setMaxTimestampAndType,
  sizeInBytes,
  type TimestampType,
  timestampTypeOf,
} from "./batch.ts";
import { isKnownCompression, MAX_UNPACKED_BYTES } from "./compression.ts";
import { RecordsFault, tooLarge } from "./fault.ts";
import { renumberBatch } from "./rewrite.ts";
import { type RecordsSummary, summarizeRecords } from "./summary.ts";
import { varintSize } from "./varint.ts";

/** First Produce version with record batches. */
export const RECORD_BATCHES_SINCE = 3;

/** First Produce version that may carry zstd (KIP-110). */
const ZSTD_SINCE_PRODUCE_VERSION = 7;
/** Minimum entry size in any message format. Kafka treats smaller entries as corrupt. */
const MIN_ENTRY_BYTES = LOG_OVERHEAD_BYTES + 14;

/** A record without key, value and headers: seven fields of a byte each. */
const MIN_RECORD_BYTES = 7;

/** Maximum record errors reported per batch, to bound the response size. */
const MAX_RECORD_ERRORS = 1000;

/** Inputs to validation: topic settings, request version and current time. */
export interface ProduceRules {
  /** Version of the Produce request. */
  apiVersion: number;
  /** `topic-partition`, for messages. */
  partition: string;
  /** Wall-clock time in ms. */
  nowMs: number;
  /** `max.message.bytes`: the largest batch in bytes, inclusive. */
  maxMessageBytes: number;
  /** `max.decompressed.message.bytes`: the largest record of a compressed batch, without its length field. */
  maxRecordBytes?: number;
  /** `message.timestamp.type`. Log append time ignores the producer's timestamps. */
  timestampType: TimestampType;
  /** `message.timestamp.before.max.ms`; Infinity (or Long.MAX) for no limit. */
  timestampBeforeMaxMs: Int64;
  /** `message.timestamp.after.max.ms`; Infinity (or Long.MAX) for no limit. */
  timestampAfterMaxMs: Int64;
  /** Whether each record needs a key (`cleanup.policy` includes compact). */
  requiresKeys: boolean;
}

/** A rejected record's index in the batch and the reason. Returned to the client since Produce v8. */
export interface RecordError {
  batchIndex: number;
  message: string;
}

/** A rejected batch. The response includes `message` and `recordErrors` since v8. */
export interface RefusedRecords {
  kind: "refused";
  errorCode: ErrorCode;
  message: string;
  recordErrors: RecordError[];
  /** Whether the decompression limit was exceeded, so a retry with a higher limit may succeed. */
  isTooLarge?: boolean;
}

/** Outcome of {@link validateProduced}. `batch` excludes any trailing bytes. */
export type ProducedOutcome = { kind: "valid"; batch: Uint8Array } | RefusedRecords;

/**
 * Validates one partition's records and returns the batch to append. May correct the header in place. Never throws. The
 * records may decompress to at most `maxUnpackedBytes`.
 */
export function validateProduced(
  records: Uint8Array | null,
  rules: ProduceRules,
  maxUnpackedBytes: number = MAX_UNPACKED_BYTES,
): ProducedOutcome {
  if (records === null) return noBatch(rules.apiVersion);
  const refusal = checkEnvelope(records, rules.apiVersion) ?? checkSize(records, rules);
  if (refusal !== null) return refusal;
  const batch = records.subarray(0, sizeInBytes(records));
  if (computeCrc(batch) !== crc(batch)) {
    return refused(
      ErrorCode.CORRUPT_MESSAGE,
      `Record is corrupt (stored crc = ${crc(batch)}, computed crc = ${computeCrc(batch)}) in ${rules.partition}`,
    );
  }
  return checkHeader(batch) ?? checkProducer(batch) ?? acceptRecords(batch, rules, maxUnpackedBytes);
}

/** Returns a refusal without record errors. */
export function refused(errorCode: ErrorCode, message: string): RefusedRecords {
  return { kind: "refused", errorCode, message, recordErrors: [] };
}

/** Returns the refusal for a batch whose records cannot be read. */
export function refusedBy({ errorCode, message, isTooLarge }: RecordsFault): RefusedRecords {
  return { ...refused(errorCode, message), isTooLarge };
}

function request(apiVersion: number): string {
  return `Produce requests with version ${apiVersion}`;
}

function noBatch(apiVersion: number): RefusedRecords {
  return refused(ErrorCode.INVALID_RECORD, `${request(apiVersion)} must have at least one record batch per partition`);
}

/** Classifies the entry at `at`, of any message format, by its length and magic. */
export function framingOf(records: Uint8Array, at = 0): "complete" | "truncated" | "corrupt" {
  const rest = records.length - at;
  if (rest < LOG_OVERHEAD_BYTES) return "truncated";
  const size = sizeInBytes(records, at);
  if (size < MIN_ENTRY_BYTES) return "corrupt";
  if (rest >= HEADER_BYTES_UP_TO_MAGIC && (magic(records, at) < 0 || magic(records, at) > MAGIC)) return "corrupt";
  return size > rest ? "truncated" : "complete";
}

/** Checks what does not depend on the topic: that there is exactly one batch, in a format that the version allows. */
export function checkEnvelope(records: Uint8Array | null, apiVersion: number): RefusedRecords | null {
  if (records === null) return noBatch(apiVersion);
  const first = framingOf(records);
  if (first !== "complete") return first === "corrupt" ? corruptFraming() : noBatch(apiVersion);
  if (magic(records) !== MAGIC) {
    return refused(
      ErrorCode.INVALID_RECORD,
      `${request(apiVersion)} are only allowed to contain record batches with magic version ${MAGIC}`,
    );
  }
  if (compressionOf(records) === Compression.zstd && apiVersion < ZSTD_SINCE_PRODUCE_VERSION) {
    return refused(
      ErrorCode.UNSUPPORTED_COMPRESSION_TYPE,
      `${request(apiVersion)} are not allowed to use ZStandard compression`,
    );
  }
  const second = framingOf(records, sizeInBytes(records));
  if (second !== "complete") return second === "corrupt" ? corruptFraming() : null;
  return refused(
    ErrorCode.INVALID_RECORD,
    `${request(apiVersion)} are only allowed to contain exactly one record batch per partition`,
  );
}

function corruptFraming(): RefusedRecords {
  return refused(ErrorCode.CORRUPT_MESSAGE, "Record size or magic is out of bounds");
}

function checkSize(batch: Uint8Array, rules: ProduceRules): RefusedRecords | null {
  const size = sizeInBytes(batch);
  if (size < HEADER_BYTES) {
    return refused(ErrorCode.CORRUPT_MESSAGE, `Record batch of ${size} bytes is smaller than its header`);
  }
  if (size > rules.maxMessageBytes) {
    return refused(
      ErrorCode.MESSAGE_TOO_LARGE,
      `The record batch size in the append to ${rules.partition} is ${size} bytes which exceeds the maximum ` +
        `configured value of ${rules.maxMessageBytes}.`,
    );
  }
  return null;
}

function checkHeader(batch: Uint8Array): RefusedRecords | null {
  const compression = compressionOf(batch);
  if (!isKnownCompression(compression)) {
    return refused(ErrorCode.UNSUPPORTED_COMPRESSION_TYPE, `Unknown compression type ${compression}`);
  }
  const count = recordsCount(batch);
  if (count <= 0) {
    return refused(ErrorCode.INVALID_RECORD, `Invalid reported count for record batch: ${count}`);
  }
  const recordBytes = compression === Compression.none ? sizeInBytes(batch) - HEADER_BYTES : MAX_UNPACKED_BYTES;
  if (count > recordBytes / MIN_RECORD_BYTES) {
    return refused(
      ErrorCode.INVALID_RECORD,
      `A record batch of ${sizeInBytes(batch)} bytes cannot hold ${count} records`,
    );
  }
  if (lastOffsetDelta(batch) !== count - 1) {
    return refused(
      ErrorCode.INVALID_RECORD,
      `Inconsistent batch offset range [0, ${lastOffsetDelta(batch)}] and count of records ${count}`,
    );
  }
  if (isControl(batch)) {
    return refused(ErrorCode.INVALID_RECORD, "Clients are not allowed to write control records");
  }
  return null;
}

function checkProducer(batch: Uint8Array): RefusedRecords | null {
  const id = producerId(batch);
  if (id === NO_PRODUCER_ID) {
    return isTransactional(batch)
      ? refused(ErrorCode.INVALID_RECORD, "A transactional record batch needs a producer id")
      : null;
  }
  // No broker allocates an id from 2⁵³ on. Rounding one would confuse two producers.
  if (id < 0 || !Number.isSafeInteger(id)) {
    return refused(ErrorCode.INVALID_RECORD, `Invalid producer id ${id}`);
  }
  if (baseSequence(batch) < 0) {
    return refused(
      ErrorCode.INVALID_RECORD,
      `Invalid sequence number ${baseSequence(batch)} in record batch with producerId ${id}`,
    );
  }
  if (producerEpoch(batch) < NO_PRODUCER_EPOCH) {
    return refused(ErrorCode.INVALID_PRODUCER_EPOCH, `Invalid epoch ${producerEpoch(batch)} of producer ${id}`);
  }
  return null;
}

/** Checks every record, and corrects the batch if they are all valid. */
function acceptRecords(batch: Uint8Array, rules: ProduceRules, maxUnpackedBytes: number): ProducedOutcome {
  // This also bounds the work for an uncompressed batch.
  if (recordsCount(batch) * MIN_RECORD_BYTES > maxUnpackedBytes) return refusedBy(tooLarge(maxUnpackedBytes));
  const { earliest, latest } = timestampLimits(rules);
  const recordErrors: RecordError[] = [];
  const hasBadAppendTime = claimsBadAppendTime(batch, rules);
  // Each uncompressed message of the old formats is a batch of its own, so the first error decides.
  const maxErrors = rules.apiVersion < RECORD_BATCHES_SINCE && compressionOf(batch) === Compression.none
    ? 1
    : MAX_RECORD_ERRORS;
  let hasTimestampError = false;
  let wellFormed = 0;
  let largestBytes = 0;
  const summary = summarizeRecords(batch, maxUnpackedBytes, ({ keyLength, createTime, start, end }, batchIndex) => {
    largestBytes = Math.max(largestBytes, end - start);
    wellFormed++;
    if (recordErrors.length === maxErrors) return;
    if (rules.requiresKeys && keyLength < 0) {
      const message = `Compacted topic cannot accept message without key in topic partition ${rules.partition}.`;
      recordErrors.push({ batchIndex, message });
    } else if (hasBadAppendTime) {
      hasTimestampError = true;
      recordErrors.push({ batchIndex, message: "A producer must not set the timestamp type to LogAppendTime" });
    } else if ((createTime < earliest || createTime > latest) && createTime !== NO_TIMESTAMP) {
      hasTimestampError = true;
      const message = `Timestamp ${createTime} of message with offset ${batchIndex} is out of range. ` +
        `The timestamp should be within [${earliest}, ${latest}]`;
      recordErrors.push({ batchIndex, message });
    }
  });
  if (summary instanceof RecordsFault) {
    const batchIndex = Math.min(wellFormed, recordsCount(batch) - 1);
    return {
      ...refusedBy(summary),
      recordErrors: summary.isTooLarge ? [] : [{ batchIndex, message: summary.message }],
    };
  }
  const { maxRecordBytes = MAX_UNPACKED_BYTES } = rules;
  if (largestBytes > maxRecordBytes + varintSize(maxRecordBytes) && compressionOf(batch) !== Compression.none) {
    return refused(ErrorCode.INVALID_RECORD, `A record exceeds max.decompressed.message.bytes (${maxRecordBytes})`);
  }
  if (recordErrors.length === 0) return corrected(batch, summary, rules, maxUnpackedBytes);
  const errorCode = hasTimestampError ? ErrorCode.INVALID_TIMESTAMP : ErrorCode.INVALID_RECORD;
  const reason = hasTimestampError ? "invalid timestamp" : `${recordErrors.length} record errors in total`;
  return { ...refused(errorCode, `One or more records have been rejected due to ${reason}`), recordErrors };
}

/** As in Kafka, a producer's log append time is tolerated only where it would be a valid create time. */
function claimsBadAppendTime(batch: Uint8Array, rules: ProduceRules): boolean {
  if (timestampTypeOf(batch) !== "logAppendTime") return false;
  const { earliest, latest } = timestampLimits(rules);
  const claimed = maxTimestamp(batch);
  return rules.timestampType === "logAppendTime" || claimed === NO_TIMESTAMP || claimed < earliest || claimed > latest;
}

function corrected(
  batch: Uint8Array,
  summary: RecordsSummary,
  rules: ProduceRules,
  maxUnpackedBytes: number,
): ProducedOutcome {
  // Only compaction may set a delete horizon. A producer's would remove its tombstones early.
  if (hasDeleteHorizon(batch)) clearDeleteHorizon(batch);
  setMaxTimestampAndType(batch, 0, summary.maxCreateTime, "createTime");
  if (summary.hasOrderedOffsets && summary.isPortable) return { kind: "valid", batch };
  const renumbered = renumberBatch(batch, maxUnpackedBytes);
  if (renumbered instanceof RecordsFault) return refusedBy(renumbered);
  return checkSize(renumbered, rules) ?? { kind: "valid", batch: renumbered };
}

/** Returns the inclusive range of accepted timestamps. */
function timestampLimits(rules: ProduceRules): { earliest: Int64; latest: Int64 } {
  if (rules.timestampType === "logAppendTime") return { earliest: -Infinity, latest: Infinity };
  const { nowMs, timestampBeforeMaxMs: before, timestampAfterMaxMs: after } = rules;
  // A limit that reaches the end of the int64 range, such as Long.MAX, is no limit.
  return {
    earliest: Number(before) >= 2 ** 63 ? -Infinity : addInt64(nowMs, -before),
    latest: Number(after) + nowMs >= 2 ** 63 ? Infinity : addInt64(nowMs, after),
  };
}
