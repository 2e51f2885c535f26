import assert from "node:assert/strict";
import { nextTurn } from "../../../../lib/base/clock.ts";
import { OnDemandMeasurement } from "../../../../lib/broker/metrics/on_demand_measurement.ts";
import { Unhandled } from "../../../support/processes/unhandled.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";

Deno.test("OnDemandMeasurement returns null after a failure, not the previous result", async () => {
  using _ = new Unhandled();
  const clock = new SimulatedClock();
  let round = 0;
  const measure = () => ++round === 2 ? Promise.reject(new Error("a fault")) : Promise.resolve(round);
  const measured = new OnDemandMeasurement(clock, () => 1000, measure);
  const results = [measured.read()];
  while (round < 3) {
    clock.advance(1000);
    await nextTurn();
    results.push(measured.read());
  }
  assert.deepEqual(results, [null, 1, null, 3]);
});
