import assert from "node:assert/strict";
import { Overload } from "../../../lib/base/overload.ts";
import { LateClock } from "../../support/simulation/late_clock.ts";
import { SimulatedClock } from "../../support/simulation/simulated_clock.ts";

Deno.test("A thread is overloaded while its timers keep firing late, but not after one long pause", () => {
  const time = new SimulatedClock();
  const clock = new LateClock(time);
  const overload = new Overload(clock);
  const after = (ms: number, lateMs: number) => {
    clock.lateMs = lateMs;
    time.advance(ms);
    return overload.isOverloaded;
  };
  assert.deepEqual([after(250, 5000), after(5500, 0), after(5000, 50)], [false, false, false]);
  assert.deepEqual([after(2000, 200), after(500, 0), after(2000, 0)], [true, true, false]);
});

Deno.test("Blocking calls are limited to a second between two ticks, and do not prolong an overload", () => {
  let nowMs = 0;
  let tick = () => {};
  const overload = new Overload({
    wallMs: () => nowMs,
    monotonicMs: () => nowMs,
    schedule(_, fire) {
      tick = fire;
      return { cancel() {} };
    },
  });
  for (let count = 0; count < 3; count++) {
    nowMs += 500;
    tick();
  }
  let calls = 0;
  for (; overload.shouldBlock; calls++) overload.block(() => nowMs += 500);
  assert.equal(calls, 2);
  tick();
  assert.equal(overload.shouldBlock, true);
  for (let count = 0; count < 8; count++) {
    overload.block(() => nowMs += 500);
    tick();
  }
  assert.equal(overload.isOverloaded, false);
});
