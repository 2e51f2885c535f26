import assert from "node:assert/strict";
import { reportBrokers, stateOfBroker } from "../../../../lib/cluster/membership/cluster_report.ts";

Deno.test("A broker that stops is never reported as drained, unless a drain was ordered", () => {
  const reportOf = (record, assigned) => {
    const observed = { record: { nodeId: 1, process: {}, listeners: [], ...record }, alive: !record.released };
    const assignment = { brokers: [{ id: "kaas-1", ...assigned }], partitions: [], coordinators: [] };
    const [broker] = reportBrokers([observed], assignment);
    return [stateOfBroker(broker), broker.draining];
  };
  assert.deepEqual(reportOf({ draining: false }, { health: "draining" }), ["drained", true]);
  assert.deepEqual(reportOf({ draining: true }, { health: "draining" }), ["draining", true]);
  assert.deepEqual(reportOf({ draining: true, released: true }, { health: "draining" }), ["stopped", false]);
  assert.deepEqual(reportOf({ draining: true, released: true }, { drained: true }), ["stopped", true]);
});
