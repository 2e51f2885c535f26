/**
 * Message sets of magic 0 and 1, used by clients older than Kafka 0.11. Such sets are up-converted to one magic-2 batch
 * on Produce 0–2 and down-converted on Fetch 0–3. These formats are never stored.
 *
 *     offset int64, size int32, CRC-32 uint32 (of the rest), magic int8, attributes int8,
 *     [timestamp int64, magic 1], key bytes (int32 length, −1 null), value bytes
 *
 * Attributes: bits 0–2 compression, bit 3 timestamp type (magic 1). A wrapper message holds a compressed message set as
 * its value and has the offset of the last inner message. Inner offsets are absolute in magic 0 and relative to the
 * first message in magic 1 (KIP-31).
 */
import { crc32 } from "node:zlib";
import { ErrorCode } from "../../base/errors.ts";
import type { Int64 } from "../../base/int64.ts";
import {
  Compression,
  compressionOf,
  HEADER_BYTES,
  isControl,
  LOG_OVERHEAD_BYTES,
  MAGIC,
  magic,
  NO_TIMESTAMP,
  readExactInt64,
  readInt32,
  readUint32,
  sizeInBytes,
  writeInt32,
  writeInt64,
} from "./batch.ts";
import { compress, decompress, MAX_UNPACKED_BYTES } from "./compression.ts";
import { concatenate } from "./concatenate.ts";
import { RecordsFault, tooLarge } from "./fault.ts";
import { openRecords, RecordsWriter, wrapInBatch } from "./record.ts";
import {
  type ProducedOutcome,
  type ProduceRules,
  RECORD_BATCHES_SINCE,
  refused,
  refusedBy,
  validateProduced,
} from "./validate.ts";

/** A message format before magic 2. */
export type LegacyMagic = 0 | 1;

const COMPRESSION_MASK = 0x07;
const LOG_APPEND_TIME_BIT = 0x08;
/** Bytes before the key. */
const PREFIX_BYTES = { 0: 18, 1: 26 } as const;
/** Largest factor by which up-conversion shrinks data: a minimal magic-1 message has 34 bytes, its record 7. */
const MOST_SHRINKAGE = 5;
/** Smallest size field: CRC, magic, attributes and two null lengths. */
const MIN_SIZE = 14;
/** What a wrapper counts toward the limit on decompressed bytes, at least. Starting a decoder costs as much. */
const MIN_WRAPPER_BYTES = 1024;

/**
 * Validates one partition's messages from Produce v0–2 and converts them to one magic-2 batch. Keeps the compression,
 * keys, values and timestamps (−1 for magic 0). A truncated last message is dropped, as in Kafka. A magic-2 batch sent
 * with an old request version is validated without conversion.
 */
export function upConvert(
  messages: Uint8Array | null,
  rules: ProduceRules,
  maxUnpackedBytes: number = MAX_UNPACKED_BYTES,
): ProducedOutcome {
  if (messages === null || messages.length === 0) {
    return refused(ErrorCode.INVALID_RECORD, "A Produce request must have at least one message per partition");
  }
  if (messages.length > 16 && magic(messages) === MAGIC) {
    return validateProduced(messages, { ...rules, apiVersion: RECORD_BATCHES_SINCE }, maxUnpackedBytes);
  }
  if (messages.length > MOST_SHRINKAGE * rules.maxMessageBytes) {
    return refused(
      ErrorCode.MESSAGE_TOO_LARGE,
      `The message set for ${rules.partition} of ${messages.length} bytes exceeds the configured maximum batch size ` +
        `of ${rules.maxMessageBytes}`,
    );
  }
  const set = new MessageSetReader(maxUnpackedBytes);
  const fault = set.read(messages, null);
  if (fault !== null) return refusedBy(fault);
  if (set.records.count === 0) {
    return refused(ErrorCode.CORRUPT_MESSAGE, `No complete message in the append to ${rules.partition}`);
  }
  return validateProduced(wrapInBatch(set.records, { compression: set.compression }), rules, maxUnpackedBytes);
}

function corrupt(what: string): RecordsFault {
  return new RecordsFault(ErrorCode.CORRUPT_MESSAGE, `Message is corrupt: ${what}`);
}

/** The fault of a message with a valid CRC. Unlike CORRUPT_MESSAGE, clients do not retry it. */
function invalid(what: string): RecordsFault {
  return new RecordsFault(ErrorCode.INVALID_RECORD, `Malformed message: ${what}`);
}

interface Wrapper {
  magic: LegacyMagic;
  /** Timestamp of all inner messages if the wrapper uses log append time, otherwise null. */
  logAppendTime: Int64 | null;
}

