/** Takeovers from a leader whose newest records are only in its write-ahead log. */

import assert from "node:assert/strict";
import { sleep } from "../../../../../lib/base/clock.ts";
import { silentLogger } from "../../../../../lib/base/observability/logger.ts";
import { moveToFolder } from "../../../../../lib/broker/partitions/folders/folder_move.ts";
import { DataFolders } from "../../../../../lib/cluster/topics/data_folders.ts";
import { buildBatch } from "../../../../../lib/protocol/records/record.ts";
import { withUnservedLog } from "../../../../../lib/storage/unserved_log.ts";
import { ignoreDiskError } from "../../../../../lib/volume/disk/disk.ts";
import { forEachSeed } from "../../../../support/seeds.ts";
import { DiskWrapper } from "../../../../support/simulation/flawed_disk.ts";
import { DATA, folderOfPartition, type WalNode, WalWorld, type WalWorldOptions } from "./wal_world.ts";

/** Each partition has three acknowledged records, and an empty segment. */
async function withLoggedRecords(options?: WalWorldOptions) {
  const { world, leader } = await WalWorld.create(options);
  for (let round = 0; round < 3; round++) await leader.write();
  return { world, leader };
}

const operations: Record<string, (world: WalWorld, leader: WalNode) => Promise<unknown>> = {
  async "the first commit of a session"(world, leader) {
    await leader.stop();
    await (await world.node(1).lead([0])).write([0]);
  },
  async "commits with new files, write-backs, checkpoints and rolls"(world, leader) {
    for (let round = 0; round < 8; round++) await Promise.all([leader.write(), world.pass(100)]);
  },
  async "commits that overlap each other, a write-back and a roll"(world, leader) {
    leader.disk.before = (call) => call.startsWith("sync") && sleep(world.clock, world.random.between(1, 20));
    const writes = [];
    for (let round = 0; round < 12; round++) {
      writes.push(leader.write());
      await world.pass(3, 1);
    }
    await Promise.all([...writes, world.pass(500, 10)]);
  },
  async "the removal of idle pointers, and their return"(world, leader) {
    await world.pass(31_000, 1000);
    await leader.write();
  },
  async "a write-back that leaves a partition behind"(world, leader) {
    await leader.logs[0].abandon();
    for (let round = 0; round < 3; round++) await Promise.all([leader.write([1], 600), world.pass(100)]);
    await leader.wal.sweep(world.areNeeded);
  },
  async "the replays of two successors, and the sweeps between them"(world, leader) {
    leader.hasSession = false;
    const restarted = await world.node(0).lead([0]);
    await restarted.wal.sweep(world.areNeeded);
    await world.node(1).lead([1]);
    await restarted.wal.sweep(world.areNeeded);
  },
  async "a takeover with the same epoch"(_, leader) {
    await leader.logs[0].abandon();
    await leader.lead([0], leader.logs[0].leaderEpoch);
    await leader.write();
  },
};

for (const [name, operation] of Object.entries(operations)) {
  Deno.test(`A crash after any disk call of ${name} loses nothing, and looks like no damage`, async () => {
    const options = { partitions: 2, setBytes: 1500, config: { segmentBytes: 1500 } };
    await forEachSeed(1, async (seed) => {
      for (let point = 1, hasCrashed = true; hasCrashed; point++) {
        const { world, leader } = await withLoggedRecords({ ...options, seed });
        world.disk.crashAfter(world.disk.operations + point);
        await operation(world, leader).catch(ignoreDiskError);
        hasCrashed = world.disk.crashed;
        assert.ok(hasCrashed || point > 30, "the operation did not happen");
        await (await world.survivesCrash()).write();
        await world.survivesCrash();
      }
    });
  });
}

Deno.test("A crash after any disk call of commits with two pieces of each log loses nothing, and looks like no damage", () =>
  forEachSeed(10, async (seed) => {
    for (let point = 1, hasCrashed = true; hasCrashed; point++) {
      const { world, leader } = await withLoggedRecords({ partitions: 2, seed });
      await leader.slowDown(3);
      world.disk.crashAfter(world.disk.operations + point);
      for (let count = 0; count < 2; count++) await Promise.all([leader.writeWindow(), world.pass(4, 1)]);
      hasCrashed = world.disk.crashed;
      assert.ok(hasCrashed || point > 4, "the commits did not happen");
      await world.survivesCrash();
    }
  }));

