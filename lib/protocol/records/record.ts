/**
 * The records inside one batch (magic 2): reading them lazily, and building whole batches for kaas's own logs, for
 * compaction and for tests. Fetch treats batches as opaque bytes and does not use this.
 *
 *     length varint, attributes int8, timestamp delta varlong, offset delta varint,
 *     key length varint (−1 null), key, value length varint (−1 null), value,
 *     headers count varint, { key length varint, key, value length varint (−1 null), value } …
 *
 * Malformed records result in a {@link RecordsFault}, never in an exception.
 */
import { ErrorCode } from "../../base/errors.ts";
import { addInt64, type Int64 } from "../../base/int64.ts";
import {
  attributesOf,
  baseOffset,
  baseTimestamp,
  Compression,
  compressionOf,
  HEADER_BYTES,
  maxTimestamp,
  NO_PRODUCER_EPOCH,
  NO_PRODUCER_ID,
  NO_SEQUENCE,
  NO_TIMESTAMP,
  recordsCount,
  sealCrc,
  sizeInBytes,
  type TimestampType,
  timestampTypeOf,
  writeInt16,
  writeInt32,
  writeInt64,
} from "./batch.ts";
import { ByteSink } from "./byte_sink.ts";
import { compress, decompress, MAX_UNPACKED_BYTES } from "./compression.ts";
import { RecordsFault } from "./fault.ts";
import type { ScratchBuffer } from "./scratch_buffer.ts";
import { VarintReader, varintSize, varlongSize, writeVarint, writeVarlong } from "./varint.ts";

/** A header of a record; its value may be null. */
export interface RecordHeader {
  key: string;
  value: Uint8Array | null;
}

/** One record. Its byte fields are views into the batch or its decompressed payload. */
export interface BatchRecord {
  /** Absolute offset. */
  offset: number;
  /** Milliseconds since 1970, or −1. The log append time if the batch uses it. */
  timestamp: Int64;
  key: Uint8Array | null;
  value: Uint8Array | null;
  headers: RecordHeader[];
}

const NO_BYTES = new Uint8Array(0);
const utf8 = new TextDecoder("utf-8", { ignoreBOM: true });
const utf8Bytes = new TextEncoder();

/**
 * Iterates over a batch's records without allocating, and can be reused for further batches. {@link next} advances the
 * fields to the next record. When it returns false, check {@link fault}.
 */
export class RecordCursor {
  /** Decompressed records of the open batch. */
  bytes: Uint8Array = NO_BYTES;
  /** Base offset of the batch. */
  baseOffset = 0;
  /** Base timestamp of the batch, in ms. */
  baseTimestamp: Int64 = 0;
  /** Timestamp of all records if the batch uses log append time, otherwise null. */
  logAppendTime: Int64 | null = null;
  /** Offset relative to the batch's base offset. */
  offsetDelta = 0;
  /** Milliseconds relative to the batch's base timestamp. */
  timestampDelta: Int64 = 0;
  /** Length of the key, −1 for null; it starts at {@link keyStart} of {@link bytes}. */
  keyLength = -1;
  keyStart = 0;
  /** Length of the value, −1 for null; it starts at {@link valueStart} of {@link bytes}. */
  valueLength = -1;
  valueStart = 0;
  /** See {@link findHeader}. */
  headerValueStart = 0;
  /** The whole record is `bytes[start, end)`, its length field included. */
  start = 0;
  end = 0;
  /** Position after the offset delta. */
  afterOffset = 0;
  /** Why iteration ended early, or null. */
  fault: RecordsFault | null = null;
  /** Whether the batch is compressed in a form that the usual consumers can read. */
  isPortable = true;

  readonly #onUnportable = () => void (this.isPortable = false);
  #reader = new VarintReader(this.bytes);
  #count = 0;
  #left = 0;
  #headersStart = 0;

  /** @param scratch memory to decompress into, cleared for each batch */
  constructor(readonly scratch?: ScratchBuffer) {}