/** Collects the records of a message set, those inside wrappers included. */
class MessageSetReader {
  readonly records = new RecordsWriter();
  /** Codec of the last wrapper. The resulting batch uses it. */
  compression: Compression = Compression.none;
  #magic = -1;
  #unpackedBytes = 0;

  /** @param maxUnpackedBytes limit on the total decompressed size of all wrappers */
  constructor(private readonly maxUnpackedBytes: number) {}

  read(set: Uint8Array, wrapper: Wrapper | null): RecordsFault | null {
    let at = 0;
    while (at < set.length) {
      const isCut = set.length - at < LOG_OVERHEAD_BYTES ||
        (sizeInBytes(set, at) > set.length - at && readInt32(set, at + 8) >= MIN_SIZE);
      if (isCut) return wrapper === null ? null : invalid("a compressed message set is truncated");
      const size = readInt32(set, at + 8);
      if (size < MIN_SIZE) return corrupt(`size ${size} is smaller than a message`);
      const end = at + LOG_OVERHEAD_BYTES + size;
      const fault = this.#readMessage(set, at, end, wrapper);
      if (fault !== null) return fault;
      at = end;
    }
    return null;
  }

  #readMessage(set: Uint8Array, at: number, end: number, wrapper: Wrapper | null): RecordsFault | null {
    const format = magic(set, at);
    if (format !== 0 && format !== 1) return corrupt(`magic ${format} in a message set`);
    if (this.#magic !== -1 && format !== this.#magic) {
      return new RecordsFault(ErrorCode.INVALID_RECORD, "Message set has mixed magic values");
    }
    this.#magic = format;
    if (crc32(set.subarray(at + 16, end)) !== readUint32(set, at + 12)) return corrupt("wrong CRC");
    const fieldsAt = at + PREFIX_BYTES[format];
    const key = readField(set, fieldsAt, end);
    const value = key === undefined ? undefined : readField(set, fieldsAt + 4 + (key?.length ?? 0), end);
    if (key === undefined || value === undefined) return invalid("a field exceeds its message");
    if (fieldsAt + 8 + (key?.length ?? 0) + (value?.length ?? 0) !== end) return invalid("bytes left in a message");

    const attributes = set[at + 17];
    const timestamp = format === 0 ? NO_TIMESTAMP : readExactInt64(set, at + 18);
    if ((attributes & COMPRESSION_MASK) === Compression.none) {
      this.records.add({ key, value }, wrapper?.logAppendTime ?? timestamp);
      return null;
    }
    if (wrapper !== null) return new RecordsFault(ErrorCode.INVALID_RECORD, "Compressed messages cannot be nested");
    if (value === null) return invalid("a compressed message without value");
    const isStamped = format === 1 && (attributes & LOG_APPEND_TIME_BIT) !== 0;
    return this.#readWrapped(value, attributes & COMPRESSION_MASK, {
      magic: format,
      logAppendTime: isStamped ? timestamp : null,
    });
  }

  #readWrapped(packed: Uint8Array, compression: number, wrapper: Wrapper): RecordsFault | null {
    if (compression === Compression.gzip || compression === Compression.snappy || compression === Compression.lz4) {
      this.compression = compression;
    } else {
      return new RecordsFault(
        ErrorCode.UNSUPPORTED_COMPRESSION_TYPE,
        `Compression type ${compression} in a message of magic ${wrapper.magic}`,
      );
    }
    const options = { lz4BrokenHeaderChecksum: wrapper.magic === 0 };
    const room = this.maxUnpackedBytes - this.#unpackedBytes;
    const unpacked = room > 0 ? decompress(compression, packed, room, options) : tooLarge(this.maxUnpackedBytes);
    if (unpacked instanceof RecordsFault) return unpacked;
    if (unpacked.length === 0) return invalid("a compressed message set is empty");
    this.#unpackedBytes += Math.max(unpacked.length, MIN_WRAPPER_BYTES);
    return this.read(unpacked, wrapper);
  }
}

/** Reads the bytes field at `at`. Returns null for length −1, and undefined if it does not fit before `end`. */
function readField(bytes: Uint8Array, at: number, end: number): Uint8Array | null | undefined {
  if (end - at < 4) return undefined;
  const length = readInt32(bytes, at);
  if (length === -1) return null;
  if (length < 0 || length > end - at - 4) return undefined;
  return bytes.subarray(at + 4, at + 4 + length);
}

