import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import type { AssignedPartition, Partition } from "../../../../lib/broker/partitions/partition.ts";
import type { TopicSettingName } from "../../../../lib/config/topic_settings.ts";
import { buildBatch } from "../../../../lib/protocol/records/record.ts";
import { PartitionLog } from "../../../../lib/storage/partition_log.ts";
import { readManifest } from "../../../../lib/storage/side_files/manifest.ts";
import { readSnapshot } from "../../../../lib/storage/side_files/producer_snapshot.ts";
import { folderOf } from "../../../../lib/volume/disk/atomic_replace.ts";
import { DiskError, ignoreDiskError } from "../../../../lib/volume/disk/disk.ts";
import { openStorage } from "../../../support/brokers/broker_storage.ts";
import { addTopic } from "../../../support/brokers/cluster_state.ts";
import { until } from "../../../support/processes/broker_process.ts";
import { Unhandled } from "../../../support/processes/unhandled.ts";
import { HandleRegistry } from "../../../support/volumes/handle_registry.ts";
import { parseUnchecked } from "../../../support/volumes/json_files.ts";
import { temporaryFolder } from "../../../support/volumes/temporary_folder.ts";
import { loggedLines } from "../../network/server/toy_broker.ts";
import { append, batchOf, failing, HookedDisk, ManualClock, offsetsOf, produce } from "../../storage/support.ts";

/** Opens a broker's storage and creates the topic `t`, on a disk whose operations can be made to fail or to wait. */
async function openWorld(root: string, epoch: number) {
  const clock = new ManualClock();
  const hooked = new HookedDisk();
  const disk = new HandleRegistry(hooked);
  const { logged, logger } = loggedLines();
  const storage = await openStorage({ disk, clock, logger, dataFolders: [root], epoch });
  await addTopic(storage, "t");
  await storage.lock.stop();
  await storage.topicStore.leftovers.settled();
  hooked.operations.length = 0;
  const folder = `${root}/t`;
  return {
    ...storage,
    clock,
    hooked,
    disk,
    logged,
    folder,
    lead(index: number, epoch = 1, more?: Partial<AssignedPartition>): Partition {
      Deno.mkdirSync(`${folder}/${index}`, { recursive: true });
      return storage.lead("t", index, epoch, more);
    },
    /** Returns the indexes of the partitions that were released, once for each release. */
    released: () => storage.membership.report.released.map(({ partition }) => partition),
    async configure(name: TopicSettingName, value: string): Promise<void> {
      await storage.topics.configure(storage.topics.get("t")!, () => new Map([[name, value]]));
      storage.partitions.applyConfig("t");
    },
  };
}

const ARRIVAL = { from: "kaas-1", vacancy: undefined, handover: undefined };

type World = Awaited<ReturnType<typeof openWorld>>;

async function withPartitions(test: (world: World) => Promise<void>): Promise<void> {
  using root = temporaryFolder();
  const world = await openWorld(root.path, 1);
  await test(world);
  await world.partitions.abandonAll();
  await world.stop();
  assert.deepEqual(world.disk.openPaths(root.path), [], "every handle is closed");
}

/** Lets another broker delete `t`, create it again and write records, without telling `world`. */
async function recreateTopic({ dataFolder, folder }: World, records: number): Promise<void> {
  await Deno.rename(folder, `${dataFolder}/former t`);
  const next = await openWorld(dataFolder, 2);
  await produce(await opened(next.lead(0, 0)), batchOf(records));
  await next.partitions.abandonAll();
  await next.stop();
}

async function opened(partition: Partition): Promise<PartitionLog> {
  const log = await partition.log();
  assert.ok(log instanceof PartitionLog, `refused by ${log}`);
  return log;
}

Deno.test("A partition's log is opened once, on first use, and is then returned synchronously", async () => {
  await withPartitions(async (world) => {
    const partition = world.lead(0);
    assert.deepEqual([partition.state, partition.openLog], ["unopened", null]);
    assert.deepEqual(world.hooked.operations, [], "nothing is touched before");
    const asked = [partition.log(), partition.log()];
    assert.equal(partition.state, "opening");
    const [first, second] = await Promise.all(asked);
    assert.equal(first, second);
    assert.equal(partition.state, "leading");
    assert.equal(partition.log(), first);
  });
});

