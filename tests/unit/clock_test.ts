import assert from "node:assert/strict";
import { onBeats, untilBeatMs } from "../../lib/clock.ts";
import { SimulatedClock } from "../simulation/machine/simulated_clock.ts";

Deno.test("Polls that were started at different times run at the same moments", () => {
  const clock = new SimulatedClock();
  const [fast, slow]: number[][] = [[], []];
  clock.advance(30);
  onBeats(clock, 250, () => fast.push(clock.monotonicMs()));
  clock.advance(111);
  onBeats(clock, 500, () => slow.push(clock.monotonicMs()));
  clock.advance(900);
  assert.deepEqual([fast, slow], [[250, 500, 750, 1000], [500, 1000]]);
});

Deno.test("A timer that fires just before its beat does not run again for that beat", () => {
  const clock = new SimulatedClock();
  clock.advance(249.5);
  assert.equal(untilBeatMs(clock, 250), 251);
});
