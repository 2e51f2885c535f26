/**
 * The header of a record batch (magic 2), read and written in place without allocating. The bytes of a batch are the
 * same on the wire and on disk:
 *
 *     0  base offset        int64      17  CRC-32C from byte 21 on    uint32     43  producer id     int64
 *     8  batch length       int32      21  attributes                 int16      51  producer epoch  int16
 *    12  leader epoch       int32      23  last offset delta          int32      53  base sequence   int32
 *    16  magic              int8       27  base timestamp (ms)        int64      57  records count   int32
 *                                      35  max timestamp (ms)         int64      61  records
 *
 * Attributes: bits 0–2 compression, 3 timestamp type, 4 transactional, 5 control, 6 base timestamp is a delete horizon.
 *
 * Invariants: base offset and leader epoch are not covered by the CRC, so a broker can set them freely; every other
 * setter updates the CRC. Callers of the accessors must ensure `start + HEADER_BYTES <= bytes.length`;
 * bytes from a client or a disk go through `validate.ts` or `checkBatch` first. Base offset, length and magic are at
 * the same positions in message sets of magic 0 and 1.
 *
 * Timestamps are exact. Offsets and producer ids are numbers: no append accepts one from 2⁵³ on.
 */
import type { Int64 } from "../../base/int64.ts";
import { crc32c } from "./crc32c.ts";

/** Bytes of a magic-2 batch header; the records follow. */
export const HEADER_BYTES = 61;
/** Offsets within a batch are int32. */
export const MAX_OFFSET_DELTA = 2 ** 31 - 1;
/** Bytes of base offset and length, which the length field does not count. */
export const LOG_OVERHEAD_BYTES = 12;
/** Bytes needed to know an entry's offset, length and magic, in every message format. */
export const HEADER_BYTES_UP_TO_MAGIC = 17;
/** First byte that the CRC-32C covers. */
const CRC_COVERS_FROM = 21;
/** The only magic that is stored; 0 and 1 are converted (`legacy.ts`). */
export const MAGIC = 2;

/** Producer id of a batch whose producer is not idempotent. */
export const NO_PRODUCER_ID = -1;
/** Producer epoch of a batch with {@link NO_PRODUCER_ID}. */
export const NO_PRODUCER_EPOCH = -1;
/** Base sequence of a batch whose producer is not idempotent. */
export const NO_SEQUENCE = -1;
/** Timestamp of a record that has none. */
export const NO_TIMESTAMP = -1;

/** Compression of a batch's records, as numbered in the attributes. */
export const Compression = { none: 0, gzip: 1, snappy: 2, lz4: 3, zstd: 4 } as const;
/** Id of a supported compression codec. */
export type Compression = (typeof Compression)[keyof typeof Compression];

/** Whose clock a batch's timestamps come from, as in `message.timestamp.type`. */
export type TimestampType = "createTime" | "logAppendTime";

const COMPRESSION_MASK = 0x07;
const TIMESTAMP_TYPE_BIT = 0x08;
const TRANSACTIONAL_BIT = 0x10;
const CONTROL_BIT = 0x20;
/** Attribute bit: the base timestamp is a delete horizon. */
const DELETE_HORIZON_BIT = 0x40;

/** Reads a big-endian int16 at `at`. */
export function readInt16(bytes: Uint8Array, at: number): number {
  return ((bytes[at] << 24) >> 16) | bytes[at + 1];
}

/** Reads a big-endian int32 at `at`. */
export function readInt32(bytes: Uint8Array, at: number): number {
  return (bytes[at] << 24) | (bytes[at + 1] << 16) | (bytes[at + 2] << 8) | bytes[at + 3];
}

/** Reads a big-endian uint32 at `at`. */
export function readUint32(bytes: Uint8Array, at: number): number {
  return readInt32(bytes, at) >>> 0;
}

/** Reads a big-endian int64 at `at`, as a double. */
export function readInt64(bytes: Uint8Array, at: number): number {
  return readInt32(bytes, at) * 0x1_0000_0000 + (readInt32(bytes, at + 4) >>> 0);
}

/** Writes a big-endian int16 at `at`. */
export function writeInt16(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >> 8;
  bytes[at + 1] = value;
}

/** Writes a big-endian int32 (or uint32) at `at`. */
export function writeInt32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >> 24;
  bytes[at + 1] = value >> 16;
  bytes[at + 2] = value >> 8;
  bytes[at + 3] = value;
}

/** Reads a big-endian int64 at `at`, without rounding. */
export function readExactInt64(bytes: Uint8Array, at: number): Int64 {
  const value = readInt64(bytes, at);
  if (Number.isSafeInteger(value)) return value;
  return (BigInt(readInt32(bytes, at)) << 32n) | BigInt(readUint32(bytes, at + 4));
}

/** Writes a big-endian int64 at `at`. */
export function writeInt64(bytes: Uint8Array, at: number, value: Int64): void {
  if (typeof value === "bigint") return new DataView(bytes.buffer, bytes.byteOffset).setBigInt64(at, value);
  writeInt32(bytes, at, Math.floor(value / 0x1_0000_0000));
  writeInt32(bytes, at + 4, value >>> 0);
}

