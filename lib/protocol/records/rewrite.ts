/**
 * Rewrites batches with fewer records (compaction), another codec (`compression.type`) or corrected offset deltas.
 *
 * Invariant: a rewritten batch keeps its base offset, last offset delta, leader epoch, and producer id, epoch and
 * sequence. Retained records keep their offset, timestamp and content. Record count, max timestamp, length and CRC are
 * updated. Offsets therefore never change, and producer state can be rebuilt from a compacted log.
 */
import { addInt64, type Int64 } from "../../base/int64.ts";
import {
  baseTimestamp,
  clearDeleteHorizon,
  Compression,
  compressionOf,
  hasDeleteHorizon,
  HEADER_BYTES,
  LOG_OVERHEAD_BYTES,
  NO_TIMESTAMP,
  recordsCount,
  sealCrc,
  setDeleteHorizon,
  sizeInBytes,
  timestampTypeOf,
  writeInt32,
  writeInt64,
} from "./batch.ts";
import { compress, decompress, isKnownCompression, MAX_UNPACKED_BYTES } from "./compression.ts";
import { RecordsFault, tooLarge } from "./fault.ts";
import { openRecords, type RecordCursor } from "./record.ts";
import { bytesFrom } from "./scratch_buffer.ts";
import { varintSize, varlongSize, writeVarint, writeVarlong } from "./varint.ts";

/** Returns the time (ms) from which compaction may drop the batch's tombstones (KIP-534), or null if not set. */
export function deleteHorizonOf(bytes: Uint8Array, start = 0): number | null {
  return hasDeleteHorizon(bytes, start) ? Number(baseTimestamp(bytes, start)) : null;
}

/** Target codec of {@link recompressBatch}. Without `level`, the codec's default applies. */
export interface Recompression {
  readonly codec: Compression;
  readonly level?: number;
}

/** Recompresses the batch at `start`. Returns a copy even if the codec is unchanged. */
export function recompressBatch(
  bytes: Uint8Array,
  start: number,
  { codec, level }: Recompression,
  maxUnpackedBytes: number = MAX_UNPACKED_BYTES,
): Uint8Array | RecordsFault {
  const end = start + sizeInBytes(bytes, start);
  const unpacked = decompress(
    compressionOf(bytes, start),
    bytes.subarray(start + HEADER_BYTES, end),
    maxUnpackedBytes,
  );
  if (unpacked instanceof RecordsFault) return unpacked;
  // The limit also bounds the work of compressing, and `decompress` does not apply it to uncompressed records.
  if (unpacked.length > maxUnpackedBytes) return tooLarge(maxUnpackedBytes);
  const batch = withPayload(bytes, start, compress(codec, unpacked, { level }), codec);
  sealCrc(batch);
  return batch;
}

/** Returns a copy of a producer's well-formed batch in which the offset deltas are 0, 1, 2, …, compressed again. */
export function renumberBatch(batch: Uint8Array, maxUnpackedBytes: number): Uint8Array | RecordsFault {
  const cursor = openRecords(batch, 0, maxUnpackedBytes);
  if (cursor instanceof RecordsFault) return cursor;
  // A record gains at most four bytes of offset delta and one of length.
  const records = new Uint8Array(cursor.bytes.length + 5 * recordsCount(batch));
  let length = 0;
  for (let index = 0; cursor.next(); index++) {
    length = writeWithDeltas(cursor, cursor.timestampDelta, index, records, length);
  }
  const codec = compressionOf(batch) as Compression;
  if (codec !== Compression.none && length > maxUnpackedBytes) return tooLarge(maxUnpackedBytes);
  const renumbered = withPayload(batch, 0, compress(codec, records.subarray(0, length)), codec);
  sealCrc(renumbered);
  return renumbered;
}

/** Options of {@link filterBatch}. */
export interface FilterOptions {
  /** Sets the batch's delete horizon (ms); left as it is when absent. */
  deleteHorizonMs?: number;
  /** A cursor already open on the batch, before its first record. Its scratch memory may back the result. */
  records?: RecordCursor;
}

/**
 * Returns the batch at `start` with only the records for which `keep` is true. The offset range is preserved even if no
 * record remains. `keep` must not move the cursor. Returns a fault if the result could not be read again.
 */