Deno.test("A burst of requests for unopened partitions opens a limited number of others in advance", async () => {
  await withPartitions(async (world) => {
    const all = Array.from({ length: 60 }, (_, index) => world.lead(index));
    const touched = () => all.filter(({ state }) => state !== "unopened").length;
    await opened(all[0]);
    world.clock.advance(1001);
    for (const partition of all.slice(1, 8)) await opened(partition);
    await all[8].opened();
    assert.equal(touched(), 9);
    await opened(all[9]);
    assert.equal(touched(), 9 + 32);
  });
});

Deno.test("A partition that is slow to open returns NOT_LEADER_OR_FOLLOWER, and does not block others", async () => {
  await withPartitions(async (world) => {
    const letGo = Promise.withResolvers<void>();
    world.hooked.hook = (operation, path) => operation === "list" && path.endsWith("/0") ? letGo.promise : undefined;
    const slow = world.lead(0);
    const asked = slow.log();
    await opened(world.lead(1));
    world.clock.advance(400);
    assert.equal(await asked, ErrorCode.NOT_LEADER_OR_FOLLOWER);
    assert.equal(slow.state, "opening");
    letGo.resolve();
    await slow.opened();
    assert.ok(slow.log() instanceof PartitionLog);
  });
});

Deno.test("A failed takeover is logged, returns KAFKA_STORAGE_ERROR during a backoff, and is then retried", async () => {
  await withPartitions(async (world) => {
    world.hooked.hook = failing("open-create", /\.log\./);
    // After repeated stalls, the backoff delays the release of the epoch until after the next attempt.
    for (const epoch of [1, 2, 3]) await world.lead(0, epoch).opened();
    const partition = world.lead(0, 4);
    assert.equal(await partition.log(), ErrorCode.KAFKA_STORAGE_ERROR);
    assert.equal(partition.state, "stalled");
    assert.deepEqual(world.released(), [0]);
    assert.ok(world.logged.some(({ message }) => message === "cannot open partition"));
    world.hooked.hook = () => {};
    const operations = world.hooked.operations.length;
    assert.equal(await partition.log(), ErrorCode.KAFKA_STORAGE_ERROR);
    assert.equal(world.hooked.operations.length, operations);
    world.clock.advance(2_000);
    await opened(partition);
  });
});

Deno.test("A partition that has released its leadership reopens only with a new leader epoch", async () => {
  await withPartitions(async (world) => {
    const partition = world.lead(0);
    world.hooked.hook = failing("open-create", /\.log\./);
    await partition.log();
    world.hooked.hook = () => {};
    world.clock.advance(2_000);
    assert.equal(await partition.log(), ErrorCode.KAFKA_STORAGE_ERROR);
    await opened(world.lead(0, 2));
  });
});

Deno.test("A partition that is released while it opens never leads", async () => {
  await withPartitions(async (world) => {
    const partition = world.lead(0);
    world.hooked.hook = () => void partition.release();
    assert.equal(await partition.log(), ErrorCode.KAFKA_STORAGE_ERROR);
  });
});

Deno.test("A takeover that fails after its partition was dropped reports no stall to the controller", async () => {
  await withPartitions(async (world) => {
    world.hooked.hook = (operation, path) => {
      void world.partitions.drop("t", 0);
      return failing("list", /./)(operation, path);
    };
    await world.lead(0).opened();
    assert.deepEqual(world.released(), []);
  });
});

Deno.test("A partition whose folder is missing returns KAFKA_STORAGE_ERROR, and does not recreate it", async () => {
  await withPartitions(async (world) => {
    for (const epoch of [1, 2, 3]) {
      const partition = world.lead(0, epoch);
      Deno.removeSync(partition.folder, { recursive: true });
      assert.equal(await partition.log(), ErrorCode.KAFKA_STORAGE_ERROR);
      assert.throws(() => Deno.statSync(partition.folder), Deno.errors.NotFound);
    }
  });
});

