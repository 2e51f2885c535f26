/** What a new leader learns of a log while it moves: through the controller, and from the old leader's checkpoint. */

import assert from "node:assert/strict";
import { sleep } from "../../../../lib/base/clock.ts";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { requestDrain } from "../../../../lib/cluster/controller/drain_requests.ts";
import { readManifest } from "../../../../lib/storage/side_files/manifest.ts";
import { readSnapshot } from "../../../../lib/storage/side_files/producer_snapshot.ts";
import { ClusterWorld } from "./cluster_world.ts";

const MOVES = 4;

Deno.test("A successor neither syncs the old leader's records again nor opens its sealed segments", async () => {
  const world = await worldOf([0, 1]);
  const opened: string[] = [];
  const open = world.disk.open.bind(world.disk);
  world.disk.open = (path, mode, hints) => {
    if (path.startsWith("/data/orders/0/") && path.endsWith(".log")) {
      opened.push(`${mode} ${parseInt(path.slice(15), 16)}`);
    }
    return open(path, mode, hints);
  };
  for (let epoch = 0; epoch < MOVES; epoch++) {
    const [leader] = world.leaders("orders", 0);
    const log = await leader.node!.storage.partitions.get("orders", 0)!.log();
    assert.ok(typeof log === "object" && log.leaderEpoch === epoch);
    // A record arrives just before the log closes.
    const relinquish = log.relinquish.bind(log);
    log.relinquish = async (onClosing) => {
      world.produce(leader, "orders", 0);
      await sleep(world.clock, 100);
      await relinquish(onClosing);
      opened.length = 0;
    };
    world.produce(leader, "orders", 0);
    void leader.node!.cluster.chooseLeaders([{ topic: "orders", partition: 0, replicas: [1 - leader.nodeId] }]);
    await world.pass(2000);
    assert.equal(world.acknowledgedIn("orders", 0), 2 * (epoch + 1));
    assert.deepEqual(opened, [`read ${epoch}`]);
  }
  for (const process of world.processes.values()) world.kill(process);
  assert.equal(world.failure, null);
});

Deno.test("New partitions are reported only when their chosen brokers lead, even if the controller finds them first", async () => {
  const world = await worldOf([0, 1, 2]);
  const { membership: { report }, metadata: { topics }, cluster } = world.processes.get(0)!.node!;
  const chooseLeaders = report.chooseLeaders.bind(report);
  report.chooseLeaders = async (choices) => {
    await report.topicChanged("orders");
    await sleep(world.clock, 500);
    await chooseLeaders(choices);
  };
  const { partitionCount } = topics.get("orders")!;
  const added = [partitionCount, partitionCount + 1, partitionCount + 2];
  const leaders = new Map(added.map((partition) => [partition, [2]]));
  let reported: unknown;
  void topics.addPartitions(topics.get("orders")!, partitionCount + added.length, () => ({ leaders }))
    .then(() => reported = added.map((partition) => cluster.leadershipOf("orders", partition)?.nodeId));
  await world.pass(4000);
  assert.deepEqual(reported, [2, 2, 2]);
  for (const process of world.processes.values()) world.kill(process);
  assert.equal(world.failure, null);
});

Deno.test("A failed topic deletion does not make a broker lead again in a leader epoch that it released", async () => {
  const world = await worldOf([0]);
  const process = world.processes.get(0)!;
  const { leadership, membership, assignment, storage: { partitions }, metadata: { topics } } = process.node!;
  const outdated = assignment.latest!;
  // No later assignment reaches this broker.
  const apply = leadership.apply.bind(leadership);
  leadership.apply = () => {};
  void membership.report.release([{ topic: "orders", partition: 0, epoch: 0 }], "stalled");
  void leadership.topicClosing(topics.get("orders")!);
  apply(outdated);
  await world.pass(500);
  assert.equal(partitions.get("orders", 0)!.log(), ErrorCode.NOT_LEADER_OR_FOLLOWER);
  world.kill(process);
});