export function filterBatch(
  bytes: Uint8Array,
  start: number,
  keep: (record: RecordCursor) => boolean,
  options: FilterOptions = {},
): Uint8Array | RecordsFault {
  const cursor = options.records ?? openRecords(bytes, start);
  if (cursor instanceof RecordsFault) return cursor;
  const { scratch, baseTimestamp } = cursor;
  const { deleteHorizonMs = baseTimestamp } = options;
  const isMoved = deleteHorizonMs !== baseTimestamp;
  const kept = bytesFrom(scratch, cursor.bytes.length * (isMoved ? MOST_GROWTH : 1));
  let length = 0;
  // Pending run of adjacent unchanged records, copied in one step.
  let from = 0;
  let to = 0;
  let newest: Int64 = NO_TIMESTAMP;
  let count = 0;
  while (cursor.next()) {
    if (!keep(cursor)) continue;
    if (cursor.timestamp > newest) newest = cursor.timestamp;
    count++;
    if (isMoved) {
      length = writeWithDeltas(cursor, addInt64(cursor.createTime, -deleteHorizonMs), cursor.offsetDelta, kept, length);
      continue;
    }
    if (cursor.start !== to) {
      kept.set(cursor.bytes.subarray(from, to), length);
      length += to - from;
      from = cursor.start;
    }
    to = cursor.end;
  }
  if (cursor.fault !== null) return cursor.fault;
  kept.set(cursor.bytes.subarray(from, to), length);
  const payload = kept.subarray(0, length + to - from);
  if (payload.length > MAX_UNPACKED_BYTES) return tooLarge(MAX_UNPACKED_BYTES);
  const found = compressionOf(bytes, start);
  const compression = isKnownCompression(found) && payload.length > 0 ? found : Compression.none;
  const packed = compress(compression, payload, { scratch });
  const batch = withPayload(bytes, start, packed, compression, bytesFrom(scratch, HEADER_BYTES + packed.length));
  writeInt32(batch, 57, count);
  if (timestampTypeOf(batch) === "createTime") writeInt64(batch, 35, newest);
  if (options.deleteHorizonMs !== undefined) setDeleteHorizon(batch, 0, options.deleteHorizonMs);
  sealCrc(batch);
  return batch;
}

/**
 * Returns the batch at `start` with all records removed, without reading them. Keeps the offset range, the producer
 * sequence, and the max timestamp, from which retention computes its age.
 */
export function emptyBatch(bytes: Uint8Array, start = 0): Uint8Array {
  const batch = withPayload(bytes, start, new Uint8Array(0), Compression.none);
  writeInt64(batch, 27, NO_TIMESTAMP);
  writeInt32(batch, 57, 0);
  clearDeleteHorizon(batch);
  return batch;
}

/** Largest factor by which a new timestamp delta grows a record: it has at least 7 bytes and gains at most 13. */
const MOST_GROWTH = 3;

/** Writes the cursor's record at `at` with new deltas. Returns the position after it. */
function writeWithDeltas(
  cursor: RecordCursor,
  timestampDelta: Int64,
  offsetDelta: number,
  into: Uint8Array,
  at: number,
): number {
  const rest = cursor.bytes.subarray(cursor.afterOffset, cursor.end);
  at = writeVarint(into, at, 1 + varlongSize(timestampDelta) + varintSize(offsetDelta) + rest.length);
  into[at++] = 0; // the attributes of a record are unused
  at = writeVarlong(into, at, timestampDelta);
  at = writeVarint(into, at, offsetDelta);
  into.set(rest, at);
  return at + rest.length;
}

/** Copies the header and a new payload into `batch`, which must fit them exactly. The caller must update the CRC. */
function withPayload(
  bytes: Uint8Array,
  start: number,
  payload: Uint8Array,
  compression: Compression,
  batch = new Uint8Array(HEADER_BYTES + payload.length),
): Uint8Array {
  batch.set(bytes.subarray(start, start + HEADER_BYTES));
  batch.set(payload, HEADER_BYTES);
  writeInt32(batch, 8, batch.length - LOG_OVERHEAD_BYTES);
  batch[22] = (batch[22] & ~0x07) | compression;
  return batch;
}
