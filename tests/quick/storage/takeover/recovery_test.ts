import assert from "node:assert/strict";
import {
  type Damage,
  describeDamage,
  extentOf,
  type Repair,
  repairOf,
} from "../../../../lib/storage/takeover/recovery.ts";

Deno.test("Log recovery truncates at unsynced damage, but never at synced damage that has data after it", () => {
  const answers: Record<Repair, number> = { cut: 0, "cut-aside": 0, leave: 0 };
  for (const durable of [true, false]) {
    for (const behind of ["batch", "nested", "zeros", "junk", "nothing"] as const) {
      for (const isSealed of [true, false]) {
        const damage: Damage = { durable, behind, isSealed };
        const repair = repairOf(damage);
        answers[repair]++;
        const dataBehind = behind === "batch" || isSealed;
        // Data that may have been acknowledged is never cut off; nothing that could be of use is destroyed.
        if (durable && dataBehind) assert.equal(repair, "leave", JSON.stringify(damage));
        if (repair === "cut") assert.ok(!durable && !dataBehind && behind !== "nested", JSON.stringify(damage));
        // What was never synced leaves no hole in front of acknowledged records.
        if (!durable) assert.notEqual(repair, "leave", JSON.stringify(damage));
      }
    }
  }
  assert.deepEqual(answers, { cut: 3, "cut-aside": 11, leave: 6 });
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

Deno.test("describeDamage reports the position, the size and the repair", () => {
  const damage = {
    durable: true,
    behind: "batch",
    isSealed: false,
    segment: "s",
    position: 7,
    bytes: 9,
    offset: 3,
  } as const;
  assert.equal(
    describeDamage({ ...damage, repair: "leave" }),
    "left 9 corrupt bytes in s.log at byte 7 (offset 3): valid records follow",
  );
  assert.match(describeDamage({ ...damage, repair: "cut" }), /^dropped 9 bytes of an unfinished write from s\.log/);
  assert.match(describeDamage({ ...damage, repair: "cut-aside" }), /saved a copy$/);
});
