/** For how long a record has waited, whatever its timestamp says. */

import assert from "node:assert/strict";
import { ArrivalTimes } from "../../../../lib/broker/partitions/arrival_times.ts";

const DAY_MS = 864e5;

Deno.test("A waiting time stays near the truth through a day of writes, for any timestamp", () => {
  const times = new ArrivalTimes(0);
  for (let offset = 0; offset < DAY_MS / 1000; offset++) times.add(offset, offset * 1000);
  for (const waitedMs of [30_000, 90_000, 600_000, 3_600_000, DAY_MS / 2]) {
    const offset = (DAY_MS - waitedMs) / 1000;
    assert.equal(times.waitedMs(offset, waitedMs, DAY_MS), waitedMs);
    assert.ok(times.waitedMs(offset, 9 * DAY_MS, DAY_MS) <= 2 * waitedMs, `an old timestamp, after ${waitedMs} ms`);
    assert.ok(times.waitedMs(offset, -DAY_MS, DAY_MS) >= waitedMs / 2, `a future timestamp, after ${waitedMs} ms`);
  }
});

Deno.test("A record from before the leadership has waited at least for as long as that has lasted", () => {
  const times = new ArrivalTimes(1000);
  times.add(10, 2000);
  assert.deepEqual([times.waitedMs(9, 0, 5000), times.waitedMs(9, DAY_MS, 5000)], [4000, DAY_MS]);
  // A timestamp that is ahead tells nothing, so the wait is unknown until it is certainly long.
  assert.deepEqual([times.waitedMs(9, -DAY_MS, 5000), times.waitedMs(9, -DAY_MS, 91_000)], [null, 90_000]);
});
