/** Networks that fail while every broker keeps the volume. */

import assert from "node:assert/strict";
import { brokerName } from "../../../../lib/cluster/membership/broker_record.ts";
import { SCHEMA_SHARDS } from "../../../../lib/cluster/membership/shard_layout.ts";
import { ClusterWorld } from "./cluster_world.ts";

const SESSION_MS = 10_000;
const PARTITIONS = 6;

/** Broker 0 begins as the controller. */
class Network {
  readonly world = new ClusterWorld(1, SESSION_MS, {}, { isOneMachine: false });
  /** The brokers that clients do not reach. */
  hidden: number[] = [];

  /** Lets time pass, while clients write to every leader that they reach. */
  async pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += 1000) {
      for (let index = 0; index < PARTITIONS; index++) {
        const leaders = this.world.leaders("t", index).filter(({ nodeId }) => !this.hidden.includes(nodeId));
        for (const leader of leaders) this.world.produce(leader, "t", index);
      }
      await this.world.pass(1000);
    }
  }

  /** Cuts these brokers off from all others and from the clients, and heals all other cuts. */
  cutOff(...nodeIds: number[]): void {
    this.hidden = nodeIds;
    this.world.isCut = (from, to) => nodeIds.includes(from) !== nodeIds.includes(to);
  }

  assignmentAt(nodeId: number) {
    return this.world.processes.get(nodeId)!.node!.assignment;
  }

  /** Returns the brokers that a broker names to its clients. */
  listedAt(nodeId: number): number[] {
    const { cluster } = this.world.processes.get(nodeId)!.node!;
    return cluster.nodeIds().filter((id) => cluster.isListed(id));
  }

  /** The partitions and shards of each broker. The registry's single shard may be with any broker that has others. */
  get duties(): number[] {
    return [...this.world.processes.keys()].map((nodeId) => {
      const assignment = this.assignmentAt(nodeId);
      const hasRegistry = assignment.entryOf(SCHEMA_SHARDS, 0)?.broker === brokerName(nodeId);
      return hasRegistry && assignment.dutyCount > 1 ? assignment.dutyCount - 1 : assignment.dutyCount;
    });
  }

  async assertNothingMoves(meanwhile: () => Promise<unknown>): Promise<void> {
    const before = this.assignmentAt(0).latest!.partitions;
    await meanwhile();
    assert.deepEqual(this.assignmentAt(0).latest!.partitions, before);
  }
}

function networkTest(name: string, brokerCount: number, test: (network: Network) => Promise<void>): void {
  Deno.test(name, async () => {
    const network = new Network();
    const { world } = network;
    world.heartbeatLoss = 0;
    await world.prepare();
    for (let nodeId = 0; nodeId < brokerCount; nodeId++) {
      world.start(nodeId);
      await world.pass(1000);
    }
    world.createTopic(world.processes.get(0)!, "t", PARTITIONS);
    await network.pass(4000);
    await test(network);
    assert.doesNotMatch(world.log.join("\n"), /session (expired|revoked)/);
    for (const process of world.processes.values()) world.kill(process);
  });
}

for (const [role, nodeId] of [["broker", 2], ["controller", 0]] as const) {
  networkTest(
    `An unreachable ${role} loses its partitions, and regains them when it is reachable`,
    3,
    async (network) => {
      let silences = 0;
      network.assignmentAt(1).silenceListeners.add(() => silences++);
      network.cutOff(nodeId);
      await network.pass(SESSION_MS + 5000);
      assert.deepEqual(network.duties, [9, 9, 9].with(nodeId, 0));
      assert.notEqual(network.assignmentAt(1).controllerId, nodeId);
      assert.deepEqual(network.listedAt(1), [0, 1, 2].toSpliced(nodeId, 1));
      assert.deepEqual(network.listedAt(nodeId), [0, 1, 2]);
      network.cutOff();
      await network.pass(4 * SESSION_MS);
      assert.deepEqual(network.duties, [6, 6, 6]);
      assert.deepEqual(network.listedAt(1), [0, 1, 2]);
      assert.equal(silences, 1);
    },
  );
}

networkTest("A one-way network failure drains a broker only if it blocks inbound traffic", 3, async (network) => {
  network.world.isCut = (from) => from === 0;
  await network.assertNothingMoves(() => network.pass(2 * SESSION_MS));
  network.world.isCut = (_, to) => to === 1;
  network.hidden = [1];
  await network.pass(2 * SESSION_MS);
  assert.deepEqual(network.duties, [9, 0, 9]);
});

networkTest("Short network outages move nothing, and a flapping link moves partitions once", 3, async (network) => {
  const flap = async (downMs: number, upMs: number) => {
    network.cutOff(2);
    await network.pass(downMs);
    network.cutOff();
    await network.pass(upMs);
  };
  await network.assertNothingMoves(() => flap(3000, 5000).then(() => flap(3000, 5000)));
  await flap(15_000, 10_000);
  await network.assertNothingMoves(() => flap(8000, 15_000).then(() => flap(8000, 5000)));
  assert.deepEqual(network.duties, [9, 9, 0]);
});

networkTest(
  "With two brokers, client traffic decides which is unreachable; without clients nothing moves",
  2,
  async (network) => {
    network.cutOff(0);
    network.hidden = [0, 1];
    await network.assertNothingMoves(() => network.pass(2 * SESSION_MS));
    network.hidden = [0];
    await network.pass(SESSION_MS);
    assert.deepEqual(network.duties, [0, 18]);
    network.world.kill(network.world.processes.get(1)!);
    await network.pass(3 * SESSION_MS);
    assert.ok(network.world.leadsAll(0));
  },
);

networkTest("Nothing moves while brokers cannot reach each other but still serve clients", 3, async (network) => {
  await network.assertNothingMoves(async () => {
    network.world.isCut = () => true;
    await network.pass(2 * SESSION_MS);
    network.cutOff();
    await network.pass(SESSION_MS);
  });
});

networkTest("Two brokers on a machine that is cut off are drained, despite clients there", 5, async (network) => {
  network.cutOff(3, 4);
  network.hidden = [];
  await network.pass(2 * SESSION_MS);
  assert.deepEqual(network.duties, [6, 6, 6, 0, 0]);
});

networkTest("When one of two brokers dies, the survivor is not reported as unreachable", 2, async ({ world }) => {
  world.kill(world.processes.get(1)!);
  await world.pass(2 * SESSION_MS);
  assert.doesNotMatch(world.log.join("\n"), /cannot be reached/);
  assert.match(world.log.join("\n"), /reassigned the partitions of a broker that is down/);
});
