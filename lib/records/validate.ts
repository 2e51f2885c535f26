/**
 * Validates produced records (Produce v3 and later). They must be exactly one complete, consistent magic-2 batch with a
 * valid CRC that satisfies the topic's rules.
 *
 * Normally only the header and CRC are checked. Kafka also decompresses batches and checks each record; here, a batch
 * whose contents contradict its header affects only its consumers. Records are read in two cases:
 * - The topic is compacted, so each record needs a key.
 * - A timestamp limit is violated or cannot be checked from the header (`message.timestamp.before.max.ms`: the header
 *   lacks the smallest timestamp).
 *
 * Kafka rejects a base offset other than 0; here the append overwrites it.
 */
import { ErrorCode } from "../errors.ts";
import {
  baseSequence,
  Compression,
  compressionOf,
  computeCrc,
  crc,
  HEADER_BYTES,
  HEADER_BYTES_UP_TO_MAGIC,
  isControl,
  isTransactional,
  lastOffsetDelta,
  MAGIC,
  magic,
  maxTimestamp,
  NO_PRODUCER_ID,
  NO_TIMESTAMP,
  producerEpoch,
  producerId,
  recordsCount,
  sizeInBytes,
  type TimestampType,
} from "./batch.ts";
import { isKnownCompression, MAX_UNPACKED_BYTES } from "./compression.ts";
import { RecordsFault } from "./fault.ts";
import { openRecords, type RecordCursor } from "./record.ts";

/** First Produce version that may carry zstd (KIP-110). */
const ZSTD_SINCE_PRODUCE_VERSION = 7;
/** Minimum entry size in any message format. Kafka treats smaller entries as corrupt. */
const MIN_ENTRY_BYTES = 14;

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
  /** `message.timestamp.type`. Log append time ignores the producer's timestamps. */
  timestampType: TimestampType;
  /** `message.timestamp.before.max.ms`; Infinity (or Long.MAX) for no limit. */
  timestampBeforeMaxMs: number;
  /** `message.timestamp.after.max.ms`; Infinity (or Long.MAX) for no limit. */
  timestampAfterMaxMs: number;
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
 * Validates one partition's records from a Produce request. Never throws. `maxUnpackedBytes` applies if records must be
 * decompressed.
 */
export function validateProduced(
  records: Uint8Array | null,
  rules: ProduceRules,
  maxUnpackedBytes: number = MAX_UNPACKED_BYTES,
): ProducedOutcome {
  if (records === null || records.length < HEADER_BYTES_UP_TO_MAGIC) {
    return refused(ErrorCode.INVALID_RECORD, `${request(rules)} must have at least one record batch per partition`);
  }
  const refusal = checkEnvelope(records, rules) ?? checkHeader(records, rules) ?? checkProducer(records);
  if (refusal !== null) return refusal;
  const batch = records.subarray(0, sizeInBytes(records));
  if (computeCrc(batch) !== crc(batch)) {
    return refused(
      ErrorCode.CORRUPT_MESSAGE,
      `Record is corrupt (stored crc = ${crc(batch)}, computed crc = ${computeCrc(batch)}) in ${rules.partition}`,
    );
  }
  return checkRecords(batch, rules, maxUnpackedBytes) ?? { kind: "valid", batch };
}

/** Returns a refusal without record errors. */
export function refused(errorCode: ErrorCode, message: string): RefusedRecords {
  return { kind: "refused", errorCode, message, recordErrors: [] };
}

/** Returns the refusal for a batch whose records cannot be read. */
export function refusedBy({ errorCode, message, isTooLarge }: RecordsFault): RefusedRecords {
  return { ...refused(errorCode, message), isTooLarge };
}

function request(rules: ProduceRules): string {
  return `Produce requests with version ${rules.apiVersion}`;
}