/**
 * Converts whole magic-2 batches to a message set of magic `to`, for old consumers. Keeps offsets, keys, values,
 * compression and (in magic 1) timestamps. Drops headers, control batches and records before `fromOffset`, so the
 * result may be empty. Returns an UNSUPPORTED_COMPRESSION_TYPE fault for zstd (KIP-110). `maxUnpackedBytes` limits both
 * the decompressed size of each batch and the size of its converted message set.
 */
export function downConvert(
  batches: Uint8Array,
  to: LegacyMagic,
  fromOffset = 0,
  maxUnpackedBytes: number = MAX_UNPACKED_BYTES,
): Uint8Array | RecordsFault {
  const sets: Uint8Array[] = [];
  for (let at = 0; at < batches.length; at += sizeInBytes(batches, at)) {
    const room = batches.length - at;
    if (room < HEADER_BYTES || sizeInBytes(batches, at) < HEADER_BYTES || sizeInBytes(batches, at) > room) {
      return corrupt("a stored batch is truncated");
    }
    if (isControl(batches, at)) continue;
    const set = downConvertBatch(batches, at, to, fromOffset, maxUnpackedBytes);
    if (set instanceof RecordsFault) return set;
    sets.push(set);
  }
  return concatenate(sets);
}

function downConvertBatch(
  bytes: Uint8Array,
  start: number,
  to: LegacyMagic,
  fromOffset: number,
  maxUnpackedBytes: number,
): Uint8Array | RecordsFault {
  const compression = compressionOf(bytes, start);
  if (compression === Compression.zstd) {
    return new RecordsFault(
      ErrorCode.UNSUPPORTED_COMPRESSION_TYPE,
      "Down-conversion of zstandard-compressed batches is not supported",
    );
  }
  const cursor = openRecords(bytes, start, maxUnpackedBytes);
  if (cursor instanceof RecordsFault) return cursor;
  let setBytes = 0;
  while (cursor.next()) {
    if (cursor.offset < fromOffset) continue;
    setBytes += PREFIX_BYTES[to] + 8 + Math.max(0, cursor.keyLength) + Math.max(0, cursor.valueLength);
  }
  if (cursor.fault !== null) return cursor.fault;
  // Small records are about five times larger in this format.
  if (setBytes > maxUnpackedBytes) return tooLarge(maxUnpackedBytes);
  cursor.rewind();
  const timeBit = to === 1 && cursor.logAppendTime !== null ? LOG_APPEND_TIME_BIT : 0;
  const set = new Uint8Array(setBytes);
  let end = 0;
  let first = -1;
  let last = -1;
  let newest: Int64 = NO_TIMESTAMP;
  while (cursor.next()) {
    if (cursor.offset < fromOffset) continue;
    if (first < 0) first = cursor.offset;
    last = cursor.offset;
    if (cursor.timestamp > newest) newest = cursor.timestamp;
    const offset = compression !== Compression.none && to === 1 ? last - first : last;
    const { timestamp } = cursor;
    const prefix = { magic: to, offset, timestamp, attributes: timeBit };
    end = writeMessage(set, end, prefix, cursor.key(), cursor.value());
  }
  if (setBytes === 0 || compression === Compression.none) return set;
  const packed = compress(compression as Compression, set, { lz4BrokenHeaderChecksum: to === 0 });
  const wrapper = new Uint8Array(PREFIX_BYTES[to] + 8 + packed.length);
  const attributes = compression | timeBit;
  writeMessage(wrapper, 0, { magic: to, offset: last, timestamp: newest, attributes }, null, packed);
  return wrapper;
}

interface MessagePrefix {
  magic: LegacyMagic;
  offset: number;
  timestamp: Int64;
  attributes: number;
}

/** Writes a message and its CRC-32 at `at`. Returns the position after it. */
function writeMessage(
  into: Uint8Array,
  at: number,
  prefix: MessagePrefix,
  key: Uint8Array | null,
  value: Uint8Array | null,
): number {
  const keyAt = at + PREFIX_BYTES[prefix.magic];
  const end = writeField(into, writeField(into, keyAt, key), value);
  writeInt64(into, at, prefix.offset);
  writeInt32(into, at + 8, end - at - LOG_OVERHEAD_BYTES);
  into[at + 16] = prefix.magic;
  into[at + 17] = prefix.attributes;
  if (prefix.magic === 1) writeInt64(into, at + 18, prefix.timestamp);
  writeInt32(into, at + 12, crc32(into.subarray(at + 16, end)));
  return end;
}

function writeField(bytes: Uint8Array, at: number, field: Uint8Array | null): number {
  writeInt32(bytes, at, field === null ? -1 : field.length);
  if (field !== null) bytes.set(field, at + 4);
  return at + 4 + (field?.length ?? 0);
}