/** A leader is paused in a commit and deposed, goes on, and then all machines lose power. */
async function failover(flaw: "none" | "replay" | "sync" | "session check", seed: number): Promise<void> {
  const { world, leader } = await WalWorld.create({ seed });
  if (flaw === "sync") leader.disk.before = (call) => call.endsWith(".wal") && "skip";
  await leader.write();
  const resume = leader.disk.hang(/^write .*wal$/);
  const late = leader.write([0]);
  if (flaw === "sync") await world.crash();
  leader.hasSession = flaw === "session check";
  await world.node(1, flaw === "replay" ? new WithoutPointers(world.disk) : world.disk).lead();
  resume();
  await late;
  await world.survivesCrash();
}

class WithoutPointers extends DiskWrapper {
  override async list(path: string) {
    return (await super.list(path)).filter(({ name }) => !name.endsWith(".wal"));
  }
}

Deno.test("A failover loses no record that was acknowledged from the WAL", () =>
  forEachSeed(10, (seed) => failover("none", seed)));

for (const flaw of ["replay", "sync", "session check"] as const) {
  Deno.test(`The simulation detects lost records in a failover without the WAL's ${flaw}`, async () => {
    await assert.rejects(forEachSeed(10, (seed) => failover(flaw, seed)), /is lost|is missing or damaged/);
  });
}

Deno.test("Records that are only in the WAL survive the loss of a pointer, also in a log that gets no visit", async () => {
  for (const visitsPerSecond of [1, 0]) {
    const { world } = await withLoggedRecords({ partitions: 1, visitsPerSecond });
    const folder = folderOfPartition(0);
    if (visitsPerSecond === 0) await world.pass(1100);
    const { name } = (await world.disk.list(folder)).find(({ name }) => name.endsWith(".wal"))!;
    await world.setFile(`${folder}/${name}`, null);
    await world.survivesCrash();
  }
});

Deno.test("A partition stays offline while its WAL is replaced by an older copy from the same session", async () => {
  const { world, leader } = await withLoggedRecords({ partitions: 1, visitsPerSecond: 1 });
  await world.pass(300);
  const read = async ({ path }: { path: string }) => ({ path, bytes: await world.disk.readFile(path) });
  const older = await Array.fromAsync(await world.walFiles(), read);
  await leader.write();
  await world.pass(1100);
  await world.disk.syncFolder(folderOfPartition(0));
  await world.crash();

  for (const { path, bytes } of older) await world.setFile(path, bytes);
  await assert.rejects(world.node(1).lead(), /the write-ahead log is an older copy/);
});

Deno.test("A successor reads a WAL once for all its partitions, closes it, and keeps the records' epoch", async () => {
  const { world, leader } = await withLoggedRecords({ partitions: 20 });
  for (let round = 0; round < 30; round++) await leader.write();
  const successor = await world.survivesCrash();
  const readBytes = successor.disk.matching(/^read .*wal$/).reduce((sum, { bytes }) => sum + bytes, 0);
  assert.ok(readBytes < 1.1 * await world.walBytes());
  await successor.write();
  const { leaderEpoch: epoch } = leader.logs[0];
  assert.deepEqual(successor.logs[0].endOffsetForEpoch(epoch), { epoch, endOffset: 33 });
  assert.equal(successor.logs[0].epochAt(32), epoch);
  await successor.stop();
  assert.equal(world.disk.openHandles, 0);
});

Deno.test("No record is lost if a new leader is deposed, or the WAL is cleaned up, during a WAL replay", async () => {
  for (const hungCall of [/^write .*log$/, /^read .*wal$/]) {
    const { world } = await withLoggedRecords();
    await world.crash();
    const late = world.node(1);
    const resume = late.disk.hang(hungCall);
    const leading = Promise.allSettled([late.lead([0]), late.lead([1])]);
    await world.disk.settle();
    const restarted = await world.node(0).lead([0, 2]);
    await restarted.write([0, 2]);
    await restarted.wal.sweep(world.areNeeded);
    resume();
    assert.deepEqual((await leading).map(({ status }) => status), ["rejected", "fulfilled"]);
    await world.survivesCrash();
  }
});

