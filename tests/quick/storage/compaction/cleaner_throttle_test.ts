import assert from "node:assert/strict";
import { CleanerThrottle } from "../../../../lib/storage/compaction/cleaner_throttle.ts";

Deno.test("The log cleaner's throttle settings are visible through shared memory", () => {
  const owned = new CleanerThrottle();
  const seen = new CleanerThrottle(owned.memory);
  assert.deepEqual([seen.isServing, seen.isEnding], [false, false]);
  owned.isServing = true;
  owned.bytesPerSecond = 3_000;
  assert.deepEqual([seen.bytesPerSecond, seen.isServing, seen.isEnding], [3_000, true, false]);
  owned.isServing = false;
  owned.isEnding = true;
  assert.deepEqual([seen.isServing, seen.isEnding], [false, true]);
});

Deno.test("A very small or very large rate limit neither becomes unlimited nor overflows", () => {
  const conditions = new CleanerThrottle();
  for (
    const [limit, seen] of [[Number.MAX_VALUE, 2 ** 32 - 1], [Infinity, 2 ** 32 - 1], [2 ** 40, 2 ** 32 - 1], [0.1, 1]]
  ) {
    conditions.bytesPerSecond = limit;
    assert.equal(conditions.bytesPerSecond, seen);
  }
});
