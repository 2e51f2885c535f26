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
