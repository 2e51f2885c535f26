/** Brokers on their own machines, with the caches and delegations of `caching_disk.ts`. */

import assert from "node:assert/strict";
import { delegateToDeadMachine } from "../../../support/simulation/caching_disk.ts";
import { ClusterWorld } from "./cluster_world.ts";

const SESSION_MS = 10_000;

/** Broker 0 is the controller. Each broker leads one partition of `orders`. */
class World extends ClusterWorld implements Disposable {
  static async of(brokerCount: number): Promise<World> {
    const world = new World(1, SESSION_MS, {}, { isOneMachine: false, attributeCacheMs: 60_000 });
    world.heartbeatLoss = 0;
    await world.prepare();
    for (let nodeId = 0; nodeId < brokerCount; nodeId++) {
      world.start(nodeId);
      await world.pass(500);
    }
    world.createTopic(world.at(0), "orders", brokerCount);
    await world.pass(SESSION_MS / 2);
    return world;
  }

  at(nodeId: number) {
    return this.processes.get(nodeId)!;
  }

  /** Writes to three partitions, and returns how many acknowledge. */
  async write(): Promise<number> {
    const before = this.acknowledged;
    for (const index of [0, 1, 2]) {
      for (const leader of this.leaders("orders", index)) this.produce(leader, "orders", index);
    }
    await this.pass(50);
    return this.acknowledged - before;
  }

  topicIds(): (string | undefined)[] {
    return [...new Set(this.processes.values().map(({ node }) => node!.metadata.topics.get("orders")?.topicId))];
  }

  [Symbol.dispose](): void {
    for (const process of this.processes.values()) this.kill(process);
  }
}

Deno.test("Brokers agree on a topic that is deleted and created again through each in turn", async () => {
  using world = await World.of(3);
  for (let round = 0; round < 30; round++) {
    world.deleteTopic(world.at(round % 3), "orders");
    await world.pass(100);
    assert.deepEqual(world.topicIds(), [undefined], `round ${round}`);
    world.createTopic(world.at((round + 1) % 3), "orders", 3);
    await world.pass(100);
    assert.deepEqual([world.topicIds().length, await world.write()], [1, 3], `round ${round}`);
  }
  await world.verifyAfterRestart();
});

for (const [who, nodeId] of [["The controller", 0], ["A broker", 2]] as const) {
  Deno.test(`${who} corrects a topic after a stale read from the volume`, async () => {
    using world = await World.of(3);
    const { topicStore: store } = world.at(nodeId).node!.metadata;
    const peekTopic = store.peekTopic;
    const outdated = await store.peekTopic("orders", "current");
    store.peekTopic = () => Promise.resolve(outdated);
    world.deleteTopic(world.at(1), "orders");
    await world.pass(1200);
    world.createTopic(world.at(1), "orders", 3);
    await world.pass(1200);
    assert.equal(world.topicIds().length, 2);
    store.peekTopic = peekTopic;
    await world.pass(5000);
    assert.deepEqual([world.topicIds().length, await world.write()], [1, 3]);
  });
}

Deno.test("An idle broker reads only its own lease, and does no more I/O with nine brokers than with three", async () => {
  const callsOf = async (brokerCount: number) => {
    using world = await World.of(brokerCount);
    const { gate } = world.at(1);
    const through = gate.through.bind(gate);
    const readFile = gate.disk.readFile.bind(gate.disk);
    const leases = new Set<string>();
    let calls = 0;
    gate.through = (run) => (calls++, through(run));
    gate.disk.readFile = (path) => (/brokers|lease/.test(path) && leases.add(path), readFile(path));
    await world.pass(SESSION_MS);
    assert.deepEqual([...leases], ["/data/__cluster/brokers/1.json"]);
    return calls;
  };
  assert.ok(await callsOf(9) <= await callsOf(3) + 1);
});

for (const [who, nodeId] of [["the controller", 0], ["a leader", 1]] as const) {
  for (const fate of ["its power", "its volume"]) {
    Deno.test(`When ${who} loses ${fate}, its partitions fail over within a session and two seconds`, async () => {
      using world = await World.of(3);
      if (fate === "its power") world.kill(world.at(nodeId));
      else world.at(nodeId).gate.stallDisk(100 * SESSION_MS);
      await world.pass(SESSION_MS / 4);
      assert.equal(await world.write(), 2);
      await world.pass(3 * SESSION_MS / 4 + 2000);
      assert.equal(await world.write(), 3);
      assert.deepEqual(world.at(2).node!.cluster.nodeIds(), [1 - nodeId, 2]);
      assert.equal(
        [...world.processes.get(nodeId)?.node?.storage.partitions.all() ?? []].length,
        0,
        "the loser has noticed",
      );
    });
  }
}

Deno.test("A topic deletion reaches all brokers even if all broker heartbeats are lost", async () => {
  using world = await World.of(3);
  world.heartbeatLoss = 1;
  world.deleteTopic(world.at(1), "orders");
  await world.pass(1500);
  assert.deepEqual(world.topicIds(), [undefined]);
});

Deno.test("A registered broker gets no partitions until it has finished starting", async () => {
  using world = await World.of(2);
  world.createTopic(world.at(0), "more", 6);
  world.start(2);
  const { disk } = world.at(2).gate;
  const loaded = Promise.withResolvers<void>();
  const list = disk.list.bind(disk);
  disk.list = (path) => path === "/data" ? loaded.promise.then(() => list(path)) : list(path);
  const perWorker = () =>
    world.at(0).node!.assignment.latest!.partitions.filter(({ broker }) => broker === "kaas-2").length;
  await world.pass(3000);
  assert.deepEqual([world.at(0).node!.cluster.nodeIds(), perWorker()], [[0, 1, 2], 0]);
  loaded.resolve();
  await world.pass(1000);
  assert.equal(perWorker(), 2);
});

Deno.test("An NFS delegation recall that blocks the controller ends no session, and stops no partition", async () => {
  using world = await World.of(3);
  const expire = delegateToDeadMachine(world.disk, "/data/__cluster/assignment.json");
  world.createTopic(world.at(1), "more", 1);
  await world.pass(4 * SESSION_MS);
  assert.deepEqual([await world.write(), world.leaders("more", 0).length], [3, 0]);
  expire();
  await world.pass(2 * SESSION_MS);
  assert.equal(world.leaders("more", 0).length, 1);
  assert.doesNotMatch(world.log.join(), /session (expired|revoked)/);
});
