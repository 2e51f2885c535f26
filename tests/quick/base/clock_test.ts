import assert from "node:assert/strict";
import { atNextTick, nextTurn, onTicks, until, yieldToEventLoop } from "../../../lib/base/clock.ts";
import { Unhandled } from "../../support/processes/unhandled.ts";
import { SimulatedClock } from "../../support/simulation/simulated_clock.ts";

Deno.test("onTicks fires at multiples of its interval, whenever it was started", () => {
  const clock = new SimulatedClock();
  const fast: number[] = [];
  const slow: number[] = [];
  clock.advance(30);
  onTicks(clock, 250, () => fast.push(clock.monotonicMs()));
  clock.advance(111);
  onTicks(clock, 500, () => slow.push(clock.monotonicMs()));
  clock.advance(900);
  assert.deepEqual([fast, slow], [[250, 500, 750, 1000], [500, 1000]]);
});

Deno.test("atNextTick skips a tick that is less than a millisecond away", () => {
  const clock = new SimulatedClock();
  clock.advance(249.5);
  const fired: number[] = [];
  atNextTick(clock, 250, () => fired.push(clock.monotonicMs()));
  clock.advance(1000);
  assert.deepEqual(fired, [500.5]);
});

Deno.test("atNextTick callbacks for one tick share a timer, which is cancelled with the last of them", () => {
  const clock = new SimulatedClock();
  const schedule = clock.schedule.bind(clock);
  let timers = 0;
  clock.schedule = (ms, fire) => {
    const timer = schedule(ms, fire);
    timers++;
    return { cancel: () => (timers--, timer.cancel()) };
  };
  const fired: string[] = [];
  const cancelled = atNextTick(clock, 500, () => fired.push("cancelled"));
  clock.advance(300);
  atNextTick(clock, 250, () => fired.push("kept"));
  cancelled.cancel();
  atNextTick(clock, 1000, () => fired.push("alone")).cancel();
  assert.equal(timers, 1);
  clock.advance(1000);
  assert.deepEqual(fired, ["kept"]);
});

Deno.test("An onTicks callback that throws is reported, and it and the other callbacks keep running", () => {
  using unhandled = new Unhandled();
  const clock = new SimulatedClock();
  let runs = 0;
  onTicks(clock, 250, () => assert.fail());
  onTicks(clock, 250, () => runs++);
  clock.advance(1000);
  assert.deepEqual([unhandled.errors.length, runs], [4, 4]);
});

Deno.test("until() checks its condition once more if the deadline passed during the previous check", async () => {
  const clock = new SimulatedClock();
  let polls = 0;
  const pausing = () => {
    clock.advance(2000);
    polls++;
    return false;
  };
  const waiting = until(clock, pausing, { intervalMs: 10, timeoutMs: 100 });
  await nextTurn();
  clock.advance(0);
  assert.deepEqual([await waiting, polls], [false, 2]);
});

Deno.test("yieldToEventLoop resumes within a few event loop turns if the turns are slow", async () => {
  let turns = 0;
  let hasResumed = false;
  void yieldToEventLoop().then(() => hasResumed = true);
  for (; !hasResumed; turns++) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
    await nextTurn();
  }
  assert.ok(turns < 8, `${turns} turns`);
});
