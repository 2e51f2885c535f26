import assert from "node:assert/strict";
import { nextTurn } from "../../../../lib/base/clock.ts";
import { LogProbe, type LogProbeOptions, UNKNOWN_LAG } from "../../../../lib/broker/metrics/log_probe.ts";
import { BEYOND_THE_END } from "../../../../lib/protocol/messages/describe_lag.ts";
import { findByTime } from "../../../../lib/protocol/records/time_lookup.ts";
import { withSimulatedBroker } from "../../../support/brokers/simulated_broker.ts";
import { TransactionalClient } from "../../../support/clients/transactional_client.ts";
import { Unhandled } from "../../../support/processes/unhandled.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { numbers } from "../../storage/support.ts";

type LagsAt = (offsets: number[]) => ReturnType<LogProbe["lagsOf"]>;

/** Runs a test on a partition of ten records. A lookup that never ends takes up all the time of its round. */
function probeTest(name: string, find: LogProbeOptions["findByTime"], run: (lagsAt: LagsAt) => Promise<void>): void {
  Deno.test(name, () =>
    withSimulatedBroker(async (broker) => {
      const client = new TransactionalClient(broker, "x", 2);
      await client.init();
      await client.produce("t", 0, numbers(0, 10).map(String));
      const { disk, partitions } = broker.broker;
      const clock = new SimulatedClock();
      const probe = new LogProbe({ disk, clock, partitions, findByTime: find });
      await run(async (offsets) => {
        const lags = probe.lagsOf(offsets.map((offset) => ({ topic: "t", partition: 0, offset })));
        await nextTurn();
        clock.advance(3000);
        return await lags;
      });
    }));
}

probeTest("LogProbe names an offset past the log end, and gives it no lag of 0", findByTime, async (lagsAt) => {
  assert.deepEqual(await lagsAt([10, 11]), [{ lag: 0, lagMs: 0 }, { ...UNKNOWN_LAG, lag: BEYOND_THE_END }]);
});

probeTest(
  "LogProbe reports the lag in records, and an unknown lag in time, if a timestamp lookup fails",
  () => Promise.reject(new Error("busy")),
  async (lagsAt) => {
    using unhandled = new Unhandled();
    assert.deepEqual(await lagsAt([3, 4, 10]), [{ lag: 7, lagMs: -1 }, { lag: 6, lagMs: -1 }, { lag: 0, lagMs: 0 }]);
    assert.equal(unhandled.errors.length, 1);
  },
);

probeTest(
  "LogProbe's hung timestamp lookups do not starve other offsets in later measurements",
  (batch, query) => query.fromOffset < 8 ? new Promise(() => {}) : findByTime(batch, query),
  async (lagsAt) => {
    const rounds = [];
    for (const _ of numbers(0, 4)) rounds.push(await lagsAt(numbers(0, 11)));
    assert.ok(rounds.every((lags) => lags[10].lagMs === 0));
    assert.ok(rounds[3][8].lagMs >= 0);
  },
);
