/** A restore or undelete replaces a live topic, while producers write and brokers die. */

import assert from "node:assert/strict";
import { existsSync, readdirSync, rmSync } from "node:fs";
import { planCopy, planUndeletion } from "../../../../lib/admin/operations/changes/recovery.ts";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import type { BrokerInternals } from "../../../../lib/broker/instruments.ts";
import { ClusterClient } from "../../../../lib/network/client/cluster_client.ts";
import { ZERO_UUID } from "../../../../lib/protocol/schema.ts";
import { DiskError } from "../../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { steadyClock } from "../../../support/brokers/steady_clock.ts";
import { batchOf, WireBroker } from "../../../support/brokers/wire_broker.ts";
import { committedValues } from "../../../support/clients/committed_values.ts";
import { LooseClient } from "../../../support/clients/loose_client.ts";
import { asItIs, tryOperation } from "../../../support/clients/operations.ts";
import { TransactionalClient } from "../../../support/clients/transactional_client.ts";
import { admin, adminText, tryAdmin } from "../../../support/processes/admin.ts";
import { until } from "../../../support/processes/broker_process.ts";
import { intercept } from "../../../support/volumes/intercept.ts";
import { temporaryFolder } from "../../../support/volumes/temporary_folder.ts";

const RESTORE = { topic: "t", newName: "t", snapshot: "s", replaces: true };

/** A broker whose calls to the volume can be held, and which can die. */
class Node {
  wire!: WireBroker;
  internals!: BrokerInternals;
  #isDead = false;
  #hold: { matches(call: string): boolean; reached(): void; released: Promise<void> } | undefined;

  static async start(folder: string, nodeId: number, settings = {}): Promise<Node> {
    const node = new Node();
    const disk = intercept(realDisk, async ({ name, args, proceed }) => {
      const hold = node.#hold;
      if (hold?.matches(`${name} ${args.slice(0, 2).filter((one) => typeof one === "string").join(" ")}`)) {
        node.#hold = undefined;
        hold.reached();
        await hold.released;
      }
      if (node.#isDead) throw new DiskError("io", name, "after the crash");
      return await proceed();
    });
    const instruments = { coordinatorClock: steadyClock, wrap: (one) => one, attach: (all) => node.internals = all };
    const own = { "log.dir": folder, "node.id": nodeId, "broker.session.timeout.ms": 8000, ...settings };
    node.wire = await WireBroker.start(own, { disk, instruments });
    return node;
  }

  /** Resolves, when the next such call is about to be made, to the function that lets it go on. */
  holdAt(pattern: RegExp): Promise<() => void> {
    const { promise: released, resolve: release } = Promise.withResolvers<void>();
    return new Promise((resolve) => {
      this.#hold = { matches: (call) => pattern.test(call), reached: () => resolve(release), released };
    });
  }

  async kill(release = () => {}): Promise<void> {
    this.#isDead = true;
    release();
    await this.internals.closeSockets();
    await this.wire.stop().catch(() => {});
  }
}

class World implements AsyncDisposable {
  readonly #root = temporaryFolder();
  readonly folder = this.#root.path;
  readonly nodes: Node[] = [];

  /** Topic `t` has one partition on each broker, with "old" in the snapshot `s`, and "new" after it. */
  static async open(brokers: number, settings = {}): Promise<World> {
    const world = new World();
    while (world.nodes.length < brokers) world.nodes.push(await Node.start(world.folder, world.nodes.length, settings));
    await until(
      () => world.nodes.every(({ internals }) => internals.broker.cluster.nodeIds().length === brokers),
      "all",
    );
    await world.wire.createTopic("t", { "retention.ms": "-1" }, 2);
    for (const partition of [0, 1]) await world.write("old", partition);
    await admin("snapshots create s", world.wire);
    await world.write("new", 0);
    return world;
  }

  get wire(): WireBroker {
    return this.nodes[0].wire;
  }

  partitionOn(nodeId: number): number {
    return [0, 1].find((index) => this.nodes[nodeId].internals.broker.partitions.get("t", index))!;
  }

