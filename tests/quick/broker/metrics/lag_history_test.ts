import assert from "node:assert/strict";
import { withSample } from "../../../../lib/broker/metrics/lag_history.ts";
import { UNKNOWN_LAG } from "../../../../lib/broker/metrics/log_probe.ts";

Deno.test("Consumer lag history keeps 60 samples, skips unknown lags, and restarts if the clock is set back", () => {
  const lags = [{ lag: 2, lagMs: 70 }, { lag: 3, lagMs: 10 }];
  let history = withSample([], 0, lags);
  for (let atMs = 0; atMs <= 3_600_000; atMs += 5000) history = withSample(history, atMs, lags);
  assert.equal(history.length, 60);
  assert.deepEqual(withSample(history, 4e6, [...lags, UNKNOWN_LAG]), history);
  assert.deepEqual(withSample(history, 1, lags), [{ atMs: 1, lag: 5, lagMs: 70 }]);
});
