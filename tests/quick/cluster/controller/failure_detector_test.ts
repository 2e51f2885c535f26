import assert from "node:assert/strict";
import { FailureDetector } from "../../../../lib/cluster/controller/failure_detector.ts";
import type { LeaseWatch } from "../../../../lib/cluster/lease/lease_watch.ts";
import type { BrokerRecord } from "../../../../lib/cluster/membership/broker_record.ts";
import type { Heartbeats } from "../../../../lib/cluster/membership/heartbeats.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";

/**
 * Returns after how many ms a broker counts as dead that was last heard of at time 0, in steps of 100 ms.
 * @param pollMs how long the broker has taken to look at its sockets
 * @param readAgeMs how long ago the observer's latest read of the leases began, at each step
 */
function verdictAfterMs({ pollMs = 0, readAgeMs = 0, isRefused = false }): number {
  const clock = new SimulatedClock();
  const brokers = {
    renewedAtMs: () => 0,
    get currentAsOfMs() {
      return clock.monotonicMs() - readAgeMs;
    },
  } as unknown as LeaseWatch<BrokerRecord>;
  const heartbeats = { contactWith: () => ({ lastMs: 0, isRefused }) } as unknown as Heartbeats;
  const detector = new FailureDetector(clock, brokers, heartbeats);
  const record = { nodeId: 1, epoch: 1, durationMs: 10_000, silence: { pollMs } } as BrokerRecord;
  while (detector.evidenceAgainst(record) === undefined) clock.advance(100);
  return clock.monotonicMs();
}

Deno.test("A broker may be silent for a third of its session timeout, or longer if it has reported an overload", () => {
  assert.deepEqual([0, 1500, 4000].map((pollMs) => verdictAfterMs({ pollMs })), [3400, 3400, 8000]);
});

Deno.test("An overloaded observer does not take the age of its own read for a broker's silence", () => {
  assert.deepEqual([0, 500, 2500].map((readAgeMs) => verdictAfterMs({ readAgeMs })), [3400, 3400, 5400]);
});

Deno.test("An overloaded broker that refuses connections counts as dead at once", () => {
  assert.equal(verdictAfterMs({ pollMs: 4000, readAgeMs: 2500, isRefused: true }), 0);
});
