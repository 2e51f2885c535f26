/** Counts a partition's file operations against the budgets in `file_operations.md`, and tries unsafe shortcuts. */

import assert from "node:assert/strict";
import type { AssignedPartition } from "../../../../lib/broker/partitions/partition.ts";
import { CLEANER_CHECKPOINT_NAME, logFileName, parseWalPointer } from "../../../../lib/partition_state.ts";
import { setBaseOffset } from "../../../../lib/protocol/records/batch.ts";
import { WAL_LIMITS } from "../../../../lib/storage/wal/write_ahead_log.ts";
import { replaceFile, writeSynced } from "../../../../lib/volume/disk/atomic_replace.ts";
import type { FileHandle, SyncHints } from "../../../../lib/volume/disk/disk.ts";
import { compactJson } from "../../../../lib/volume/disk/json_file.ts";
import { openStorage } from "../../../support/brokers/broker_storage.ts";
import { addTopic } from "../../../support/brokers/cluster_state.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { repositoryFolder } from "../../../support/source/source_files.ts";
import { intercept } from "../../../support/volumes/intercept.ts";
import { batchOf, batchOfBytes, numbers, offsetsOf, produce } from "../../storage/support.ts";

const FOLDER = "/data/t/0";
const BUSY_PARTITIONS = WAL_LIMITS.visitsPerSecond + 2;

/** Returns the operations that a section of the page lists, sorted. */
function budgetOf(heading: string): string[] {
  const page = Deno.readTextFileSync(`${repositoryFolder}/tests/quick/broker/partitions/file_operations.md`);
  const section = page.split("\n## ").find((text) => text.startsWith(`${heading}\n`))!;
  const cells = section.match(/^\|[^|]*/gm)!.join();
  return [...cells.matchAll(/(?:(\d) )?`(\w+)`/g)].flatMap(([, count = 1, name]) => Array(+count).fill(name)).sort();
}

/** Brokers on one volume. The first creates the topic `t`. */
class World {
  readonly clock = new SimulatedClock();
  readonly disk = new SimulatedDisk({ random: new SeededRandom(1), clock: this.clock });
  /** The brokers' calls, such as `sync /data/t/0/….log`. */
  calls: string[] = [];
  /** The folders that were synced for other machines to see, which is slow on NFS. */
  readonly visibleSyncs: string[] = [];
  #epoch = 0;

  constructor(readonly partitionCount = BUSY_PARTITIONS, readonly dataFolders = ["/data"]) {}

  /** @param before awaited before each call of this broker */
  async broker(before: (call: string) => unknown = () => {}) {
    const watched = <T extends object>(target: T, ownPath?: string): T =>
      intercept(target, async ({ name, args, proceed }) => {
        const call = `${name} ${ownPath ?? args[0]}`;
        this.calls.push(call);
        if (name === "syncFolder" && !(args[1] as SyncHints)?.skipsVisibility) this.visibleSyncs.push(`${args[0]}`);
        await before(call);
        const result = await proceed();
        return name === "open" ? watched(result as FileHandle, (result as FileHandle).path) : result;
      });
    const epoch = ++this.#epoch;
    const { clock } = this;
    const storage = await openStorage({
      disk: watched(this.disk),
      clock,
      dataFolders: this.dataFolders,
      epoch,
      nodeId: epoch,
    });
    if (storage.topics.get("t") === undefined) await addTopic(storage, "t", this.partitionCount);
    const led = () => [...storage.partitions.all()];
    return {
      ...storage,
      first: () => storage.partitions.get("t", 0)!,
      leadAll: (more?: Partial<AssignedPartition>) =>
        numbers(0, this.partitionCount).reverse().map((index) => storage.lead("t", index, epoch, more)),
      open: () => Promise.all(led().map((partition) => partition.opened())),
      /** Writes a record to each partition, and last to the first, when the WAL is known to be worthwhile. */
      async write(): Promise<void> {
        for (const partition of led()) {
          await partition.opened();
          await produce(partition.openLog!, batchOf(1));
        }
      },
      crash: () => Promise.all([storage.partitions.abandonAll(), storage.wals.sessionLost()]),
    };
  }

  /** Returns a broker whose first partition has one record in the segment, and one only in the WAL. */
  async busyBroker() {
    const broker = await this.broker();
    broker.leadAll();
    await broker.write();
    await broker.first().openLog!.flush();
    await broker.write();
    this.clock.advance(1000);
    await this.disk.settle();
    return broker;
  }

