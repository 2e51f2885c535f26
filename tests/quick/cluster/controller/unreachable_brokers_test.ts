import assert from "node:assert/strict";
import { UnreachableBrokers } from "../../../../lib/cluster/controller/unreachable_brokers.ts";
import type { BrokerRecord } from "../../../../lib/cluster/membership/broker_record.ts";
import { workerId } from "../../../../lib/cluster/membership/worker_ids.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";

const SESSION_MS = 10_000;
const CUT_MS = 60_000;

Deno.test("When no broker reaches another, a broker is not drained while any of its workers serves clients", () => {
  for (const isServing of [true, false]) {
    const clock = new SimulatedClock();
    const unreachable = new UnreachableBrokers(clock);
    for (const renewals of [1, 2]) {
      const record = (nodeId: number, clientsMs: number) => {
        const silence = { brokersMs: CUT_MS, clientsMs, wasReached: true };
        return {
          nodeId,
          renewals,
          durationMs: SESSION_MS,
          silence,
        } as BrokerRecord;
      };
      unreachable.observe([record(0, 0), record(1, CUT_MS), record(workerId(1, 1), isServing ? 0 : CUT_MS)]);
      clock.advance(SESSION_MS);
    }
    assert.equal(unreachable.has(1), !isServing);
  }
});

for (
  const [what, own, otherPollMs, isDrained] of [
    ["a new broker that is busy with its clients", { brokersMs: CUT_MS, clientsMs: 0, pollMs: 1500 }, 0, false],
    ["a new broker whose peer is too busy to log in", { brokersMs: 12_000, clientsMs: 12_000 }, 1500, false],
    ["a broker that a busy peer has not reached for a minute", { brokersMs: CUT_MS, clientsMs: CUT_MS }, 1500, true],
    ["a new broker that an idle peer does not reach", { brokersMs: 6000, clientsMs: 0, pollMs: 2 }, 2, true],
  ] as const
) {
  Deno.test(`The controller ${isDrained ? "drains" : "does not drain"} ${what}`, () => {
    const clock = new SimulatedClock();
    const unreachable = new UnreachableBrokers(clock);
    const silences = [
      { brokersMs: 0, clientsMs: 0, wasReached: true, pollMs: otherPollMs },
      { ...own, wasReached: false },
    ];
    for (const renewals of [1, 2]) {
      unreachable.observe(
        silences.map((silence, nodeId) => ({ nodeId, renewals, durationMs: SESSION_MS, silence }) as BrokerRecord),
      );
      clock.advance(SESSION_MS);
    }
    assert.equal(unreachable.has(1), isDrained);
  });
}
