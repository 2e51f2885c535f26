/**
 * The power fails after each disk call of an operation. Afterwards the operation has happened or not, nothing else has
 * changed, and running it again completes it.
 */

import assert from "node:assert/strict";
import { yieldToEventLoop } from "../../../../lib/base/clock.ts";
import type { Broker } from "../../../../lib/broker/handlers/shared/served_broker.ts";
import { createDefaultTopic } from "../../../../lib/broker/handlers/shared/topic_creation.ts";
import { PartitionLog } from "../../../../lib/storage/partition_log.ts";
import { openSimulatedBroker } from "../../../support/brokers/simulated_broker.ts";
import { batchOf, fetchedValues } from "../../../support/brokers/wire_broker.ts";
import { forEachSeed } from "../../../support/seeds.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";

const clone = { topic: "t", newName: "c", snapshot: null, timeMs: -1, groups: ["g"], validateOnly: false };
const ORIGINAL = "t: a,b at 2";

/** `run` skips what it finds done, as a person would. `between` are the pictures that a crash may leave besides `after`. */
const operations: Record<string, { run(broker: Broker): Promise<unknown>; between: string[]; after: string }> = {
  "a deletion and an undelete": {
    async run({ topics, recovery }) {
      if (topics.get("t")) assert.equal(await topics.delete(topics.get("t")!), null);
      const order = { topic: "t", newName: "u", replaces: false, movesGroup: () => true };
      if (!topics.get("u")) await recovery.undelete({ ...order, topicId: (await recovery.deleted())[0].topicId });
    },
    between: [ORIGINAL, ""],
    after: "u: a,b at 2",
  },
  "a snapshot and its clone": {
    async run({ topics, snapshots, recovery }) {
      const { id } = (await snapshots.store.list())[0] ?? await snapshots.take({ kind: "manual", topics: null });
      if (!topics.get("c")) await recovery.clone({ ...clone, snapshot: id });
      await snapshots.store.remove(id);
    },
    between: [ORIGINAL],
    after: `c: a,b at 2; ${ORIGINAL}`,
  },
  "a restore to a time": {
    run: ({ recovery }) => recovery.clone({ ...clone, newName: "t", replaces: true, timeMs: 1 }),
    between: [ORIGINAL],
    after: "t: a at 1",
  },
  "an undelete in the place of a recreated topic": {
    async run(broker) {
      const { topics, recovery } = broker;
      if ((await recovery.deleted()).length === 0) await topics.delete(topics.get("t")!);
      if (!topics.get("t")) await createDefaultTopic(broker, "t");
      const [{ topicId }] = await recovery.deleted();
      await recovery.undelete({ topic: "t", topicId, newName: "t", replaces: true, movesGroup: () => true });
    },
    between: ["", "t:  at undefined"],
    after: ORIGINAL,
  },
};

class World {
  readonly #clock = new SimulatedClock();
  disk: SimulatedDisk;
  /** No controller reads epochs from the disk here, so these stay above those of a topic that comes back. */
  #epoch = 2 ** 30;

  constructor(private readonly random: SeededRandom) {
    this.disk = new SimulatedDisk({ random, clock: this.#clock, syncTurns: 2, isWindows: true });
  }

  /** Cuts the power, and starts a broker. */
  async restart(): Promise<Broker> {
    this.disk = this.disk.restart();
    this.#clock.jumpWall(1000);
    const { disk, random } = this;
    return (await openSimulatedBroker({ disk, random, clock: this.#clock, epoch: this.#epoch += 10_000 })).broker;
  }
}

async function fill(broker: Broker): Promise<void> {
  await broker.disk.syncFolder("data/__cluster");
  await createDefaultTopic(broker, "t");
  const log = await broker.partitions.get("t", 0)!.log() as PartitionLog;
  for (const [at, value] of ["a", "b"].entries()) log.append(batchOf([value], { timestamp: at + 1 }), 1);
  await log.flush();
  const offsets = [{
    topic: "t",
    topicId: broker.topics.get("t")!.topicId,
    partition: 0,
    offset: 2,
    leaderEpoch: -1,
    metadata: "",
  }];
  await broker.groups.of("g").commit({
    groupId: "g",
    memberId: "",
    instanceId: null,
    generationId: -1,
    retentionMs: -1,
    offsets,
  });
}

async function pictureOf({ topics, partitions, groups }: Broker): Promise<string> {
  const pictures = await Array.fromAsync(topics.all(), async ({ name, topicId, isSealed }) => {
    assert.ok(!isSealed, `${name} is still sealed`);
    const log = await partitions.get(name, 0)!.log() as PartitionLog;
    const read = await log.read({ offset: 0, maxBytes: 1000, minOneBatch: true, limit: "highWatermark" });
    const committed = groups.of("g").offsetsOf("g")?.ofTopic(name).find((one) => one.topicId === topicId);
    return `${name}: ${read.kind === "batches" && fetchedValues(read.bytes)} at ${committed?.offset}`;
  });
  return pictures.sort().join("; ");
}

for (const [name, { run, between, after }] of Object.entries(operations)) {
  Deno.test(`After a power failure at any point of ${name}, the operation is complete or can be repeated`, () =>
    forEachSeed(1, async (seed) => {
      for (let calls = 1, hasCrashed = true; hasCrashed; calls++) {
        const world = new World(new SeededRandom(seed * 1000 + calls));
        const first = await world.restart();
        await fill(first);
        world.disk.crashAfter(world.disk.operations + calls);
        const isAnswered = await run(first).then(
          () => true,
          (error) => world.disk.crashed ? false : Promise.reject(error),
        );
        hasCrashed = world.disk.crashed;
        const second = await world.restart();
        const picture = await pictureOf(second);
        if (picture === after) {
          continue;
        }
        assert.ok(!isAnswered && between.includes(picture), `after ${calls} calls: ${picture}`);
        await run(second);
        assert.equal(await pictureOf(await world.restart()), after, `after ${calls} calls`);
      }
    }));
}

Deno.test("After a power failure during EndTxn, a deleted topic records the commit only if the coordinator does", () =>
  forEachSeed(1, async (seed) => {
    for (let calls = 1, hasCrashed = true; hasCrashed; calls++) {
      const world = new World(new SeededRandom(seed * 1000 + calls));
      const first = await world.restart();
      await fill(first);
      const topic = first.topics.get("t")!;
      const coordinator = first.transactions.of("id");
      const producer = await coordinator.init("id", { expected: null, timeoutMs: 60_000 });
      assert.equal(await coordinator.add("id", producer, [{ topic: "t", partition: 0 }]), 0);
      await first.topics.delete(topic);
      world.disk.crashAfter(world.disk.operations + calls);
      void coordinator.end("id", { ...producer, commits: true, protocol: 2 });
      while (!world.disk.crashed && !coordinator.describe("id")!.isIdle) await yieldToEventLoop();
      await coordinator.journal?.append([]).catch(() => {});
      hasCrashed = world.disk.crashed;
      const second = await world.restart();
      const transaction = second.transactions.of("id").describe("id")!;
      while (transaction.isPrepared) await yieldToEventLoop();
      const names = (await world.disk.list(`data/.deleted/t-${topic.topicId}`)).map(({ name }) => name);
      const isCommitted = transaction.state === "CompleteCommit";
      assert.equal(names.includes(`.commit-${producer.producerId}`), isCommitted, `after ${calls} calls`);
    }
  }));