  /** Returns the operations that `event` makes in the first partition's folder, sorted. */
  async operationsOf(event: () => Promise<unknown>): Promise<string[]> {
    this.calls = [];
    await event();
    await this.disk.settle();
    return this.calls.filter((call) => /\/0(\/|$)/.test(call)).map((call) => call.split(" ")[0]).sort();
  }

  async assertBudget(heading: string, event: () => Promise<unknown>): Promise<void> {
    assert.deepEqual(await this.operationsOf(event), budgetOf(heading));
  }
}

Deno.test("A partition's creation, first use and write-back make exactly the documented file operations", async () => {
  const world = new World();
  await world.assertBudget("Creation", () => world.broker());
  const broker = await world.broker();
  broker.leadAll();
  await world.assertBudget("First use", broker.open);
  await world.assertBudget("Joining the write-ahead log", broker.write);
  assert.deepEqual(await world.operationsOf(broker.write), []);
  await world.assertBudget("Copying the pointer", () => Promise.resolve(world.clock.advance(1000)));
  await world.assertBudget("Write-back", () => broker.first().openLog!.flush());
});

Deno.test("A handover makes exactly the documented file operations", async () => {
  const world = new World();
  const former = (await world.busyBroker()).first();
  await world.assertBudget("Relinquish", () => former.relinquish());
  const next = await world.broker();
  next.lead("t", 0, 2, { arrival: { from: "kaas-1", vacancy: undefined, handover: { syncedOffset: 2 } } });
  await world.assertBudget("Takeover after a relinquish", next.open);
  assert.deepEqual(await world.operationsOf(() => next.first().openLog!.tidy()), []);
});

Deno.test("A failover makes exactly the documented file operations, and reads the WAL only once", async () => {
  const world = new World();
  await (await world.busyBroker()).crash();
  const next = await world.broker();
  const [earliest] = next.leadAll();
  world.clock.advance(1);
  await earliest.opened();
  await world.assertBudget("Failover", next.open);
  assert.deepEqual(world.calls.filter((call) => call.includes("wal@kaas/1")), []);
  await world.assertBudget("After a failover", () => next.first().openLog!.tidy());
  await next.write();
  assert.deepEqual(await offsetsOf(next.first().openLog!), [0, 1, 2]);
});

Deno.test("Of the syncs of a partition's folder, only that of a new WAL pointer is visible to other machines", async () => {
  const world = new World();
  const count = () => world.visibleSyncs.filter((folder) => folder === FOLDER).length;
  await (await world.busyBroker()).crash();
  assert.equal(count(), 1);
  const next = await world.broker();
  next.leadAll();
  await next.open();
  await next.first().openLog!.tidy();
  await next.first().relinquish();
  assert.equal(count(), 1);
});

Deno.test("A stop and a restart make exactly the documented file operations", async () => {
  const world = new World();
  const former = await world.busyBroker();
  await world.assertBudget("Relinquish", () => former.partitions.relinquishAll());
  const next = await world.broker();
  next.leadAll();
  await world.assertBudget("Takeover after a relinquish", next.open);
});

for (const isCompacted of [false, true]) {
  Deno.test(`A takeover makes the same file operations for 2 and 1,000 ${isCompacted ? "compacted " : ""}segments`, async () => {
    const costsWith = async (segments: number) => {
      const world = new World(1);
      let leader = await world.broker();
      for (const offset of numbers(0, segments - 1)) {
        const file = { path: `${FOLDER}/${logFileName(0, offset)}`, bytes: batchOf(1) };
        setBaseOffset(file.bytes, 0, offset);
        await writeSynced(world.disk, file.path, file);
      }
      if (isCompacted) {
        await replaceFile(world.disk, `${FOLDER}/${CLEANER_CHECKPOINT_NAME}`, compactJson({ cleanedUpTo: 0 }));
      }
      leader.leadAll();
      await leader.write();
      const costs = [];
      for (const ending of ["stop", "stop", "crash"]) {
        await (ending === "crash" ? leader.crash() : leader.first().relinquish());
        leader = await world.broker();
        leader.leadAll();
        costs.push(await world.operationsOf(leader.write));
      }
      assert.deepEqual(await offsetsOf(leader.first().openLog!, segments - 2), numbers(segments - 2, 5));
      assert.equal(await leader.first().sizeBytes(), (segments + 3) * batchOf(1).length);
      return costs;
    };
    assert.deepEqual(await costsWith(1000), await costsWith(2));
  });
}