Deno.test("chooseLeaders() applies all of 10,100 reassignments, at most 5,000 at a time", async () => {
  const world = await worldOf([0]);
  const process = world.processes.get(0)!;
  const { cluster, membership } = process.node!;
  const names = Array.from({ length: 101 }, (_, index) => `t${index}`);
  for (const name of names) world.createTopic(process, name, 100);
  while (names.some((name) => cluster.leadershipOf(name, 99) === null)) await world.pass(500);
  const chosen = names.flatMap((topic) =>
    [...Array(100).keys()].map((partition) => ({ topic, partition, replicas: [0] }))
  );
  let mostPending = 0;
  const wish = membership.report.chooseLeaders.bind(membership.report);
  membership.report.chooseLeaders = (leaderChoices) => {
    mostPending = Math.max(mostPending, membership.report.pendingChoices + leaderChoices.length);
    return wish(leaderChoices);
  };
  void cluster.chooseLeaders(chosen);
  await world.pass(2000);
  assert.equal(mostPending, 5000);
  assert.equal(chosen.filter(({ topic, partition }) => cluster.leadershipOf(topic, partition)?.chosen !== 0).length, 0);
  world.kill(process);
});

async function worldOf(nodeIds: readonly number[]): Promise<ClusterWorld> {
  const world = new ClusterWorld(1, 3000, {}, { isOneMachine: true });
  await world.prepare();
  for (const nodeId of nodeIds) {
    world.start(nodeId);
    await world.pass(1000);
  }
  world.createTopic(world.processes.get(0)!, "orders", 1);
  await world.pass(1000);
  return world;
}

for (const fate of ["dead", "paused"]) {
  Deno.test(`A stale reassignment request of a ${fate} broker does not override a later one`, async () => {
    const world = await worldOf([0, 1, 2]);
    const asked = world.processes.get(2)!;
    const choose = (through: number, leader: number) => {
      const chosen = [{ topic: "orders", partition: 0, replicas: [leader] }];
      void world.processes.get(through)!.node!.cluster.chooseLeaders(chosen);
      return world.pass(2000);
    };
    asked.node!.leadership.apply = () => {};
    await choose(2, 1);
    if (fate === "dead") world.kill(asked);
    else asked.gate.pause();
    await world.pass(5000);
    await choose(0, 0);
    if (fate === "paused") asked.gate.resume();
    await world.pass(5000);
    assert.deepEqual(world.leaders("orders", 0).map(({ nodeId }) => nodeId), [0]);
    for (const process of world.processes.values()) world.kill(process);
  });
}

Deno.test("A broker stops at once if an operator has drained all the others", async () => {
  const world = await worldOf([0, 1]);
  void requestDrain(world.disk, "/data", 1);
  await world.pass(5000);
  world.terminate(world.processes.get(0)!);
  await world.pass(1000);
  assert.deepEqual([...world.processes.keys()], [1]);
  world.kill(world.processes.get(1)!);
});

for (const order of [[0, 1, 2], [2, 1, 0]]) {
  Deno.test(`Manifests and producer snapshots are current after overlapping stops of brokers ${order}`, async () => {
    const partitions = [...Array(9).keys()];
    for (const gapMs of [0, 1, 10, 30, 100]) {
      const world = await worldOf([0, 1, 2]);
      world.createTopic(world.processes.get(0)!, "busy", partitions.length);
      await world.pass(1000);
      for (const index of partitions) world.produce(world.leaders("busy", index)[0], "busy", index);
      await world.pass(200);
      for (const nodeId of order) {
        world.terminate(world.processes.get(nodeId)!);
        await world.pass(gapMs);
      }
      while (world.processes.size > 0) await world.pass(100);
      for (const folder of partitions.map((index) => `/data/busy/${index}`)) {
        const { value: manifest } = await readManifest(world.disk, folder);
        const { value: snapshot } = await readSnapshot(world.disk, folder);
        assert.deepEqual([manifest?.highWatermark, snapshot?.offset], [1, 1], `${folder}, ${gapMs} ms apart`);
      }
    }
  });
}
