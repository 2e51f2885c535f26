import assert from "node:assert/strict";
import { Backoff, retry, type RetryOptions } from "../../../../lib/base/async/retry.ts";
import { nextTurn } from "../../../../lib/base/clock.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";

const backoff = { minMs: 10, maxMs: 40 };

/** Retries an operation that succeeds at its sixth attempt. Returns the outcome, and the time of each attempt. */
async function attempts(options: Partial<RetryOptions>) {
  const clock = new SimulatedClock();
  const times: number[] = [];
  const run = () => times.push(clock.monotonicMs()) < 6 ? Promise.reject("failed") : Promise.resolve("done");
  const outcome = retry(clock, run, { backoff, isRetriable: () => true, ...options }).catch(String);
  for (; clock.monotonicMs() < 200; clock.advance(10)) await nextTurn();
  return [await outcome, ...times];
}

Deno.test("Retries back off up to the maximum, and end with a success, a final error or the timeout", async () => {
  assert.deepEqual(await attempts({}), ["done", 0, 10, 30, 70, 110, 150]);
  assert.deepEqual(await attempts({ isRetriable: (_, attempts) => attempts < 2 }), ["failed", 0, 10]);
  assert.deepEqual(await attempts({ timeoutMs: 50 }), ["failed", 0, 10, 30, 70]);
});

Deno.test("Backoff's jitter shortens a delay by up to half, and reset() restarts at the minimum", () => {
  const delays = new Backoff(backoff, { next: () => 0, uuid: () => "" });
  assert.deepEqual([delays.nextMs(), delays.nextMs()], [5, 10]);
  delays.reset();
  assert.equal(delays.nextMs(), 5);
});