Deno.test("A deposed leader acknowledges nothing, and its WAL write-back and cleanup lose no record", async () => {
  const { world, leader } = await withLoggedRecords();
  await leader.logs[0].flush();
  await leader.write();
  leader.hasSession = false;
  await (await world.node(1).lead([0, 1])).write([0, 1]);
  assert.equal(await leader.write([1, 2]), 0);
  await world.pass(31_000);
  await world.node(0).wal.sweep(world.areNeeded);
  await leader.wal.close(() => false);
  await world.survivesCrash();
});

Deno.test("Partitions leave a live broker one at a time, while it continues using its WAL", async () => {
  const { world, leader } = await withLoggedRecords();
  const successor = world.node(1);
  for (const index of [0, 1, 2]) {
    await leader.logs[index].abandon();
    await (await successor.lead([index])).check([index]);
    await leader.write(world.all.slice(index + 1));
  }
  await world.pass(31_000);
  assert.ok(leader.wal.hasLeftovers);
  await leader.wal.sweep(world.areNeeded);
  assert.equal(await world.walBytes(), 0);
  await world.survivesCrash();
});

Deno.test("A volume that fills up before the write-back loses nothing, and the replay waits for room", async () => {
  const { world, leader } = await withLoggedRecords();
  world.disk.capacityBytes = 0;
  await world.pass(31_000);
  assert.equal(leader.logs[0].stalled?.kind, "no-space");
  await leader.check();
  await assert.rejects(world.node(1).lead(), { kind: "no-space" });
  await world.survivesCrash();
});

Deno.test("Producer state, share state and the log start never point past what a successor recovers", async () => {
  const { world, leader } = await withLoggedRecords();
  const batch = () => buildBatch({ producerId: 7, producerEpoch: 0, baseSequence: 0, records: [{ value: "once" }] });
  await leader.logs[1].deleteRecords(2);
  for (const offset of [0, 1]) world.acknowledged[1].delete(offset);
  leader.logs[0].append(batch(), world.clock.wallMs());
  await leader.logs[0].shares.save("group", { groupId: "group", startOffset: 4, runs: [] });
  const { logs } = await world.survivesCrash();
  assert.equal((await logs[0].shares.all())[0].startOffset, 4);
  assert.equal(logs[0].append(batch(), world.clock.wallMs()).kind, "duplicate");
  assert.equal(logs[1].logStartOffset, 2);
});

Deno.test("A recreated topic with the same leader, epoch and offsets gets none of the old entries", async () => {
  const { world, leader } = await withLoggedRecords({ partitions: 1 });
  await leader.logs[0].abandon();
  await world.disk.remove(folderOfPartition(0), { recursive: true });
  await world.disk.makeFolder(folderOfPartition(0));
  await world.disk.syncFolder(`${DATA}/t`);
  world.acknowledged[0].clear();
  await leader.lead([0], leader.logs[0].leaderEpoch);
  await leader.write();
  assert.equal((await world.survivesCrash()).logs[0].logEndOffset, 1);
});

Deno.test("A partition that moves to another data folder without being opened takes its WAL entries along", async () => {
  const { world } = await withLoggedRecords();
  await world.crash();
  const { disk, clock, random } = world;
  const platform = { disk, clock, random, logger: silentLogger };
  await disk.makeFolder(`${DATA}/__cluster`);
  const done = () => Promise.resolve();
  await moveToFolder({
    ...platform,
    folders: await DataFolders.open({ ...platform, paths: [DATA, "/other"], clusterId: "c" }),
    homeDirectory: folderOfPartition(0),
    topicId: "id",
    leaderEpoch: 100,
    target: "/other",
    isOpen: false,
    roll: done,
    close: done,
    paced: done,
    mayLead: () => true,
    isPresent: () => Promise.resolve(true),
  });
  assert.equal(await withUnservedLog(platform, "/other/id/0", (log) => Promise.resolve(log.highWatermark)), 3);
});
