import assert from "node:assert/strict";
import { applyTimestampType, Compression, setBaseOffset } from "../../../../lib/protocol/records/batch.ts";
import { RecordsFault } from "../../../../lib/protocol/records/fault.ts";
import { buildBatch } from "../../../../lib/protocol/records/record.ts";
import { findByTime } from "../../../../lib/protocol/records/time_lookup.ts";

const kinds = ["none", "gzip", "snappy", "lz4", "zstd"] as const;
const batchOf = (timestamps: number[], compression: Compression = Compression.none, baseOffset = 0) =>
  buildBatch({ records: timestamps.map((timestamp) => ({ timestamp, value: "v" })), compression, baseOffset });
const firstSince = (batch: Uint8Array, timestampMs: number, fromOffset = 0) =>
  findByTime(batch, { timestampMs, fromOffset });
const newest = (batch: Uint8Array, fromOffset = 0) => findByTime(batch, { timestampMs: null, fromOffset });

for (const name of kinds) {
  Deno.test(`findByTime returns a batch's first record at or after a timestamp (${name})`, () => {
    const batch = batchOf([100, 200, 300, 400], Compression[name]);
    assert.deepEqual(firstSince(batch, 250), { offset: 2, timestamp: 300 });
    assert.deepEqual(firstSince(batch, 300), { offset: 2, timestamp: 300 });
    assert.deepEqual(firstSince(batch, 0), { offset: 0, timestamp: 100 });
    assert.equal(firstSince(batch, 401), null);
  });
}

Deno.test("findByTime returns the lowest matching offset from fromOffset on, not the closest timestamp", () => {
  const batch = batchOf([300, 100, 250], Compression.none, 50);
  assert.deepEqual(firstSince(batch, 200), { offset: 50, timestamp: 300 });
  assert.deepEqual(firstSince(batch, 200, 51), { offset: 52, timestamp: 250 });
  assert.equal(firstSince(batch, 200, 53), null);
});

Deno.test("findByTime without a timestamp returns the first record that has the maximum timestamp", () => {
  assert.deepEqual(newest(batchOf([100, 400, 300, 400])), { offset: 1, timestamp: 400 });
  assert.deepEqual(newest(batchOf([100, 400, 300, 400]), 2), { offset: 3, timestamp: 400 });
  assert.equal(newest(batchOf([100]), 1), null);
});

Deno.test("findByTime returns the first record of a LogAppendTime batch, with the batch's timestamp", () => {
  const batch = batchOf([100, 400, 300]);
  applyTimestampType(batch, 0, "logAppendTime", 1000);
  setBaseOffset(batch, 0, 7);
  assert.deepEqual(firstSince(batch, 999), { offset: 7, timestamp: 1000 });
  assert.equal(firstSince(batch, 1001), null);
  assert.deepEqual(newest(batch), { offset: 7, timestamp: 1000 });
});

Deno.test("findByTime returns null for a batch without records", () => {
  const batch = buildBatch({ records: [], lastOffsetDelta: 5 });
  assert.equal(firstSince(batch, 0), null);
  assert.equal(newest(batch), null);
});

Deno.test("findByTime returns a RecordsFault for corrupt records", () => {
  const batch = batchOf([100], Compression.gzip);
  batch.fill(0, 61);
  assert.ok(firstSince(batch, 0) instanceof RecordsFault);
  assert.ok(newest(batch) instanceof RecordsFault);
});
