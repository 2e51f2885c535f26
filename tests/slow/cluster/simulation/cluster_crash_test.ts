/** How long partitions are without a leader when one dies, in simulated time: disks and networks take none of it. */

import assert from "node:assert/strict";
import { ClusterWorld, type Process } from "../../../quick/cluster/simulation/cluster_world.ts";

const SESSION_MS = 3000;
const PARTITIONS = 6;
const NODES = [0, 1, 2];
const STEP_MS = 20;

/** Each partition's records are acknowledged by somebody else than `dead`. Answers how long that took. */
async function serving(world: ClusterWorld, dead: Process): Promise<number> {
  const startMs = world.clock.monotonicMs();
  const before = Array.from({ length: PARTITIONS }, (_, index) => world.acknowledgedIn("orders", index));
  const waiting = () => [...before.keys()].filter((index) => world.acknowledgedIn("orders", index) === before[index]);
  while (waiting().length > 0) {
    assert.ok(world.clock.monotonicMs() - startMs < 10 * SESSION_MS, `orders/${waiting()} is led by nobody`);
    for (const index of waiting()) {
      for (const leader of world.leaders("orders", index)) if (leader !== dead) world.produce(leader, "orders", index);
    }
    await world.pass(STEP_MS);
  }
  return world.clock.monotonicMs() - startMs;
}

for (const which of ["the controller", "another broker"]) {
  Deno.test(`When ${which} is killed, all partitions serve again within its session and a second`, async () => {
    for (let seed = 1; seed <= 20; seed++) {
      const world = new ClusterWorld(seed, SESSION_MS, {}, { isOneMachine: false });
      await world.prepare();
      for (const nodeId of NODES) {
        world.start(nodeId);
        await world.pass(200);
      }
      const running = () => [...world.processes.values()];
      world.createTopic(running()[0], "orders", PARTITIONS);
      const isSpread = () =>
        running().every((process) =>
          Array.from({ length: PARTITIONS }, (_, index) => world.leaders("orders", index)).some((leaders) =>
            leaders.length === 1 && leaders[0] === process
          )
        );
      while (!isSpread()) await world.pass(STEP_MS);
      const killed = running().find(({ node }) => node!.controller.isActive === (which === "the controller"))!;
      // Whenever in its session.
      await world.pass(world.random.below(SESSION_MS));
      world.kill(killed);
      const tookMs = await serving(world, killed);
      assert.ok(tookMs < SESSION_MS + 1000, `seed ${seed}: it took ${tookMs} ms\n${world.log.join("\n")}`);
      for (const process of running()) world.kill(process);
    }
  });
}

Deno.test("Workers and brokers detect each other's death within two very short session timeouts", async () => {
  const worker = 2001000000;
  for (const [sessionMs, observer, killed] of [[800, worker, 1], [400, 0, worker]]) {
    const world = new ClusterWorld(1, sessionMs, {}, { isOneMachine: true });
    await world.prepare();
    for (const nodeId of new Set([0, worker, killed])) {
      world.start(nodeId);
      await world.pass(1500);
    }
    const { cluster } = world.processes.get(observer)!.node!;
    assert.ok(cluster.isAlive(killed));
    world.kill(world.processes.get(killed)!);
    await world.pass(2 * sessionMs);
    assert.ok(!cluster.isAlive(killed), `with a session of ${sessionMs} ms`);
  }
});