Deno.test("A stalled partition releases leadership once, serves reads, and recovers in the next epoch", async () => {
  await withPartitions(async (world) => {
    const partition = world.lead(0);
    const log = await opened(partition);
    await produce(log, batchOf(2));
    world.hooked.hook = failing("sync", /\.(log|wal)$/);
    assert.equal(await log.durable(append(log, batchOf(1)).ticket), ErrorCode.KAFKA_STORAGE_ERROR);
    assert.equal(partition.state, "stalled");
    assert.deepEqual(world.released(), [], "told when somebody asks");
    world.clock.advance(2_000);
    for (let asked = 0; asked < 3; asked++) assert.equal(partition.log(), log);
    world.clock.advance(2_000);
    assert.deepEqual(world.released(), [0]);
    partition.log();
    world.clock.advance(2_000);
    assert.deepEqual(world.released(), [0]);
    const refused = log.append(batchOf(1), 5_000);
    assert.ok(refused.kind === "refused" && refused.errorCode === ErrorCode.KAFKA_STORAGE_ERROR);
    assert.deepEqual(await offsetsOf(log), [0, 1]);

    world.hooked.hook = () => {};
    const healed = await opened(world.lead(0, 2));
    assert.deepEqual((await offsetsOf(healed)).slice(0, 2), [0, 1]);
    await produce(healed, batchOf(1));
    assert.equal(healed.leaderEpoch, 2);
  });
});

Deno.test("A partition opens with a new leader epoch only after the previous epoch's log has closed", async () => {
  await withPartitions(async (world) => {
    const before = world.lead(0, 1);
    const log = await opened(before);
    const letGo = Promise.withResolvers<void>();
    world.hooked.hook = (operation) => operation === "sync" ? letGo.promise : undefined;
    const syncing = log.durable(append(log, batchOf(1)).ticket);
    const after = world.lead(0, 2);
    assert.equal(before.state, "closed");
    assert.equal(await syncing, ErrorCode.NOT_LEADER_OR_FOLLOWER);
    const asked = after.log();
    world.clock.advance(400);
    assert.equal(await asked, ErrorCode.NOT_LEADER_OR_FOLLOWER);
    world.hooked.hook = () => {};
    letGo.resolve();
    await after.opened();
    assert.equal((await opened(after)).leaderEpoch, 2);
    assert.equal(world.partitions.get("t", 0), after);
  });
});

Deno.test("A partition returns NOT_LEADER_OR_FOLLOWER without a broker session, or if its topic ID differs", async () => {
  await withPartitions(async (world) => {
    let mayLead = false;
    world.membership.confirm = () => mayLead;
    const partition = world.lead(0);
    assert.equal(await partition.log(), ErrorCode.NOT_LEADER_OR_FOLLOWER);
    assert.deepEqual(world.hooked.operations, []);
    mayLead = true;
    const other = world.lead(1, 1, { topicId: crypto.randomUUID() });
    assert.equal(await other.log(), ErrorCode.NOT_LEADER_OR_FOLLOWER);
    assert.deepEqual([...Deno.readDirSync(other.folder)], []);
    await opened(partition);
    mayLead = false;
    assert.equal(partition.log(), ErrorCode.NOT_LEADER_OR_FOLLOWER, "not even what is open");
  });
});

Deno.test("A partition that is closed at the very end of its takeover returns NOT_LEADER_OR_FOLLOWER", async () => {
  await withPartitions(async (world) => {
    const partition = world.lead(0);
    world.hooked.hook = (operation) => {
      if (operation === "syncFolder") void partition.abandon();
    };
    assert.equal(await partition.log(), ErrorCode.NOT_LEADER_OR_FOLLOWER);
  });
});

