import assert from "node:assert/strict";
import { Timings } from "../../../../lib/base/observability/timings.ts";

Deno.test("Timings drops old durations from its quantiles, and keeps them in its histogram", () => {
  let nowMs = 0;
  const timings = new Timings({ monotonicMs: () => nowMs });
  for (let ms = 1; ms <= 100; ms++) timings.recordSince(-ms);
  for (const ms of [1, 50, 99]) {
    const ratio = timings.recent(ms / 100)! / ms;
    assert.ok(ratio >= 1 && ratio < 1.1, `${ms} ms: ${ratio}`);
  }
  nowMs = 45_000;
  timings.recordSince(nowMs - 65_536);
  assert.equal(timings.recent(0.001), 1);
  nowMs = 61_000;
  assert.equal(timings.recent(0.001), 65_536);
  nowMs = 500_000;
  assert.equal(timings.recent(0.5), null);
  assert.deepEqual(timings.cumulativeCounts(), [0, 0, 1, 2, 4, 8, 16, 32, 64, ...Array(9).fill(100), 101]);
});
