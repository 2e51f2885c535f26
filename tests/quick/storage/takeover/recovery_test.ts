import assert from "node:assert/strict";
import { concatenate } from "../../../../lib/protocol/records/concatenate.ts";
import { wholeSegment } from "../../../../lib/storage/segment/record_check.ts";
import { scanToEnd } from "../../../../lib/storage/segment/torn_tail.ts";
import { extentOf } from "../../../../lib/storage/takeover/recovery.ts";
import { batchOf } from "../support.ts";

Deno.test("Log recovery truncates at unsynced damage, but never at synced damage that has data after it", async () => {
  // No batch has the segment's epoch, so only `syncedOffset` says what was synced.
  const [first, second, third] = [0, 1, 2].map((baseOffset) => batchOf(1, { baseOffset, leaderEpoch: 0 }));
  const corrupt = second.with(-1, second.at(-1)! ^ 1);
  const tails = {
    batch: concatenate([corrupt, third]),
    zeros: new Uint8Array(500),
    junk: new Uint8Array(500).fill(0x5a),
    nothing: second.subarray(0, -3),
  };
  for (const [behind, rest] of Object.entries(tails)) {
    for (const isSynced of [true, false]) {
      const bytes = concatenate([first, rest]);
      const read = (position: number, into: Uint8Array) => {
        const part = bytes.subarray(position, position + into.length);
        into.set(part);
        return Promise.resolve(part.length);
      };
      const range = {
        ...wholeSegment({ baseOffset: 0, endOffset: Infinity }, bytes.length),
        verify: "checksums",
      } as const;
      const evidence = { epoch: 1, syncedOffset: isSynced ? 2 : 1 };
      const { gapOffset, nextOffset, tail } = await scanToEnd({ read }, range, evidence, () => {});
      // What may have been acknowledged, or may be of use, is never destroyed.
      const cut = {
        position: first.length,
        offset: 1,
        bytes: rest.length,
        isWorthKeeping: isSynced || behind === "batch",
      };
      const expected = isSynced && behind === "batch" ? [1, 3, null] : [null, 1, cut];
      assert.deepEqual([gapOffset, nextOffset, tail], expected, `${behind}, synced: ${isSynced}`);
    }
  }
});

const manifest = { logStartOffset: 0, highWatermark: 1500 };

Deno.test("extentOf takes the log end offset from the batches, not from the manifest", () => {
  const data = { startOffset: 0, endOffset: 10 };
  const evidence = { data, lastBaseOffset: 0, manifest, checkpointHighWatermark: 700 };
  assert.deepEqual(extentOf(evidence), { logStartOffset: 0, logEndOffset: 10, because: "data" });
});

Deno.test("Without batches, extentOf continues at the highest recorded offset", () => {
  const none = { data: null, lastBaseOffset: 700, manifest: null, checkpointHighWatermark: null };
  assert.equal(extentOf(none).logEndOffset, 700);
  assert.equal(extentOf({ ...none, manifest }).logEndOffset, 1500);
  assert.equal(extentOf({ ...none, manifest, checkpointHighWatermark: 1501 }).logEndOffset, 1501);
  const trimmed = { ...none, manifest: { logStartOffset: 1502, highWatermark: 3 } };
  assert.deepEqual(extentOf(trimmed), { logStartOffset: 1502, logEndOffset: 1502, because: "no-data" });
});

Deno.test("extentOf takes the larger of the manifest's and the segments' start", () => {
  const evidence = { lastBaseOffset: 5, manifest: { ...manifest, logStartOffset: 7 }, checkpointHighWatermark: null };
  assert.equal(extentOf({ ...evidence, data: { startOffset: 5, endOffset: 10 } }).logStartOffset, 7);
  assert.equal(extentOf({ ...evidence, data: { startOffset: 9, endOffset: 10 } }).logStartOffset, 9);
});

Deno.test("extentOf empties a log whose start is past all batches", () => {
  const evidence = { lastBaseOffset: 0, manifest: { ...manifest, logStartOffset: 40 }, checkpointHighWatermark: null };
  assert.deepEqual(extentOf({ ...evidence, data: { startOffset: 0, endOffset: 10 } }), {
    logStartOffset: 40,
    logEndOffset: 40,
    because: "start-past-data",
  });
});