Deno.test("A partition notifies its watchers when records become readable and when it closes", async () => {
  await withPartitions(async (world) => {
    const partition = world.lead(0);
    const log = await opened(partition);
    const told: string[] = [];
    const watcher = { partitionChanged: ({ state }: Partition) => void told.push(state) };
    partition.watch(watcher);
    await produce(log, batchOf(1));
    await partition.relinquish();
    assert.deepEqual(
      told,
      ["leading", "closed", "closed"],
      "readable; closing wakes twice: the log, then the partition",
    );
    assert.equal(partition.log(), ErrorCode.NOT_LEADER_OR_FOLLOWER);
    partition.unwatch(watcher);
    await partition.abandon();
    assert.equal(told.length, 3);
  });
});

Deno.test("relinquishAll syncs the records of a log whose turn comes late, but writes no side files", async () => {
  await withPartitions(async (world) => {
    const logs = await Array.fromAsync({ length: 70 }, (_, index) => opened(world.lead(index)));
    for (let round = 0; round < 2; round++) await Promise.all(logs.map((log) => produce(log, batchOf(3))));
    const hasPointer = (index) => Deno.readDirSync(`${world.folder}/${index}`).some(({ name }) => /\.wal/.test(name));
    assert.ok(hasPointer(69));
    const closing = world.partitions.relinquishAll();
    world.clock.advance(20_000);
    assert.deepEqual(await closing, []);
    assert.deepEqual(world.disk.openPaths(world.folder), []);
    assert.ok(!hasPointer(69));
    const notedEnd = async (index) => (await readManifest(world.disk, `${world.folder}/${index}`)).value?.highWatermark;
    assert.deepEqual([await notedEnd(0), await notedEnd(69)], [6, 0]);
    const next = await opened(world.lead(69, 2));
    assert.deepEqual([next.highWatermark, next.report.replayedBytes], [6, 0]);
  });
});

Deno.test("relinquishAll writes the manifest of each open partition, even if one of them fails", async () => {
  await withPartitions(async (world) => {
    for (const index of [0, 1, 2]) await produce(await opened(world.lead(index)), batchOf(index + 1));
    world.lead(3);
    world.hooked.hook = failing("rename", /\/1\/manifest\.json$/);
    const failures = await world.partitions.relinquishAll();
    assert.deepEqual(failures.map(({ partition }) => partition.index), [1]);
    for (const index of [0, 2]) {
      const manifest = parseUnchecked(Deno.readTextFileSync(`${world.folder}/${index}/manifest.json`));
      assert.equal(manifest.highWatermark, index + 1);
    }
    assert.deepEqual([...world.partitions.all()], []);
    assert.deepEqual(world.disk.openPaths(world.folder), []);
    assert.deepEqual([...Deno.readDirSync(`${world.folder}/3`)], [], "what was never used was never touched");
  });
});

Deno.test("A partition that is dropped while it opens never leads", async () => {
  await withPartitions(async (world) => {
    const letGo = Promise.withResolvers<void>();
    world.hooked.hook = (operation) => operation === "list" ? letGo.promise : undefined;
    const partition = world.lead(0);
    const asked = partition.log();
    await until(() => world.hooked.operations.some((operation) => operation.startsWith("list")), "the takeover");
    const dropped = world.partitions.drop("t", 0);
    assert.equal(world.partitions.get("t", 0), undefined);
    letGo.resolve();
    await dropped;
    assert.equal(await asked, ErrorCode.NOT_LEADER_OR_FOLLOWER);
    assert.equal(partition.state, "closed");
  });
});

Deno.test("New settings reach the partitions that are open, and those that open later", async () => {
  await withPartitions(async (world) => {
    const log = await opened(world.lead(0));
    await world.configure("segment.bytes", "50");
    const refused = log.append(batchOf(1), 5_000);
    assert.ok(refused.kind === "refused" && refused.errorCode === ErrorCode.RECORD_LIST_TOO_LARGE);
    const later = (await opened(world.lead(1))).append(batchOf(1), 5_000);
    assert.equal(later.kind, "refused");
  });
});