/** Returns the offset of the batch's original first record, even if compaction has removed that record. */
export function baseOffset(bytes: Uint8Array, start = 0): number {
  return readInt64(bytes, start);
}

/** Returns the size of the whole batch, 12 + its length field. `max.message.bytes` limits this size. */
export function sizeInBytes(bytes: Uint8Array, start = 0): number {
  return LOG_OVERHEAD_BYTES + readInt32(bytes, start + 8);
}

/** Returns the epoch of the leader that appended the batch; −1 in a batch from a producer. */
export function leaderEpoch(bytes: Uint8Array, start = 0): number {
  return readInt32(bytes, start + 12);
}

/** Returns the message format: 0, 1 or 2. Needs {@link HEADER_BYTES_UP_TO_MAGIC} bytes. */
export function magic(bytes: Uint8Array, start = 0): number {
  return (bytes[start + 16] << 24) >> 24;
}

/** Returns the stored CRC-32C. */
export function crc(bytes: Uint8Array, start = 0): number {
  return readUint32(bytes, start + 17);
}

/** Returns the attribute bits (see the top of this file). */
export function attributes(bytes: Uint8Array, start = 0): number {
  return readInt16(bytes, start + 21);
}

/** Returns the last record's offset relative to the base offset. Compaction does not change it. */
export function lastOffsetDelta(bytes: Uint8Array, start = 0): number {
  return readInt32(bytes, start + 23);
}

/** Returns the timestamp (ms) that record timestamps are relative to. */
export function baseTimestamp(bytes: Uint8Array, start = 0): Int64 {
  return readExactInt64(bytes, start + 27);
}

/** Returns the largest record timestamp (ms), or the log append time if the broker set it. */
export function maxTimestamp(bytes: Uint8Array, start = 0): Int64 {
  return readExactInt64(bytes, start + 35);
}

/** Returns {@link maxTimestamp} as the nearest double, for ages and indexes. Rounding never reverses an order. */
export function roundedMaxTimestamp(bytes: Uint8Array, start = 0): number {
  return readInt64(bytes, start + 35);
}

/** Whether the records have timestamps but the header has no max timestamp, as sent by Sarama before 1.45.1. */
export function lacksMaxTimestamp(bytes: Uint8Array, start = 0): boolean {
  return maxTimestamp(bytes, start) < 0 && baseTimestamp(bytes, start) >= 0;
}

/** Returns the producer id, or {@link NO_PRODUCER_ID}. */
export function producerId(bytes: Uint8Array, start = 0): number {
  return readInt64(bytes, start + 43);
}

/** Returns the producer epoch, or {@link NO_PRODUCER_EPOCH}. */
export function producerEpoch(bytes: Uint8Array, start = 0): number {
  return readInt16(bytes, start + 51);
}

/** Returns the sequence number of the first record, or {@link NO_SEQUENCE}. */
export function baseSequence(bytes: Uint8Array, start = 0): number {
  return readInt32(bytes, start + 53);
}

/** Returns the number of records; 0 if compaction kept only the header. */
export function recordsCount(bytes: Uint8Array, start = 0): number {
  return readInt32(bytes, start + 57);
}

/** Returns the offset of the batch's last record. */
export function lastOffset(bytes: Uint8Array, start = 0): number {
  return baseOffset(bytes, start) + lastOffsetDelta(bytes, start);
}

/** Returns the offset after the batch's last record. */
export function nextOffset(bytes: Uint8Array, start = 0): number {
  return baseOffset(bytes, start) + lastOffsetDelta(bytes, start) + 1;
}

/** Returns the sequence number of the last record. Sequences wrap from 2³¹−1 to 0. */
export function lastSequence(bytes: Uint8Array, start = 0): number {
  const base = baseSequence(bytes, start);
  return base === NO_SEQUENCE ? NO_SEQUENCE : incrementSequence(base, lastOffsetDelta(bytes, start));
}

/** Returns `sequence + increment` modulo 2³¹. */
export function incrementSequence(sequence: number, increment: number): number {
  return (sequence + increment) % 0x8000_0000;
}

/** Returns the codec id: a {@link Compression}, or possibly 5 to 7 in an unvalidated batch. */
export function compressionOf(bytes: Uint8Array, start = 0): number {
  return bytes[start + 22] & COMPRESSION_MASK;
}

/** Whether a broker (log append time) or a producer set the timestamps. */
export function timestampTypeOf(bytes: Uint8Array, start = 0): TimestampType {
  return (bytes[start + 22] & TIMESTAMP_TYPE_BIT) === 0 ? "createTime" : "logAppendTime";
}

/** Whether the batch belongs to a transaction. */
export function isTransactional(bytes: Uint8Array, start = 0): boolean {
  return (bytes[start + 22] & TRANSACTIONAL_BIT) !== 0;
}