  /**
   * Positions the cursor before the first record of the batch at `start`, decompressing at most `maxBytes`. The header
   * and length must have been checked. Returns null on success; after a fault the cursor is empty.
   */
  open(bytes: Uint8Array, start: number, maxBytes: number): RecordsFault | null {
    const { scratch } = this;
    scratch?.clear();
    // Release the previous batch before allocating more memory.
    this.close();
    const packed = bytes.subarray(start + HEADER_BYTES, start + sizeInBytes(bytes, start));
    this.isPortable = true;
    const unpacked = decompress(compressionOf(bytes, start), packed, maxBytes, {
      scratch,
      onUnportable: this.#onUnportable,
    });
    if (unpacked instanceof RecordsFault) return unpacked;
    this.bytes = unpacked;
    this.baseOffset = baseOffset(bytes, start);
    this.baseTimestamp = baseTimestamp(bytes, start);
    this.logAppendTime = timestampTypeOf(bytes, start) === "logAppendTime" ? maxTimestamp(bytes, start) : null;
    this.#count = Math.max(0, recordsCount(bytes, start));
    this.rewind();
    return null;
  }

  /** Releases the batch and leaves the cursor empty. */
  close(): void {
    this.bytes = NO_BYTES;
    this.#count = 0;
    this.rewind();
  }

  /** Moves back to before the first record. */
  rewind(): void {
    this.#reader = new VarintReader(this.bytes);
    this.#left = this.#count;
    this.fault = null;
  }

  /** Absolute offset of the record. */
  get offset(): number {
    return this.baseOffset + this.offsetDelta;
  }

  /** Timestamp (ms) of the record as readers see it. */
  get timestamp(): Int64 {
    return this.logAppendTime ?? this.createTime;
  }

  /** Timestamp (ms) that the producer gave the record. */
  get createTime(): Int64 {
    return addInt64(this.baseTimestamp, this.timestampDelta);
  }

  /** Moves to the next record; false at the end or at a fault. */
  next(): boolean {
    const reader = this.#reader;
    if (this.fault !== null) return false;
    if (this.#left === 0) {
      if (reader.at !== reader.end) this.#fail("bytes are left over after the last record");
      return false;
    }
    this.#left--;
    this.start = reader.at;
    const length = reader.varint();
    if (reader.bad || length < 0 || length > reader.end - reader.at) return this.#fail("a record exceeds its batch");
    this.end = reader.at + length;
    reader.byte();
    this.timestampDelta = reader.varlong();
    this.offsetDelta = reader.varint();
    this.afterOffset = reader.at;
    this.keyLength = reader.varint();
    this.keyStart = reader.at;
    reader.skip(this.keyLength);
    this.valueLength = reader.varint();
    this.valueStart = reader.at;
    reader.skip(this.valueLength);
    this.#headersStart = reader.at;
    if (reader.bad || reader.at >= this.end) return this.#fail("a field exceeds its record");
    if (this.keyLength < -1 || this.valueLength < -1) return this.#fail("a field has a negative length");
    return this.#skipHeaders() || this.#fail("a record has malformed headers");
  }