Deno.test("The last write of a handover that hangs is not acknowledged after the partition was abandoned", async () => {
  await withPartitions(async (world) => {
    const partition = world.lead(0);
    const log = await opened(partition);
    const hangs = Promise.withResolvers<void>();
    const letGo = Promise.withResolvers<void>();
    world.hooked.hook = (operation) => {
      if (operation !== "sync") return;
      hangs.resolve();
      return letGo.promise;
    };
    const relinquished = partition.relinquish().catch(ignoreDiskError);
    log.append(buildBatch({ records: [{ value: "late" }] }), 0);
    const answer = log.durable(1);
    await hangs.promise;
    const abandoned = world.partitions.abandonAll();
    letGo.resolve();
    assert.equal(await answer, ErrorCode.NOT_LEADER_OR_FOLLOWER);
    await Promise.all([relinquished, abandoned]);
  });
});

Deno.test("Requests wait five seconds for a new partition to open, but only briefly after one timed out", async () => {
  await withPartitions(async (world) => {
    const slow = Promise.withResolvers<void>();
    const hung = Promise.withResolvers<void>();
    world.hooked.hook = (_, path) => /\/t\/[12]\b/.test(path) ? hung.promise : slow.promise;
    const [first, second] = [0, 1].map((index) => world.lead(index, 0).log());
    world.clock.advance(4999);
    slow.resolve();
    assert.ok(await first instanceof PartitionLog);
    world.clock.advance(1);
    assert.equal(await second, ErrorCode.NOT_LEADER_OR_FOLLOWER);
    const third = world.lead(2, 0).log();
    world.clock.advance(400);
    assert.equal(await third, ErrorCode.NOT_LEADER_OR_FOLLOWER);
    hung.resolve();
  });
});

Deno.test("A partition's size is read from disk once while it is unopened, and from its log once open", async () => {
  await withPartitions(async (world) => {
    const batch = batchOf(1);
    const former = await opened(world.lead(0));
    await former.durable(append(former, batch).ticket);
    const partition = world.lead(0, 2);
    assert.equal(await partition.sizeBytes(), batch.length);
    world.hooked.hook = failing("list", /./);
    assert.equal(await partition.sizeBytes(), batch.length);
    world.hooked.hook = () => {};
    append(await opened(partition), batch);
    assert.equal(await partition.sizeBytes(), 2 * batch.length);
  });
});

Deno.test("Settings that change while a partition is being opened take effect", async () => {
  await withPartitions(async (world) => {
    await world.configure("retention.bytes", "0");
    world.hooked.hook = async (_, path) => {
      if (!path.includes(".log")) return;
      world.hooked.hook = () => {};
      await world.configure("retention.bytes", "-1");
    };
    const log = await opened(world.lead(0));
    await produce(log, batchOf(3));
    assert.equal((await log.enforceRetention()).logStartOffset, 0);
  });
});

/** Takes an empty folder over, and uses its log in all ways that change files. */
async function lifeOf(partition: Partition): Promise<void> {
  const log = await partition.opened().then(() => partition.openLog);
  for (const step of ["roll", "roll", "delete"]) {
    const outcome = log?.append(batchOf(2), 0);
    if (log === null || outcome?.kind !== "appended") return;
    await log.durable(outcome.ticket);
    await (step === "roll" ? log.roll() : log.deleteRecords(5));
  }
  await partition.relinquish().catch(ignoreDiskError);
}

/** Hangs the leader at one operation, and creates the topic again meanwhile. Returns false if it makes fewer. */
async function hangsHarmlessly(epoch: number, hungAt: number, isIdLost: boolean): Promise<boolean> {
  const hung = Promise.withResolvers<string>();
  const resumed = Promise.withResolvers<void>();
  let isRecreated = false;
  let count = 0;
  // Later operations hang too, or they would race with the test's own changes.
  const pass = async (operation: string) => {
    if (count++ < hungAt) return;
    hung.resolve(operation);
    await resumed.promise;
  };
  await withPartitions(async (world) => {
    const { partitions, hooked, clock } = world;
    hooked.hook = (operation, path) => {
      clock.advance(300);
      if (isIdLost && isRecreated && operation === "readFile" && folderOf(path) === world.folder) {
        throw new DiskError("io", operation, path);
      }
      if (!isIdLost || operation === "open-create") return pass(`${operation} ${path}`);
    };
    const life = lifeOf(world.lead(0, epoch));
    const operation = await Promise.race([hung.promise, life]);
    if (operation === undefined) return;
    await hooked.settled();

    await recreateTopic(world, 10);
    isRecreated = true;
    const folder = `${world.folder}/0`;
    const files = () =>
      [...Deno.readDirSync(folder)].map(({ name, isFile }) => [name, isFile && Deno.readFileSync(`${folder}/${name}`)]);
    const before = files();
    resumed.resolve();
    await life;
    await partitions.abandonAll();
    assert.deepEqual(files(), before, operation);
  });
  return isRecreated;
}