Deno.test("A takeover rereads the former leader's WAL if it was read before the partition was assigned", async () => {
  const world = new World();
  const former = await world.busyBroker();
  const next = await world.broker();
  await former.partitions.drop("t", 1);
  await next.lead("t", 1, 2).opened();
  await former.write();
  await former.crash();
  await next.lead("t", 0, 2).opened();
  assert.deepEqual(await offsetsOf(next.first().openLog!), [0, 1, 2]);
});

/** Starts a takeover of the first partition that pauses before a call. Returns a function that lets the takeover end. */
async function pausedTakeover(world: World, pausedAt: RegExp): Promise<() => Promise<void>> {
  const resumed = Promise.withResolvers<void>();
  const broker = await world.broker((call) => pausedAt.test(call) && resumed.promise);
  const opening = broker.lead("t", 0, 2).opened();
  await world.disk.settle();
  assert.equal(broker.first().state, "opening");
  return async () => {
    resumed.resolve();
    await opening;
    assert.equal(broker.first().openLog, null);
  };
}

Deno.test("A paused takeover cannot begin a segment that would hide what its successor has served", async () => {
  const world = new World();
  const former = await world.busyBroker();
  const resume = await pausedTakeover(world, new RegExp(`^open .*${logFileName(2, 2)}`));
  await former.write();
  await former.crash();
  const successor = await world.broker();
  await successor.lead("t", 0, 3).opened();
  assert.deepEqual(await offsetsOf(successor.first().openLog!), [0, 1, 2]);
  await resume();
  await successor.lead("t", 0, 4).opened();
  assert.deepEqual(await offsetsOf(successor.first().openLog!), [0, 1, 2]);
});

Deno.test("A paused takeover does not replay into the segment of a recreated topic", async () => {
  const world = new World();
  await (await world.busyBroker()).crash();
  const path = `${FOLDER}/${logFileName(1, 0)}`;
  const resume = await pausedTakeover(world, new RegExp(`^open ${path}`));
  await world.disk.rename("/data/t", "/deleted");
  const recreated = await world.broker();
  await recreated.lead("t", 0, 1).opened();
  await produce(recreated.first().openLog!, batchOfBytes(500));
  const before = await world.disk.readFile(path);
  await resume();
  assert.deepEqual(await world.disk.readFile(path), before);
});

Deno.test("A partition that is only read, or gets only large batches, does not use the broker's WAL", async () => {
  const world = new World();
  const broker = await world.busyBroker();
  await broker.first().relinquish();
  await broker.lead("t", 0, 2).opened();
  await offsetsOf(broker.first().openLog!);
  for (let count = 0; count < 3; count++) await produce(broker.first().openLog!, batchOfBytes(500_000));
  assert.deepEqual((await world.disk.list(FOLDER)).filter(({ name }) => parseWalPointer(name)), []);
});

Deno.test("Concurrent takeovers are limited, and hung ones give up their slots", async () => {
  const world = new World(200);
  const hang = new Promise(() => {});
  const broker = await world.broker((call) => /^list \/data\/t\/1\d\d$/.test(call) && hang);
  const partitions = broker.leadAll();
  const begun = () => world.calls.filter((call) => /^makeFolder .*owner\.leader/.test(call)).length;
  const firstOpened = Promise.race(partitions.map((partition) => partition.opened())).then(begun);
  for (let step = 0; step < 2; step++) {
    await world.disk.settle();
    world.clock.advance(500);
  }
  await world.disk.settle();
  assert.ok(await firstOpened < 150, "the first has ended before the last began");
  assert.equal(partitions.filter(({ state }) => state === "leading").length, 100);
});

Deno.test("Takeovers in a hung data folder do not hold up those in another", async () => {
  const world = new World(140, ["/data", "/other"]);
  const broker = await world.broker((call) => /^makeFolder \/other.*owner/.test(call) && new Promise(() => {}));
  const partitions = broker.leadAll();
  for (const partition of partitions) void partition.opened();
  await world.disk.settle();
  assert.equal(partitions.filter(({ state }) => state === "leading").length, 70);
});