/** Checks the magic, the lengths, and that no second batch follows. */
function checkEnvelope(records: Uint8Array, rules: ProduceRules): RefusedRecords | null {
  const size = sizeInBytes(records);
  if (size < MIN_ENTRY_BYTES || magic(records) < 0 || magic(records) > MAGIC) {
    return refused(ErrorCode.CORRUPT_MESSAGE, `Record size or magic is out of bounds in ${rules.partition}`);
  }
  if (magic(records) !== MAGIC) {
    return refused(
      ErrorCode.INVALID_RECORD,
      `${request(rules)} are only allowed to contain record batches with magic version ${MAGIC}`,
    );
  }
  if (size > records.length) {
    return refused(ErrorCode.INVALID_RECORD, `${request(rules)} must have at least one record batch per partition`);
  }
  if (size < HEADER_BYTES) {
    return refused(ErrorCode.CORRUPT_MESSAGE, `Record batch of ${size} bytes is smaller than its header`);
  }
  const rest = records.length - size;
  if (rest >= HEADER_BYTES_UP_TO_MAGIC) {
    const next = sizeInBytes(records, size);
    if (next < MIN_ENTRY_BYTES) {
      return refused(ErrorCode.CORRUPT_MESSAGE, `Record size ${next} is out of bounds in ${rules.partition}`);
    }
    if (next <= rest) {
      return refused(
        ErrorCode.INVALID_RECORD,
        `${request(rules)} are only allowed to contain exactly one record batch per partition`,
      );
    }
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

function checkHeader(batch: Uint8Array, rules: ProduceRules): RefusedRecords | null {
  const compression = compressionOf(batch);
  if (!isKnownCompression(compression)) {
    return refused(ErrorCode.UNSUPPORTED_COMPRESSION_TYPE, `Unknown compression type ${compression}`);
  }
  if (compression === Compression.zstd && rules.apiVersion < ZSTD_SINCE_PRODUCE_VERSION) {
    return refused(
      ErrorCode.UNSUPPORTED_COMPRESSION_TYPE,
      `${request(rules)} are not allowed to use ZStandard compression`,
    );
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
  if (id < 0 || producerEpoch(batch) < 0) {
    return refused(ErrorCode.INVALID_RECORD, `Invalid producer id ${id} or epoch ${producerEpoch(batch)}`);
  }
  if (baseSequence(batch) < 0) {
    return refused(
      ErrorCode.INVALID_RECORD,
      `Invalid sequence number ${baseSequence(batch)} in record batch with producerId ${id}`,
    );
  }
  return null;
}

/** Checks the per-record rules: keys in compacted topics, and timestamps. */
function checkRecords(batch: Uint8Array, rules: ProduceRules, maxUnpackedBytes: number): RefusedRecords | null {
  const limits = timestampLimits(rules);
  const newest = maxTimestamp(batch);
  const isTooNew = newest > limits.latest;
  if (!isTooNew && !rules.requiresKeys && limits.earliest === -Infinity) return null;

  const cursor = openRecords(batch, 0, maxUnpackedBytes);
  if (cursor instanceof RecordsFault) return refusedBy(cursor);
  const found = findRecordErrors(cursor, rules, limits);
  if (cursor.fault !== null) return refusedBy(cursor.fault);
  if (found.errors.length > 0) {
    return found.hasTimestampError
      ? refusedFor(
        ErrorCode.INVALID_TIMESTAMP,
        "One or more records have been rejected due to invalid timestamp",
        found,
      )
      : refusedFor(
        ErrorCode.INVALID_RECORD,
        `One or more records have been rejected due to ${found.errors.length} record errors in total`,
        found,
      );
  }
  return isTooNew
    ? refused(ErrorCode.INVALID_TIMESTAMP, `Max timestamp ${newest} of the record batch is out of range`)
    : null;
}

interface TimestampLimits {
  earliest: number;
  latest: number;
}

interface FoundErrors {
  errors: RecordError[];
  hasTimestampError: boolean;
}

/** Returns the allowed timestamp range. Settings of 2⁵³−1 or more (such as Kafka's Long.MAX) mean no limit. */
function timestampLimits(rules: ProduceRules): TimestampLimits {
  if (rules.timestampType === "logAppendTime") return { earliest: -Infinity, latest: Infinity };
  const { nowMs, timestampBeforeMaxMs: before, timestampAfterMaxMs: after } = rules;
  return {
    earliest: before >= Number.MAX_SAFE_INTEGER ? -Infinity : nowMs - before,
    latest: after >= Number.MAX_SAFE_INTEGER ? Infinity : nowMs + after,
  };
}

function findRecordErrors(cursor: RecordCursor, rules: ProduceRules, limits: TimestampLimits): FoundErrors {
  const errors: RecordError[] = [];
  let hasTimestampError = false;
  for (let batchIndex = 0; errors.length < MAX_RECORD_ERRORS && cursor.next(); batchIndex++) {
    if (rules.requiresKeys && cursor.keyLength < 0) {
      errors.push({
        batchIndex,
        message: `Compacted topic cannot accept message without key in topic partition ${rules.partition}.`,
      });
      continue;
    }
    const timestamp = cursor.baseTimestamp + cursor.timestampDelta;
    if (timestamp === NO_TIMESTAMP || (timestamp >= limits.earliest && timestamp <= limits.latest)) continue;
    hasTimestampError = true;
    errors.push({
      batchIndex,
      message: `Timestamp ${timestamp} of message with offset ${cursor.offset} is out of range. ` +
        `The timestamp should be within [${limits.earliest}, ${limits.latest}]`,
    });
  }
  return { errors, hasTimestampError };
}

function refusedFor(errorCode: ErrorCode, message: string, found: FoundErrors): RefusedRecords {
  return { kind: "refused", errorCode, message, recordErrors: found.errors };
}
