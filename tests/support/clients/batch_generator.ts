/** Generates random record batches that are valid, or wrong in exactly one place. */
import { addInt64, type Int64 } from "../../../lib/base/int64.ts";
import {
  type Compression,
  HEADER_BYTES,
  LOG_OVERHEAD_BYTES,
  sealCrc,
  writeInt32,
} from "../../../lib/protocol/records/batch.ts";
import { compress } from "../../../lib/protocol/records/compression.ts";
import { concatenate } from "../../../lib/protocol/records/concatenate.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { writeVarint } from "../../../lib/protocol/records/varint.ts";
import type { SeededRandom } from "../simulation/seeded_random.ts";

/** A record's fields, as written: lengths and counts need not match the content. */
interface RawRecord {
  extraLength: number;
  timestampDelta: number;
  offsetDelta: number;
  key: number[];
  value: number[];
  headers: number[];
}

interface RawBatch {
  count: number;
  lastOffsetDelta: number;
  maxTimestamp: Int64;
  pack(records: Uint8Array): Uint8Array;
}

function varint(value: number): number[] {
  const bytes = new Uint8Array(5);
  return [...bytes.subarray(0, writeVarint(bytes, 0, value))];
}

const recordChanges: Record<string, (record: RawRecord) => unknown> = {
  "header count -1": (record) => record.headers = varint(-1),
  "header count too high": (record) => record.headers = [...varint(2), 0, 0],
  "header count too low": (record) => record.headers = [0, 0, 0],
  "null header key": (record) => record.headers = [...varint(1), ...varint(-1), 0],
  "header value past the end": (record) => record.headers = [...varint(1), 0, ...varint(100_000)],
  "key past the end": (record) => record.key = varint(100_000),
  "value past the end": (record) => record.value = varint(100_000),
  "endless varint": (record) => record.key = Array(6).fill(0xff),
  "record past the end": (record) => record.extraLength = 100_000,
  "record too long": (record) => record.extraLength = 1,
  "record too short": (record) => record.extraLength = -1,
  "negative record length": (record) => record.extraLength = -100_000,
};

const batchChanges: Record<string, (batch: RawBatch, record: RawRecord) => unknown> = {
  "none": () => {},
  "max timestamp -1": (batch) => batch.maxTimestamp = -1,
  "max timestamp too low": (batch) => batch.maxTimestamp = 0,
  "max timestamp too high": (batch) => batch.maxTimestamp = addInt64(batch.maxTimestamp, 86_400_000),
  "future record under a present header": (_, record) => record.timestampDelta += 7_200_000,
  "offset delta repeats": (_, record) => record.offsetDelta = Math.abs(record.offsetDelta - 1),
  "offset delta out of range": (_, record) => record.offsetDelta = 1000,
  "count too high": (batch) => batch.lastOffsetDelta = batch.count++,
  "count too low": (batch) => batch.count = batch.lastOffsetDelta--,
  "count 0": (batch) => batch.count = 0,
  "last offset delta too high": (batch) => batch.lastOffsetDelta++,
  "codec bit on plain bytes": (batch) => batch.pack = (records) => records,
  "trailing bytes": (batch) => {
    const { pack } = batch;
    batch.pack = (records) => pack(Uint8Array.of(...records, 0, 0));
  },
  "truncated payload": (batch) => {
    const { pack } = batch;
    batch.pack = (records) => pack(records).subarray(0, -10);
  },
};

/** Flaws that make one record malformed. */
export const recordFlaws = Object.keys(recordChanges);
/** All flaws, and "none". */
export const batchFlaws = [...Object.keys(batchChanges), ...recordFlaws, "wrong CRC"];

/**
 * Returns a batch of 2 to 6 records, dated within a second after `timestamp`, and the record that a flaw applies to.
 */
export function generateBatch(
  random: SeededRandom,
  { flaw, compression, timestamp }: { flaw: string; compression: Compression; timestamp: Int64 },
): { batch: Uint8Array; flawedIndex: number } {
  const field = (
    length = random.pick([-1, 0, 3, 200]),
  ) => [...varint(length), ...Array.from({ length }, () => random.between(97, 100))];
  const records = Array.from({ length: random.between(2, 6) }, (_, offsetDelta): RawRecord => ({
    extraLength: 0,
    timestampDelta: random.below(1000),
    offsetDelta,
    key: field(),
    value: field(),
    headers: random.chance(0.5) ? [0] : [...varint(2), ...field(1), ...field(), ...field(0), ...field()],
  }));
  const raw: RawBatch = {
    count: records.length,
    lastOffsetDelta: records.length - 1,
    maxTimestamp: addInt64(timestamp, Math.max(...records.map(({ timestampDelta }) => timestampDelta))),
    pack: (bytes) => compress(compression, bytes),
  };
  const flawedIndex = random.below(records.length);
  recordChanges[flaw]?.(records[flawedIndex]);
  batchChanges[flaw]?.(raw, records[flawedIndex]);
  const payload = raw.pack(Uint8Array.from(records.flatMap((record) => {
    const body = [
      0,
      ...varint(record.timestampDelta),
      ...varint(record.offsetDelta),
      ...record.key,
      ...record.value,
      ...record.headers,
    ];
    return [...varint(body.length + record.extraLength), ...body];
  })));
  const header = buildBatch({ ...raw, records: [{ timestamp }], compression }).subarray(0, HEADER_BYTES);
  const batch = concatenate([header, payload]);
  writeInt32(batch, 8, batch.length - LOG_OVERHEAD_BYTES);
  writeInt32(batch, 57, raw.count);
  sealCrc(batch);
  if (flaw === "wrong CRC") batch[random.between(23, batch.length - 1)] ^= 1;
  return { batch, flawedIndex };
}