  /** Returns whether the headers are well-formed and end where the record does. */
  #skipHeaders(): boolean {
    const reader = this.#reader;
    let left = reader.varint();
    for (; left > 0 && reader.at < this.end; left--) {
      const keyLength = reader.varint();
      reader.skip(keyLength);
      const valueLength = reader.varint();
      reader.skip(valueLength);
      if (keyLength < 0 || valueLength < -1) return false;
    }
    return left === 0 && !reader.bad && reader.at === this.end;
  }

  /** Returns the record's key. */
  key(): Uint8Array | null {
    return this.keyLength < 0 ? null : this.bytes.subarray(this.keyStart, this.keyStart + this.keyLength);
  }

  /** Returns the record's value. */
  value(): Uint8Array | null {
    return this.valueLength < 0 ? null : this.bytes.subarray(this.valueStart, this.valueStart + this.valueLength);
  }

  /** Returns the length of the value of the last header with this key, or −1. It starts at {@link headerValueStart}. */
  findHeader(key: Uint8Array): number {
    const reader = this.#reader;
    let found = -1;
    // The headers end where the next record begins.
    reader.at = this.#headersStart;
    for (let left = reader.varint(); left > 0; left--) {
      const keyLength = reader.varint();
      let isWanted = keyLength === key.length;
      for (let at = 0; isWanted && at < keyLength; at++) isWanted = this.bytes[reader.at + at] === key[at];
      reader.skip(keyLength);
      const valueLength = reader.varint();
      if (isWanted) {
        found = valueLength;
        this.headerValueStart = reader.at;
      }
      reader.skip(valueLength);
    }
    return found;
  }

  /** Decodes the current record's first `limit` headers. */
  headers(limit = Infinity): RecordHeader[] {
    if (this.bytes[this.#headersStart] === 0) return [];
    const reader = new VarintReader(this.bytes, this.#headersStart, this.end);
    const count = Math.min(reader.varint(), limit);
    const headers: RecordHeader[] = [];
    for (let index = 0; index < count; index++) {
      const keyLength = reader.varint();
      const keyStart = reader.at;
      reader.skip(keyLength);
      const valueLength = reader.varint();
      const valueStart = reader.at;
      reader.skip(valueLength);
      headers.push({
        key: utf8.decode(this.bytes.subarray(keyStart, keyStart + keyLength)),
        value: valueLength < 0 ? null : this.bytes.subarray(valueStart, valueStart + valueLength),
      });
    }
    return headers;
  }

  #fail(what: string): false {
    this.fault = corrupt(what);
    return false;
  }
}

function corrupt(what: string): RecordsFault {
  return new RecordsFault(ErrorCode.INVALID_RECORD, `Malformed record batch: ${what}`);
}

/** Returns a new cursor for the batch at `start`. See {@link RecordCursor.open}. */
export function openRecords(
  bytes: Uint8Array,
  start = 0,
  maxBytes: number = MAX_UNPACKED_BYTES,
): RecordCursor | RecordsFault {
  const cursor = new RecordCursor();
  return cursor.open(bytes, start, maxBytes) ?? cursor;
}

/** Calls `visit` with a cursor at each record of the batch at `start`. Returns a fault, or null. */
export function visitRecords(
  bytes: Uint8Array,
  start: number,
  visit: (record: RecordCursor) => void,
): RecordsFault | null {
  const cursor = openRecords(bytes, start);
  if (cursor instanceof RecordsFault) return cursor;
  while (cursor.next()) visit(cursor);
  return cursor.fault;
}

/**
 * Calls `visit` for each record of the first batch in `batch`, in order, until it returns false. Returns a fault, or
 * null.
 */
export function forEachRecord(
  batch: Uint8Array,
  visit: (record: BatchRecord) => boolean | void,
  maxBytes: number = MAX_UNPACKED_BYTES,
): RecordsFault | null {
  const cursor = openRecords(batch, 0, maxBytes);
  if (cursor instanceof RecordsFault) return cursor;
  while (cursor.next()) {
    const headers = cursor.headers();
    const { offset, timestamp } = cursor;
    if (visit({ offset, timestamp, key: cursor.key(), value: cursor.value(), headers }) === false) return null;
  }
  return cursor.fault;
}

/** Returns all records of one batch. For tests, admin tools and small internal logs. */
export function recordsOf(batch: Uint8Array, maxBytes: number = MAX_UNPACKED_BYTES): BatchRecord[] | RecordsFault {
  const all: BatchRecord[] = [];
  return forEachRecord(batch, (record) => void all.push(record), maxBytes) ?? all;
}

/** A record to be written. */
export interface RecordInput {
  /** Milliseconds since 1970; {@link BatchInput.timestamp} when absent. */
  timestamp?: Int64;
  key?: Uint8Array | string | null;
  value?: Uint8Array | string | null;
  headers?: readonly { key: string; value: Uint8Array | string | null }[];
  /** Offset relative to the base offset. Defaults to the record's index. Must increase. */
  offsetDelta?: number;
}

/** A batch to be written. Fields default to the values of a non-idempotent producer. */
export interface BatchInput {
  records: readonly RecordInput[];
  baseOffset?: number;
  leaderEpoch?: number;
  compression?: Compression;
  /** Default timestamp (ms) of the records. */
  timestamp?: Int64;
  timestampType?: TimestampType;
  /** The header's max timestamp; the largest of the records' when absent. */
  maxTimestamp?: Int64;
  /** The header's base timestamp; the first record's when absent. */
  baseTimestamp?: Int64;
  /** The header's last offset delta; the last record's when absent. */
  lastOffsetDelta?: number;
  producerId?: number;
  producerEpoch?: number;
  baseSequence?: number;
  isTransactional?: boolean;
  isControl?: boolean;
  hasDeleteHorizon?: boolean;
}

/** Builds a complete magic-2 batch, including its CRC. */
export function buildBatch(input: BatchInput): Uint8Array {
  const { records, timestamp = NO_TIMESTAMP } = input;
  const writer = new RecordsWriter(input.baseTimestamp);
  for (const record of records) writer.add(record, record.timestamp ?? timestamp);
  return wrapInBatch(writer, input);
}

/** Wraps encoded records in a batch. `input` supplies the remaining header fields. */
export function wrapInBatch(records: RecordsWriter, input: Omit<BatchInput, "records"> = {}): Uint8Array {
  const compression = input.compression ?? Compression.none;
  const payload = compress(compression, records.written());
  const batch = new Uint8Array(HEADER_BYTES + payload.length);
  writeInt64(batch, 0, input.baseOffset ?? 0);
  writeInt32(batch, 8, batch.length - 12);
  writeInt32(batch, 12, input.leaderEpoch ?? -1);
  batch[16] = 2;
  const { timestampType = "createTime", isTransactional = false, isControl = false, hasDeleteHorizon = false } = input;
  writeInt16(batch, 21, attributesOf({ compression, timestampType, isTransactional, isControl, hasDeleteHorizon }));
  writeInt32(batch, 23, input.lastOffsetDelta ?? records.lastOffsetDelta);
  writeInt64(batch, 27, records.baseTimestamp ?? NO_TIMESTAMP);
  writeInt64(batch, 35, input.maxTimestamp ?? records.maxTimestamp);
  writeInt64(batch, 43, input.producerId ?? NO_PRODUCER_ID);
  writeInt16(batch, 51, input.producerEpoch ?? NO_PRODUCER_EPOCH);
  writeInt32(batch, 53, input.baseSequence ?? NO_SEQUENCE);
  writeInt32(batch, 57, records.count);
  batch.set(payload, HEADER_BYTES);
  sealCrc(batch);
  return batch;
}

function toBytes(text: Uint8Array | string | null | undefined): Uint8Array | null {
  return typeof text === "string" ? utf8Bytes.encode(text) : text ?? null;
}

const NO_HEADERS: readonly ReturnType<typeof headerBytes>[] = [];

function headerBytes({ key, value }: { key: string; value: Uint8Array | string | null }) {
  return { key: toBytes(key), value: toBytes(value) };
}

/** Encodes records in sequence, as the uncompressed payload of a batch. */
export class RecordsWriter {
  count = 0;
  /** Offset delta of the last record. */
  lastOffsetDelta = 0;
  /** Largest record timestamp, in ms. */
  maxTimestamp: Int64 = NO_TIMESTAMP;

  /**
   * @param baseTimestamp ms; the first record's when absent
   * @param sink memory to reuse, which is cleared
   */
  constructor(public baseTimestamp: Int64 | null = null, readonly sink: ByteSink = new ByteSink()) {
    sink.clear();
  }

  /** Adds a record with `timestamp` (ms). `record.timestamp` is ignored. */
  add(record: RecordInput, timestamp: Int64): void {
    const timestampDelta = addInt64(timestamp, -(this.baseTimestamp ??= timestamp));
    const offsetDelta = record.offsetDelta ?? this.count;
    const key = toBytes(record.key);
    const value = toBytes(record.value);
    const headers = record.headers?.map(headerBytes) ?? NO_HEADERS;
    let body = 1 + varlongSize(timestampDelta) + varintSize(offsetDelta) + fieldSize(key) + fieldSize(value) +
      varintSize(headers.length);
    for (const header of headers) body += fieldSize(header.key) + fieldSize(header.value);
    const bytes = this.sink.withRoom(varintSize(body) + body);
    let at = writeVarint(bytes, this.sink.length, body);
    bytes[at++] = 0; // the attributes of a record are unused
    at = writeVarlong(bytes, at, timestampDelta);
    at = writeVarint(bytes, at, offsetDelta);
    at = writeField(bytes, at, key);
    at = writeField(bytes, at, value);
    at = writeVarint(bytes, at, headers.length);
    for (const header of headers) {
      at = writeField(bytes, at, header.key);
      at = writeField(bytes, at, header.value);
    }
    this.sink.length = at;
    this.count++;
    this.lastOffsetDelta = offsetDelta;
    if (timestamp > this.maxTimestamp) this.maxTimestamp = timestamp;
  }

  /** The size of the encoded records. */
  get length(): number {
    return this.sink.length;
  }

  /** Returns the encoded records. Valid until the next {@link add}. */
  written(): Uint8Array {
    return this.sink.written();
  }
}

function fieldSize(field: Uint8Array | null): number {
  return field === null ? 1 : varintSize(field.length) + field.length;
}

function writeField(bytes: Uint8Array, at: number, field: Uint8Array | null): number {
  if (field === null) return writeVarint(bytes, at, -1);
  at = writeVarint(bytes, at, field.length);
  bytes.set(field, at);
  return at + field.length;
}
