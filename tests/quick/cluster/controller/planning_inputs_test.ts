import assert from "node:assert/strict";
import { cancelDrain, readDrainRequests, requestDrain } from "../../../../lib/cluster/controller/drain_requests.ts";
import { PlanningInputs } from "../../../../lib/cluster/controller/planning_inputs.ts";
import type { Assignment } from "../../../../lib/cluster/membership/assignment.ts";
import { readBalancePolicy, writeBalancePolicy } from "../../../../lib/cluster/membership/balance_policy.ts";
import { readLoads, writeLoads } from "../../../../lib/cluster/membership/broker_load.ts";
import { replaceFile } from "../../../../lib/volume/disk/atomic_replace.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { replaceJson } from "../../../support/volumes/json_files.ts";

async function world() {
  const clock = new SimulatedClock();
  const disk = new SimulatedDisk({ random: new SeededRandom(1), clock, syncTurns: 1 });
  await disk.makeFolder("/data/__cluster");
  const inputs = new PlanningInputs(clock, {
    operatorRequests: async () => ({
      drains: await readDrainRequests(disk, "/data"),
      balance: await readBalancePolicy(disk, "/data"),
    }),
    loads: () => readLoads(disk, "/data", [0, 1, 2]),
  });
  return { clock, disk, inputs };
}

function moving(broker: string): Assignment {
  const entry = { topic: "a", partition: 0, broker, epoch: 3, role: "leader", moveTo: "kaas-9" };
  return {
    controllerEpoch: 1,
    assignmentVersion: 1,
    generatedAt: "",
    controller: "kaas-0",
    brokers: [],
    partitions: [entry],
  };
}

Deno.test("Operator requests apply from the next poll until they are withdrawn", async () => {
  const { disk, inputs } = await world();
  await inputs.refresh();
  assert.deepEqual([inputs.isDrained(2), inputs.balance.by], [false, "count"]);
  await requestDrain(disk, "/data", 2);
  await writeBalancePolicy(disk, "/data", { by: "load", releases: 1 });
  await inputs.refresh();
  assert.deepEqual([inputs.isDrained(2), inputs.balance.by, inputs.balance.releases], [true, "load", 1]);
  assert.equal(await cancelDrain(disk, "/data", 2), true);
  assert.equal(await cancelDrain(disk, "/data", 2), false);
  await inputs.refresh();
  assert.equal(inputs.isDrained(2), false);
});

Deno.test("With balance.json damaged, the assignment's balance policy applies, and drains still work", async () => {
  const { disk, inputs } = await world();
  await replaceJson(disk, "/data/__cluster/assignment.json", {
    ...moving("kaas-0"),
    balance: { by: "load", releases: 1 },
  });
  await requestDrain(disk, "/data", 2);
  await replaceFile(disk, "/data/__cluster/balance.json", new TextEncoder().encode(`{"by": "moon"}`));
  await inputs.refresh();
  assert.equal(inputs.balance.by, "load");
  assert.ok(inputs.isDrained(2));
  await replaceFile(disk, "/data/__cluster/drains/2.json", new TextEncoder().encode("{"));
  assert.deepEqual(
    [...await readDrainRequests(disk, "/data")],
    [[2, {}]],
    "an order to drain counts without its terms",
  );
});

Deno.test("A move counts as stuck after the drain request's timeout, or 30 seconds by default", async () => {
  const { clock, disk, inputs } = await world();
  await requestDrain(disk, "/data", 2, { partitionTimeoutMs: 5_000 });
  await inputs.refresh();
  const ordered = moving("kaas-2");
  const other = moving("kaas-1");
  inputs.observe(ordered);
  const fingerprint = inputs.fingerprint;
  await clock.advance(4_999);
  inputs.observe(ordered);
  assert.deepEqual([inputs.isStuck(ordered.partitions[0]), inputs.fingerprint === fingerprint], [false, true]);
  await clock.advance(1);
  inputs.observe(ordered);
  assert.deepEqual([inputs.isStuck(ordered.partitions[0]), inputs.fingerprint === fingerprint], [true, false]);
  assert.equal(inputs.sawMoves, false, "the controller stops polling for it");
  inputs.observe(null);
  inputs.observe(other);
  await clock.advance(29_999);
  inputs.observe(other);
  assert.equal(inputs.isStuck(other.partitions[0]), false);
  await clock.advance(1);
  inputs.observe(other);
  assert.equal(inputs.isStuck(other.partitions[0]), true);
});

Deno.test("Partition loads are read periodically, and only while they are needed", async () => {
  const { clock, disk, inputs } = await world();
  await writeLoads(disk, "/data", 0, new Map([["a/0", 64 * 1024], ["a/1", 128 * 1024]]));
  await writeLoads(disk, "/data", 1, new Map([["a/1", 1024]]));
  await inputs.refresh();
  assert.equal(inputs.costOf("a", 0), 1, "by count, each is as much as another");
  await writeBalancePolicy(disk, "/data", { by: "load", releases: 0 });
  await inputs.refresh();
  assert.deepEqual([0, 1, 2].map((partition) => inputs.costOf("a", partition)), [2, 3, 1]);
  await writeLoads(disk, "/data", 0, new Map([["a/0", 0]]));
  await replaceFile(disk, "/data/__cluster/loads/1.json", new TextEncoder().encode("no JSON"));
  await inputs.refresh();
  assert.equal(inputs.costOf("a", 0), 2, "not yet");
  await clock.advance(10_000);
  await inputs.refresh();
  assert.deepEqual([0, 1].map((partition) => inputs.costOf("a", partition)), [1, 1]);
});

Deno.test("A broker counts as permanently lost 15 minutes after its last session", () => {
  const clock = new SimulatedClock();
  const inputs = new PlanningInputs(clock, { operatorRequests: assert.fail, loads: assert.fail });
  const after = (minutes: number, epoch: number, alive: boolean) => {
    clock.advance(minutes * 60_000);
    return inputs.isGone({ nodeId: 1, epoch }, alive);
  };
  assert.deepEqual([after(0, 1, false), after(14, 1, false), after(1, 1, false)], [false, false, true]);
  assert.deepEqual([after(1, 2, false), after(20, 3, true), after(20, 3, false)], [false, false, false]);
});

Deno.test("recentMoves counts a partition move only briefly after it has finished", async () => {
  const { clock, inputs } = await world();
  const recentAfter = (ms: number, assignment: Assignment | null) => {
    clock.advance(ms);
    inputs.observe(assignment);
    return inputs.recentMoves;
  };
  assert.deepEqual([recentAfter(0, moving("kaas-0")), recentAfter(100, null), recentAfter(250, null)], [0, 1, 0]);
});