/** Whether the batch holds a control record (a transaction marker) instead of data. */
export function isControl(bytes: Uint8Array, start = 0): boolean {
  return (bytes[start + 22] & CONTROL_BIT) !== 0;
}

/** Whether the base timestamp is the time from which compaction may drop tombstones (KIP-534). */
export function hasDeleteHorizon(bytes: Uint8Array, start = 0): boolean {
  return (bytes[start + 22] & DELETE_HORIZON_BIT) !== 0;
}

/** Encodes the attribute bits of a batch. */
export function attributesOf(
  flags: {
    compression: Compression;
    timestampType: TimestampType;
    isTransactional: boolean;
    isControl: boolean;
    hasDeleteHorizon: boolean;
  },
): number {
  return flags.compression | (flags.timestampType === "logAppendTime" ? TIMESTAMP_TYPE_BIT : 0) |
    (flags.isTransactional ? TRANSACTIONAL_BIT : 0) | (flags.isControl ? CONTROL_BIT : 0) |
    (flags.hasDeleteHorizon ? DELETE_HORIZON_BIT : 0);
}

/** Stamps the base offset; the CRC does not cover it. */
export function setBaseOffset(bytes: Uint8Array, start: number, offset: number): void {
  writeInt64(bytes, start, offset);
}

/** Stamps the leader epoch; the CRC does not cover it. */
export function setLeaderEpoch(bytes: Uint8Array, start: number, epoch: number): void {
  writeInt32(bytes, start + 12, epoch);
}

/** Sets the producer ID, and updates the CRC if that changes it. */
export function setProducerId(bytes: Uint8Array, start: number, id: number): void {
  if (producerId(bytes, start) === id) return;
  writeInt64(bytes, start + 43, id);
  sealCrc(bytes, start);
}

/**
 * Sets the base timestamp to the delete horizon (ms) and updates the CRC. The records' timestamp deltas must already be
 * relative to the horizon.
 */
export function setDeleteHorizon(bytes: Uint8Array, start: number, horizonMs: number): void {
  bytes[start + 22] |= DELETE_HORIZON_BIT;
  writeInt64(bytes, start + 27, horizonMs);
  sealCrc(bytes, start);
}

/** Marks the base timestamp as an ordinary timestamp and updates the CRC. */
export function clearDeleteHorizon(batch: Uint8Array): void {
  batch[22] &= ~DELETE_HORIZON_BIT;
  sealCrc(batch);
}

/** Computes the CRC-32C of the batch at `start`. Its length must have been checked. */
export function computeCrc(bytes: Uint8Array, start = 0): number {
  return crc32c(bytes, start + CRC_COVERS_FROM, start + sizeInBytes(bytes, start));
}

/** Recomputes and stores the CRC-32C of the batch at `start`. */
export function sealCrc(bytes: Uint8Array, start = 0): void {
  writeInt32(bytes, start + 17, computeCrc(bytes, start));
}

/**
 * Sets the max timestamp (ms) and the timestamp type, and updates the CRC if either changed. With `logAppendTime`,
 * readers use `timestampMs` as the timestamp of every record.
 */
export function setMaxTimestampAndType(
  bytes: Uint8Array,
  start: number,
  timestampMs: Int64,
  type: TimestampType,
): void {
  if (timestampTypeOf(bytes, start) === type && maxTimestamp(bytes, start) === timestampMs) return;
  if (type === "logAppendTime") bytes[start + 22] |= TIMESTAMP_TYPE_BIT;
  else bytes[start + 22] &= ~TIMESTAMP_TYPE_BIT;
  writeInt64(bytes, start + 35, timestampMs);
  sealCrc(bytes, start);
}

/**
 * Applies a topic's `message.timestamp.type` before an append. `logAppendTime` sets the timestamp to `nowMs`.
 * `createTime` clears the log append time flag, which only a broker may set.
 */
export function applyTimestampType(bytes: Uint8Array, start: number, type: TimestampType, nowMs: number): void {
  if (type === "logAppendTime") setMaxTimestampAndType(bytes, start, nowMs, type);
  else if (timestampTypeOf(bytes, start) === "logAppendTime") {
    setMaxTimestampAndType(bytes, start, maxTimestamp(bytes, start), type);
  }
}

/** Result of {@link checkBatch}. */
export type BatchCheck = "whole" | "incomplete" | "corrupt";

/**
 * Checks the stored magic-2 batch at `start`. Returns `incomplete` if it extends past `end`, and `corrupt` if its
 * header or CRC-32C is invalid. Never throws.
 */
export function checkBatch(bytes: Uint8Array, start: number, end = bytes.length): BatchCheck {
  if (end - start < HEADER_BYTES_UP_TO_MAGIC) return "incomplete";
  const size = sizeInBytes(bytes, start);
  if (magic(bytes, start) !== MAGIC || size < HEADER_BYTES) return "corrupt";
  if (end - start < size) return "incomplete";
  if (lastOffsetDelta(bytes, start) < 0 || recordsCount(bytes, start) < 0) return "corrupt";
  return computeCrc(bytes, start) === crc(bytes, start) ? "whole" : "corrupt";
}
