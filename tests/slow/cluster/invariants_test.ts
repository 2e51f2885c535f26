/** A whole broker with an injected bug. The bugs are patched into prototypes, so this file needs a process of its own. */

import assert from "node:assert/strict";
import { Planner } from "../../../lib/cluster/controller/planner.ts";
import { BrokerReport } from "../../../lib/cluster/membership/broker_report.ts";
import { type WireBroker, withWireBroker } from "../../support/brokers/wire_broker.ts";
import { until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";

const kaas = (wire: WireBroker, line: string) => run(`${line} -b 127.0.0.1:${wire.port}`.split(" "));

function healthShows(wire: WireBroker, text: RegExp): Promise<void> {
  return until(async () => text.test((await kaas(wire, "health")).out), `${text} in the health`, 30_000);
}

Deno.test("An assignment that violates an invariant is reported by kaas health, and leaders keep serving", () =>
  withWireBroker(async (wire) => {
    await wire.createTopic("served");
    const { plan } = Planner.prototype;
    Planner.prototype.plan = function (previous, ...rest) {
      return plan.call(this, { ...previous!, assignmentVersion: NaN }, ...rest);
    };
    const creating = kaas(wire, "topics create new");
    try {
      await healthShows(wire, /invariant was violated.*version must rise by one/);
      await wire.append("served", { records: [{ value: "a" }] });
    } finally {
      Planner.prototype.plan = plan;
      await creating;
    }
    assert.notEqual((await kaas(wire, "health")).code, 0);
  }));

Deno.test("A lease that violates an invariant is reported by kaas health, and the broker then serves again", () =>
  withWireBroker(async (wire) => {
    await wire.createTopic("served");
    await wire.append("served", { records: [{ value: "a" }] });
    const { fields } = BrokerReport.prototype;
    BrokerReport.prototype.fields = function () {
      return { ...fields.call(this), revision: -1 };
    };
    await healthShows(wire, /invariant was violated.*revision of a lease/).finally(() =>
      BrokerReport.prototype.fields = fields
    );
    await until(async () => (await wire.fetch("served", 0)).highWatermark === 1, "the record");
  }));
