import assert from "node:assert/strict";
import { systemClock } from "../../../../lib/base/clock.ts";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { type Partition, Partitions, type PartitionsOptions } from "../../../../lib/broker/partitions/partitions.ts";
import { StallBackoff } from "../../../../lib/broker/partitions/stall_backoff.ts";
import { buildBatch } from "../../../../lib/protocol/records/record.ts";
import { CommitBarrier } from "../../../../lib/storage/commit_barrier.ts";
import { defaultLogConfig } from "../../../../lib/storage/log/log_config.ts";
import { PartitionLog } from "../../../../lib/storage/partition_log.ts";
import { readManifest } from "../../../../lib/storage/side_files/manifest.ts";
import { readSnapshot } from "../../../../lib/storage/side_files/producer_snapshot.ts";
import { type Disk, DiskError, ignoreDiskError } from "../../../../lib/volume/disk/disk.ts";
import { until } from "../../../support/processes/broker_process.ts";
import { Unhandled } from "../../../support/processes/unhandled.ts";
import { HandleRegistry } from "../../../support/volumes/handle_registry.ts";
import { parseUnchecked } from "../../../support/volumes/json_files.ts";
import { loggedLines } from "../../network/server/toy_broker.ts";
import { append, batchOf, failing, HookedDisk, ManualClock, offsetsOf, produce } from "../../storage/support.ts";

/** Partitions on a folder of their own, whose disk can be made to fail or to wait. */
class World {
  readonly clock = new ManualClock();
  readonly hooked = new HookedDisk();
  readonly disk: Disk = new HandleRegistry(this.hooked);
  readonly stalled: Partition[] = [];
  readonly logged;
  readonly partitions: Partitions;

  constructor(readonly folder: string, options: Partial<PartitionsOptions>) {
    const { logged, logger } = loggedLines();
    this.logged = logged;
    this.partitions = new Partitions({
      disk: this.disk,
      clock: this.clock,
      logger,
      logConfigOf: () => defaultLogConfig,
      onStalled: (partition) => void this.stalled.push(partition),
      ...options,
    });
  }

  lead(index: number, epoch = 1): Partition {
    const folder = `${this.folder}/${index}`;
    Deno.mkdirSync(folder, { recursive: true });
    return this.partitions.lead("t", index, folder, epoch);
  }
}