Deno.test("A leader that resumes after a hang at any file operation does not change a recreated topic", async () => {
  for (const [epoch, isIdLost] of [[0, false], [1, false], [1, true]] as const) {
    let hungAt = 0;
    while (await hangsHarmlessly(epoch, hungAt, isIdLost)) hungAt++;
    assert.ok(hungAt > 5);
  }
});

Deno.test("An unexpected error in a takeover is reported, and stalls the partition", async () => {
  using unhandled = new Unhandled();
  await withPartitions(async (world) => {
    world.hooked.hook = () => assert.fail();
    const partition = world.lead(0);
    assert.equal(await partition.log(), ErrorCode.KAFKA_STORAGE_ERROR);
    assert.deepEqual([world.released(), unhandled.errors.length], [[0], 1]);
  });
});

Deno.test("A leader that is unaware that its topic was recreated stops acknowledging writes", async () => {
  await withPartitions(async (world) => {
    const { clock } = world;
    const log = await opened(world.lead(0, 0));
    await produce(log, batchOf(3));
    await recreateTopic(world, 1);
    clock.advance(1000);
    await assert.rejects(produce(log, batchOf(1)));
    assert.equal(log.stalled?.kind, "superseded");
  });
});

Deno.test("A leader that is unaware that its topic was recreated does not serve the new topic's records", async () => {
  await withPartitions(async (world) => {
    const { partitions, clock } = world;
    const first = await opened(world.lead(0, 0));
    await produce(first, batchOf(3));
    await first.roll();
    await produce(first, batchOf(1));
    await partitions.relinquishAll();
    const log = await opened(world.lead(0, 1));
    await recreateTopic(world, 3);
    clock.advance(1000);
    const outcome = await log.read({ offset: 0, maxBytes: 1000, minOneBatch: true, limit: "highWatermark" });
    assert.deepEqual(outcome, { kind: "refused", errorCode: ErrorCode.NOT_LEADER_OR_FOLLOWER });
  });
});

Deno.test("The manifest and producer snapshot are current after a handover, also if the successor stops at once", async () => {
  await withPartitions(async (world) => {
    const { partitions, disk, folder } = world;
    const former = world.lead(0);
    await produce(await opened(former), batchOf(1));
    await former.relinquish();
    const syncedOffset = former.syncedOffset!;
    world.lead(0, 2, { arrival: { ...ARRIVAL, handover: { syncedOffset } } });

    assert.deepEqual(await partitions.relinquishAll(), []);
    const { value: manifest } = await readManifest(disk, `${folder}/0`);
    assert.deepEqual([manifest?.epoch, manifest?.highWatermark], [former.leaderEpoch, syncedOffset]);
    assert.equal((await readSnapshot(disk, `${folder}/0`)).value?.offset, syncedOffset);
  });
});

Deno.test("An open partition reports its size although an old segment cannot be measured", async () => {
  await withPartitions(async (world) => {
    const former = world.lead(0, 1);
    const log = await opened(former);
    await produce(log, batchOf(3));
    await log.roll();
    await former.relinquish();

    const partition = world.lead(0, 2);
    await opened(partition);
    world.hooked.hook = failing("stat", /\.log$/);
    assert.equal(await partition.sizeBytes(), batchOf(3).length);
  });
});
