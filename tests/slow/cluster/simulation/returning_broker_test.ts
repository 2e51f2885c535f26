/** When a broker that has restarted gets partitions again, in simulated time. */

import assert from "node:assert/strict";
import { cancelDrain, requestDrain } from "../../../../lib/cluster/controller/drain_requests.ts";
import type { Assignment } from "../../../../lib/cluster/membership/assignment.ts";
import { writeBalancePolicy } from "../../../../lib/cluster/membership/balance_policy.ts";
import { ClusterWorld, type WorldOptions } from "../../../quick/cluster/simulation/cluster_world.ts";

const DATA = "/data";

/** Three brokers with four partitions each. Broker 0 is the controller. */
class Cluster implements Disposable {
  readonly world: ClusterWorld;

  constructor(settings: WorldOptions["settings"] = {}) {
    this.world = new ClusterWorld(1, 10_000, {}, { isOneMachine: false, attributeCacheMs: 0, settings });
    this.world.heartbeatLoss = 0;
  }

  async start(): Promise<this> {
    await this.world.prepare();
    for (const nodeId of [0, 1, 2]) await this.join(nodeId, 500);
    this.world.createTopic(this.world.processes.get(0)!, "t", 12);
    await this.world.pass(2000);
    assert.deepEqual(this.counts(), [4, 4, 4]);
    return this;
  }

  async join(nodeId: number, ms = 4000): Promise<void> {
    this.world.start(nodeId);
    await this.world.pass(ms);
  }

  async stop(nodeId: number): Promise<void> {
    this.world.terminate(this.world.processes.get(nodeId)!);
    await this.world.pass(4000);
  }

  async restart(nodeId: number): Promise<void> {
    await this.stop(nodeId);
    await this.join(nodeId);
  }

  get assignment(): Assignment {
    const known = [...this.world.processes.values()].flatMap(({ node }) => node?.assignment.latest ?? []);
    return known.sort((a, b) => b.assignmentVersion - a.assignmentVersion)[0];
  }

  /** Returns how many partitions of a topic each broker leads. */
  counts(topic = "t"): number[] {
    const { brokers, partitions } = this.assignment;
    return brokers.map((_, nodeId) =>
      partitions.filter((one) => one.topic === topic && one.broker === `kaas-${nodeId}`).length
    );
  }

  [Symbol.dispose](): void {
    for (const process of this.world.processes.values()) this.world.kill(process);
  }
}

Deno.test("A rolling restart moves only the stopping broker's partitions, and balances once it is over", async () => {
  using cluster = await new Cluster().start();
  for (const [nodeId, counts] of [[2, [6, 6, 0]], [0, [0, 6, 6]], [1, [6, 0, 6]]] as const) {
    await cluster.restart(nodeId);
    assert.deepEqual(cluster.counts(), counts);
  }
  assert.ok(cluster.assignment.controllerEpoch > 1);
  await cluster.world.pass(22_000);
  assert.deepEqual(cluster.counts(), [6, 0, 6]);
  await cluster.world.pass(8000);
  assert.deepEqual(cluster.counts(), [4, 4, 4]);
  assert.ok(cluster.assignment.brokers.every(({ returning }) => !returning));
});

Deno.test("A restarted broker gets new topics, and a dead broker's partitions, without waiting", async () => {
  using cluster = await new Cluster().start();
  const { world } = cluster;
  await cluster.restart(2);
  world.createTopic(world.processes.get(0)!, "new", 3);
  await world.pass(2000);
  assert.deepEqual([cluster.counts(), cluster.counts("new")], [[6, 6, 0], [1, 1, 1]]);
  world.kill(world.processes.get(0)!);
  await world.pass(12_000);
  assert.deepEqual(cluster.counts(), [0, 6, 6]);
});

Deno.test("A new broker does not wait for a restarted one", async () => {
  using cluster = await new Cluster().start();
  await cluster.restart(2);
  await cluster.join(3);
  assert.deepEqual(cluster.counts(), [3, 3, 3, 3]);
});

Deno.test("A restarted broker does not wait after kaas rebalance, or after its drain is cancelled", async () => {
  using cluster = await new Cluster().start();
  const { world } = cluster;
  await cluster.restart(2);
  await Promise.all([
    writeBalancePolicy(world.disk, DATA, { by: "count", releases: 0, requests: 1 }),
    world.pass(5000),
  ]);
  assert.deepEqual(cluster.counts(), [4, 4, 4]);
  await Promise.all([requestDrain(world.disk, DATA, 2), world.pass(5000)]);
  await cluster.restart(2);
  assert.deepEqual(cluster.counts(), [6, 6, 0]);
  await Promise.all([cancelDrain(world.disk, DATA, 2), world.pass(5000)]);
  assert.deepEqual(cluster.counts(), [4, 4, 4]);
});

Deno.test("leader.imbalance.check.interval.seconds replaces the wait for a restarted broker", async () => {
  using cluster = await new Cluster({ "leader.imbalance.check.interval.seconds": 1 }).start();
  await cluster.restart(2);
  assert.deepEqual(cluster.counts(), [4, 4, 4]);
});

for (const how of ["stopped", "crashed"]) {
  Deno.test(`A whole cluster that has ${how} is balanced as soon as its brokers are back`, async () => {
    for (const gapMs of [500, 5000, 25_000]) {
      using cluster = await new Cluster().start();
      for (const nodeId of [2, 1, 0]) {
        if (how === "stopped") await cluster.stop(nodeId);
        else cluster.world.kill(cluster.world.processes.get(nodeId)!);
      }
      for (const nodeId of [1, 2, 0]) await cluster.join(nodeId, nodeId === 1 ? gapMs : 500);
      await cluster.world.pass(24_000);
      assert.ok(cluster.assignment.controllerEpoch > 1);
      assert.deepEqual(cluster.counts(), [4, 4, 4], `${gapMs} ms`);
      assert.ok(cluster.assignment.brokers.every(({ returning }) => !returning), `${gapMs} ms`);
    }
  });
}