async function withPartitions(
  test: (world: World) => Promise<void>,
  options: Partial<PartitionsOptions> = {},
): Promise<void> {
  const folder = await Deno.makeTempDir();
  const world = new World(folder, options);
  try {
    await test(world);
    await world.partitions.abandonAll();
    assert.deepEqual((world.disk as HandleRegistry).openPaths(folder), [], "every handle is closed");
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

async function opened(partition: Partition): Promise<PartitionLog> {
  const log = await partition.log();
  assert.ok(log instanceof PartitionLog, `refused by ${log}`);
  return log;
}

Deno.test("A partition is opened when it is first used, once, and is there at once from then on", async () => {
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

Deno.test("Only a burst of first uses by requests opens further partitions, and only so many", async () => {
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

Deno.test("Who asks for a partition that takes long to open is told to come back, others are not held up", async () => {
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

Deno.test("A failed takeover is reported, refused for a while without touching the volume, and tried again", async () => {
  await withPartitions(async (world) => {
    const partition = world.lead(0);
    world.hooked.hook = failing("open-create", /\.log\./);
    assert.equal(await partition.log(), ErrorCode.KAFKA_STORAGE_ERROR);
    assert.equal(partition.state, "unopened");
    assert.deepEqual(world.stalled, [partition]);
    assert.ok(world.logged.some(({ message }) => message === "cannot open partition"));
    world.hooked.hook = () => {};
    const operations = world.hooked.operations.length;
    assert.equal(await partition.log(), ErrorCode.KAFKA_STORAGE_ERROR);
    assert.equal(world.hooked.operations.length, operations);
    world.clock.advance(2_000);
    await opened(partition);
  });
});

Deno.test("A partition that has given its epoch back is not opened under it, since another broker may lead it", async () => {
  await withPartitions(async (world) => {
    const partition = world.lead(0);
    world.hooked.hook = failing("open-create", /\.log\./);
    await partition.log();
    new StallBackoff(world.clock, { release: () => Promise.resolve() }).stalled(partition, () => true);
    world.hooked.hook = () => {};
    world.clock.advance(2_000);
    assert.equal(await partition.log(), ErrorCode.KAFKA_STORAGE_ERROR);
    await opened(world.lead(0, 2));
  });
});

Deno.test("A partition that is released while it opens never leads", async () => {
  await withPartitions(async (world) => {
    const partition = world.lead(0);
    world.hooked.hook = () => void (partition.isReleased = true);
    assert.equal(await partition.log(), ErrorCode.NOT_LEADER_OR_FOLLOWER);
  });
});

Deno.test("A takeover that fails after its partition was dropped reports no stall: the epoch may be another topic's", async () => {
  await withPartitions(async (world) => {
    world.hooked.hook = (operation, path) => {
      void world.partitions.drop("t", 0);
      return failing("list", /./)(operation, path);
    };
    await world.lead(0).opened();
    assert.deepEqual(world.stalled, []);
  });
});

Deno.test("A partition whose folder is gone is refused again and again, and none is made", async () => {
  await withPartitions(async (world) => {
    const partition = world.lead(0);
    Deno.removeSync(partition.folder);
    for (let tries = 0; tries < 3; tries++) {
      assert.equal(await partition.log(), ErrorCode.KAFKA_STORAGE_ERROR);
      world.clock.advance(2_000);
    }
    assert.throws(() => Deno.statSync(partition.folder), Deno.errors.NotFound);
  });
});

Deno.test("A stall is told once in a while, reads go on, and the next epoch heals it without a loss", async () => {
  await withPartitions(async (world) => {
    const partition = world.lead(0);
    const log = await opened(partition);
    await produce(log, batchOf(2));
    world.hooked.hook = failing("sync", /\.log$/);
    assert.equal(await log.durable(append(log, batchOf(1)).ticket), ErrorCode.KAFKA_STORAGE_ERROR);
    assert.equal(partition.state, "stalled");
    assert.deepEqual(world.stalled, [], "told when somebody asks");
    world.clock.advance(2_000);
    for (let asked = 0; asked < 3; asked++) assert.equal(partition.log(), log);
    assert.deepEqual(world.stalled, [partition]);
    world.clock.advance(2_000);
    partition.log();
    assert.deepEqual(world.stalled, [partition, partition]);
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

Deno.test("A partition under a new epoch is opened only after the one before has closed", async () => {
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

Deno.test("Nothing is opened while this broker may not lead, or where the topic is another one", async () => {
  let mayLead = false;
  let present = true;
  const barrier = new CommitBarrier(systemClock, () => mayLead);
  const options = { barrier, isPresent: () => Promise.resolve(present) };
  await withPartitions(async (world) => {
    const partition = world.lead(0);
    assert.equal(await partition.log(), ErrorCode.NOT_LEADER_OR_FOLLOWER);
    assert.deepEqual(world.hooked.operations, []);
    mayLead = true;
    present = false;
    const other = world.partitions.lead("t", 1, world.lead(1).folder, 1, "some-id");
    assert.equal(await other.log(), ErrorCode.NOT_LEADER_OR_FOLLOWER);
    assert.deepEqual([...Deno.readDirSync(other.folder)], []);
    present = true;
    await opened(partition);
    mayLead = false;
    assert.equal(partition.log(), ErrorCode.NOT_LEADER_OR_FOLLOWER, "not even what is open");
  }, options);
});

Deno.test("A partition that is closed at the very end of its takeover hands out no log", async () => {
  await withPartitions(async (world) => {
    const partition = world.lead(0);
    world.hooked.hook = (operation) => {
      if (operation === "syncFolder") void partition.abandon();
    };
    assert.equal(await partition.log(), ErrorCode.NOT_LEADER_OR_FOLLOWER);
  });
});

Deno.test("Who watches is told when records become readable and when the partition closes", async () => {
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

Deno.test("Leaving in order leaves a manifest of everything; one partition's failure does not keep the others", async () => {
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
    assert.deepEqual((world.disk as HandleRegistry).openPaths(world.folder), []);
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
  let segmentBytes = 1_000;
  await withPartitions(async (world) => {
    const log = await opened(world.lead(0));
    segmentBytes = 50;
    world.partitions.applyConfig("t");
    const refused = log.append(batchOf(1), 5_000);
    assert.ok(refused.kind === "refused" && refused.errorCode === ErrorCode.RECORD_LIST_TOO_LARGE);
    const later = (await opened(world.lead(1))).append(batchOf(1), 5_000);
    assert.equal(later.kind, "refused");
  }, { logConfigOf: () => ({ ...defaultLogConfig, segmentBytes }) });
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

Deno.test("A new partition is waited for longer, but the waits for several hung ones do not add up", async () => {
  await withPartitions(async (world) => {
    const slow = Promise.withResolvers<void>();
    const hung = Promise.withResolvers<void>();
    world.hooked.hook = (_, path) => path.startsWith(`${world.folder}/0`) ? slow.promise : hung.promise;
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

Deno.test("An unopened partition is measured once, and an open one by its log", async () => {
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
  let config = { ...defaultLogConfig, retentionBytes: 0 };
  await withPartitions(async (world) => {
    world.hooked.hook = () => {
      world.hooked.hook = () => {};
      config = { ...config, retentionBytes: -1 };
      world.partitions.applyConfig("t");
    };
    const log = await opened(world.lead(0));
    await produce(log, batchOf(3));
    assert.equal((await log.enforceRetention()).logStartOffset, 0);
  }, { logConfigOf: () => config });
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
  let topicId = "old";
  let count = 0;
  const isPresent = async (_: string, id: string) => {
    if (!isIdLost) await pass("read the topic id");
    if (isIdLost && topicId === "new") throw new DiskError("io", "read", "the topic id");
    return id === topicId;
  };
  // Later operations hang too, or they would race with the test's own changes.
  const pass = async (operation: string) => {
    if (count++ < hungAt) return;
    hung.resolve(operation);
    await resumed.promise;
  };
  await withPartitions(async ({ folder: root, partitions, hooked, clock }) => {
    const folder = `${root}/0`;
    await Deno.mkdir(folder);
    hooked.hook = (operation, path) => {
      clock.advance(300);
      if (!isIdLost || operation === "open-create") return pass(`${operation} ${path}`);
    };
    const life = lifeOf(partitions.lead("t", 0, folder, epoch, topicId));
    const operation = await Promise.race([hung.promise, life]);
    if (operation === undefined) return;
    await hooked.settled();

    topicId = "new";
    await Deno.rename(folder, `${root}/deleted`);
    await Deno.mkdir(folder);
    const next = new World(root, {}).partitions;
    await produce(await opened(next.lead("t", 0, folder, 0)), batchOf(10));
    await next.abandonAll();
    const files = () =>
      [...Deno.readDirSync(folder)].map(({ name, isFile }) => [name, isFile && Deno.readFileSync(`${folder}/${name}`)]);
    const before = files();
    resumed.resolve();
    await life;
    await partitions.abandonAll();
    assert.deepEqual(files(), before, operation);
  }, { isPresent });
  return topicId === "new";
}

Deno.test("A leader that hangs at any operation leaves the next topic of that name alone", async () => {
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
    assert.deepEqual([world.stalled, unhandled.errors.length], [[partition], 1]);
  });
});

Deno.test("A leader that has not heard of its topic's successor stops acknowledging, although its path exists again", async () => {
  let topicId = "old";
  await withPartitions(async ({ folder: root, partitions, clock }) => {
    const folder = `${root}/0`;
    await Deno.mkdir(folder);
    const log = await opened(partitions.lead("t", 0, folder, 0, topicId));
    await produce(log, batchOf(3));
    topicId = "new";
    await Deno.rename(folder, `${root}/deleted`);
    await Deno.mkdir(folder);
    const next = new World(root, {}).partitions;
    await produce(await opened(next.lead("t", 0, folder, 0)), batchOf(1));
    await next.abandonAll();
    clock.advance(1000);
    await assert.rejects(produce(log, batchOf(1)));
    assert.equal(log.stalled?.kind, "superseded");
  }, { isPresent: (_, id) => Promise.resolve(id === topicId) });
});

Deno.test("A leader that has not heard of its topic's successor does not serve that topic's records", async () => {
  let topicId = "old";
  await withPartitions(async ({ folder: root, partitions, clock }) => {
    const folder = `${root}/0`;
    await Deno.mkdir(folder);
    const first = await opened(partitions.lead("t", 0, folder, 0, topicId));
    await produce(first, batchOf(3));
    await first.roll();
    await produce(first, batchOf(1));
    await partitions.relinquishAll();
    const log = await opened(partitions.lead("t", 0, folder, 1, topicId));
    topicId = "new";
    await Deno.rename(folder, `${root}/deleted`);
    await Deno.mkdir(folder);
    const next = new World(root, {}).partitions;
    await produce(await opened(next.lead("t", 0, folder, 0)), batchOf(3));
    await next.abandonAll();
    clock.advance(1000);
    const outcome = await log.read({ offset: 0, maxBytes: 1000, minOneBatch: true, limit: "highWatermark" });
    assert.deepEqual(outcome, { kind: "refused", errorCode: ErrorCode.NOT_LEADER_OR_FOLLOWER });
  }, { isPresent: (_, id) => Promise.resolve(id === topicId) });
});

Deno.test("A stop writes the side files of a partition that was handed over and is not open yet", async () => {
  await withPartitions(async (world) => {
    const { partitions, disk, folder } = world;
    const former = world.lead(0);
    await produce(await opened(former), batchOf(1));
    await former.relinquish({ hasSuccessor: true });
    const syncedOffset = former.syncedOffset!;
    Object.assign(world.lead(0, 2), { onOpen() {}, handover: { syncedOffset } });

    assert.deepEqual(await partitions.relinquishAll(), []);
    const { value: manifest } = await readManifest(disk, `${folder}/0`);
    assert.deepEqual([manifest?.epoch, manifest?.highWatermark], [2, syncedOffset]);
    assert.equal((await readSnapshot(disk, `${folder}/0`)).value?.offset, syncedOffset);
  });
});

Deno.test("A stop opens a partition that has just arrived only if its former leader has crashed", async () => {
  await withPartitions(async (world) => {
    const { partitions, disk, folder } = world;
    const [crashed, stopped] = [0, 1].map((index) => world.lead(index));
    for (const former of [crashed, stopped]) await produce(await opened(former), batchOf(1));
    await crashed.abandon();
    await stopped.relinquish();
    for (const index of [0, 1]) world.lead(index, 2).onOpen = () => {};

    assert.deepEqual(await partitions.relinquishAll(), []);
    assert.equal((await readManifest(disk, `${folder}/0`)).value?.epoch, 2);
    assert.equal((await readManifest(disk, `${folder}/1`)).value?.epoch, stopped.leaderEpoch);
  });
});