  #leaderOf(partition: number): WireBroker | undefined {
    return this.nodes.find(({ internals }) => internals.broker.partitions.get("t", partition)?.isLeaving === false)
      ?.wire;
  }

  write(value: string, partition: number): Promise<void> {
    const attempt = async () => await this.#leaderOf(partition)?.produce("t", batchOf([value]), { partition });
    return until(async () => (await attempt())?.errorCode === ErrorCode.NONE, `a write of ${value}`);
  }

  async valuesOf(partition: number): Promise<string> {
    await until(
      async () => (await this.#leaderOf(partition)?.fetch("t", 0, { partition }))?.errorCode === 0,
      "a leader",
    );
    const wire = this.#leaderOf(partition)!;
    return (await committedValues((offset) => wire.fetch("t", offset, { partition, isolationLevel: 1 }))).join();
  }

  /** Runs on broker 0. */
  async restore(more = {}) {
    const client = await this.wire.connect();
    return await tryOperation(client, "CloneTopic", { ...RESTORE, ...more }, await asItIs(client, "t"));
  }

  hasEnded(): Promise<void> {
    return until(() => !readdirSync(this.folder).some((name) => name.startsWith(".replacement@")), "the end");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.allSettled(this.nodes.map(({ wire }) => wire.stop()));
    this.#root[Symbol.dispose]();
  }
}

const STAGING = /^makeFolder .*\.new-/;
const DELETION = /^makeFolder \S+\.deleted$/;
const PUBLICATION = /^rename \S+\.new-[0-9a-f-]+ /;

async function commit(wire: WireBroker, groupId: string, committedOffset: number): Promise<void> {
  const request = { groupId, topics: [{ name: "t", partitions: [{ committedOffset, committedMetadata: "map" }] }] };
  const attempt = () => new LooseClient(wire.client).call("OffsetCommit", request, 8);
  await until(async () => (await attempt()).topics[0].partitions[0].errorCode === 0, "a commit");
}

async function commitOf(wire: WireBroker, groupId: string, name = "t"): Promise<string> {
  const request = { groupId, topics: [{ name, partitionIndexes: [0] }] };
  const { topics: [{ partitions: [one] }] } = await new LooseClient(wire.client).call("OffsetFetch", request, 7);
  return `${one.committedOffset} ${one.metadata}`;
}

Deno.test("After a death between the two renames, no producer creates the topic, and another broker finishes", async () => {
  await using world = await World.open(2, { "delete.topic.retention.ms": 0 });
  const [first, second] = world.nodes;
  const holding = first.holdAt(PUBLICATION);
  void world.restore().catch(() => {});
  const release = await holding;
  assert.ok(!existsSync(`${world.folder}/t`));
  await world.nodes.shift()!.kill(release);
  const metadata = { topics: [{ name: "t" }], allowAutoTopicCreation: true };
  await until(async () => {
    await new LooseClient(second.wire.client).call("Metadata", metadata, 9);
    return existsSync(`${world.folder}/t`);
  }, "the topic");
  await world.hasEnded();
  await world.write("later", 0);
  assert.deepEqual([await world.valuesOf(0), await world.valuesOf(1)], ["old,later", "old"]);
  assert.equal(second.internals.broker.topics.get("t")!.overrides.get("retention.ms"), -1);
});

Deno.test("The new topic takes no record and tells no group its offset until the offsets are restored", async () => {
  await using world = await World.open(1);
  await commit(world.wire, "g", 1);
  await admin("snapshots create committed", world.wire);
  const { topics } = world.nodes[0].internals.broker;
  const formerId = topics.get("t").topicId;
  const holding = world.nodes[0].holdAt(/^remove \S+\.sealed-/);
  const restoring = world.restore({ snapshot: "committed" });
  const release = await holding;
  assert.notEqual(topics.get("t").topicId, formerId);
  const request = { groupId: "g", topics: [{ name: "t", partitionIndexes: [0] }] };
  const fetched = await new LooseClient(world.wire.client).call("OffsetFetch", request, 7);
  const produced = await world.wire.produce("t", batchOf(["early"]));
  release();
  assert.deepEqual(
    [fetched.errorCode, produced.errorCode],
    [ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, ErrorCode.NOT_LEADER_OR_FOLLOWER],
  );
  assert.equal((await restoring).errorMessage, null);
  assert.equal(await commitOf(world.wire, "g"), "1 map");
  assert.equal((await world.wire.produce("t", batchOf(["late"]))).errorCode, ErrorCode.NONE);
});

Deno.test("After a death before the deletion, another broker takes the replacement back", async () => {
  await using world = await World.open(2);
  const holding = world.nodes[0].holdAt(DELETION);
  void world.restore().catch(() => {});
  const release = await holding;
  await world.nodes.shift()!.kill(release);
  await world.hasEnded();
  await world.write("later", 0);
  assert.equal(await world.valuesOf(0), "old,new,later");
  await until(() => readdirSync(`${world.folder}/.deleted`).length === 0, "the removal of the new topic");
});

Deno.test("A restore notices a record whose broker has died since", async () => {
  await using world = await World.open(2);
  const holding = world.nodes[0].holdAt(STAGING);
  const restoring = world.restore();
  const release = await holding;
  const partition = world.partitionOn(1);
  await world.write("late", partition);
  await world.nodes.pop()!.kill();
  release();
  assert.match((await restoring).errorMessage, /a producer is writing to t/);
  await world.write("later", partition);
  assert.match(await world.valuesOf(partition), /late,later$/);
});

Deno.test("A broker that starts during a replacement takes no record for the topic", async () => {
  await using world = await World.open(2);
  // The last step before the deletion that does not hold the change lock.
  const { coordinatorCalls } = world.nodes[0].internals.broker.recovery.options;
  const abort = coordinatorCalls.abortTransactionsIn.bind(coordinatorCalls);
  const [reached, { promise: released, resolve: release }] = [0, 1].map(() => Promise.withResolvers<void>());
  coordinatorCalls.abortTransactionsIn = (...args) => abort(...args).then(reached.resolve).then(() => released);
  const restoring = world.restore();
  await reached.promise;
  const other = world.nodes[1];
  await other.wire.restart();
  await until(async () => (await tryAdmin("rebalance", world.wire)).code === 0 && world.partitionOn(1) >= 0, "a move");
  await other.wire.opened("t", world.partitionOn(1), other.wire.client);
  const { errorCode } = await other.wire.produce("t", batchOf(["lost"]), { partition: world.partitionOn(1) });
  release();
  assert.equal((await restoring).errorMessage, null);
  assert.equal(errorCode, ErrorCode.NOT_LEADER_OR_FOLLOWER);
  await world.write("later", 1);
  assert.equal(await world.valuesOf(1), "old,later");
});

Deno.test("A sealed topic joins no transaction, and one that was open is aborted", async () => {
  await using world = await World.open(1);
  const { transactions } = world.nodes[0].internals.broker;
  const [early, late] = await Array.fromAsync(["early", "late"], async (id) => {
    const producer = await transactions.of(id).init(id, { expected: null, timeoutMs: 60_000 });
    return () => transactions.of(id).add(id, producer, [{ topic: "t", partition: 0 }]);
  });
  assert.equal(await early(), ErrorCode.NONE);
  const holding = world.nodes[0].holdAt(/^refresh \S+\.deleted$/);
  const restoring = world.restore();
  const release = await holding;
  assert.equal(await late(), ErrorCode.CONCURRENT_TRANSACTIONS);
  release();
  assert.equal((await restoring).errorMessage, null);
  assert.equal(await late(), ErrorCode.NONE);
  assert.notEqual(await early(), ErrorCode.NONE);
});

Deno.test("A record after the confirmed ends refuses a replacement, but the marker of a transaction does not", async () => {
  await using world = await World.open(1);
  const { wire } = world;
  const producer = new TransactionalClient(
    { clock: steadyClock, topicIdOf: () => ZERO_UUID, at: () => wire.client },
    "p",
    2,
  );
  await until(async () => await producer.init() === 0, "a producer ID");
  const batch = batchOf(["open"], { ...producer.identity, baseSequence: 0, isTransactional: true });
  const request = { ...wire.produceInput("t", { 0: batch }), transactionalId: "p" };
  const produce = () => new LooseClient(wire.client).call("Produce", request, 12);
  await until(async () => (await produce()).responses[0].partitionResponses[0].errorCode === 0, "a write");
  assert.equal(await producer.end(false), 0);
  assert.match((await world.restore({ endOffsets: [2, 1] })).errorMessage, /a producer is writing to t/);
  assert.equal((await world.restore({ endOffsets: [3, 1] })).errorMessage, null);
});

Deno.test("A setting that is changed during a restore is not lost", async () => {
  await using world = await World.open(2);
  const holding = world.nodes[0].holdAt(STAGING);
  const restoring = world.restore();
  const release = await holding;
  const { topics } = world.nodes[1].internals.broker;
  await topics.configure(topics.get("t")!, ({ overrides }) => new Map([...overrides, ["retention.bytes", 1 << 30]]));
  release();
  assert.match((await restoring).errorMessage, /t was changed meanwhile/);
  assert.equal(await world.valuesOf(0), "old,new");
});

Deno.test("A broker of an earlier release keeps a topic from being replaced", async () => {
  await using world = await World.open(2);
  const { participant } = world.nodes[1].internals.broker.snapshots;
  const step = participant.step.bind(participant);
  participant.step = (request) =>
    step(request.step === "measure" ? { ...request, step: "of a later release" } : request);
  const { err } = await tryAdmin("topics restore t --snapshot s --execute", world.wire);
  assert.match(err, /broker 1 runs an earlier release.*finish the upgrade/);
});

Deno.test("A topic with an offline partition is restored from a snapshot, and is not cloned", async () => {
  await using world = await World.open(1);
  const { wire } = world;
  await wire.restart(() => Promise.resolve(rmSync(`${world.folder}/t/1`, { recursive: true })));
  assert.match((await tryAdmin("topics clone t c", wire)).err, /t\/1 is offline/);
  const out = await adminText("topics restore t --snapshot s --execute", wire);
  assert.match(out, /This drops 1 record of t, and an unknown number in what is offline: t\/1/);
  assert.deepEqual([await world.valuesOf(0), await world.valuesOf(1)], ["old", "old"]);
});

Deno.test("A record after the preview refuses its confirmation, for a restore and an undelete", async () => {
  await using world = await World.open(1);
  await world.wire.createTopic("u");
  await world.wire.deleteTopic("u");
  const plans = [
    [planCopy, { kind: "restore", topic: "t", newName: "t", from: { snapshot: "s" } }],
    [planUndeletion, { topic: "u", newName: "t", replaces: true }],
  ];
  const client = new ClusterClient({ bootstrap: [{ host: "127.0.0.1", port: world.wire.port }], timeoutMs: 60_000 });
  using _ = { [Symbol.dispose]: () => client.close() };
  for (const [planner, params] of plans) {
    const plan = await planner(client, params);
    await world.write("late", 1);
    await assert.rejects(planner(client, plan.pinned), /a producer is writing to t/);
    await assert.rejects(plan.run(() => {}), /a producer is writing to t/);
  }
  assert.equal(await world.valuesOf(1), "old,late,late");
});

Deno.test("Commits lose their metadata where a restore cuts the partition back, and keep it in a whole copy", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t", { "retention.ms": "-1" });
  for (const timestamp of [1000, 2000, 3000, 4000]) await wire.append("t", batchOf(["x"], { timestamp }));
  await commit(wire, "before", 1);
  await commit(wire, "beyond", 3);
  const commitsIn = (topic: string) => Array.fromAsync(["before", "beyond"], (group) => commitOf(wire, group, topic));
  await admin("topics clone t whole --groups before,beyond", wire);
  assert.deepEqual(await commitsIn("whole"), ["1 map", "3 map"]);
  await admin(`topics restore t --to-datetime ${new Date(2000).toISOString()} --execute`, wire);
  assert.deepEqual(await commitsIn("t"), ["1 ", "2 "]);
});
