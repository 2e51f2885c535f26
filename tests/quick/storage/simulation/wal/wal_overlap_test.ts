/** Commits that overlap on a slow volume, and what can happen to one of several commits in flight. */

import assert from "node:assert/strict";
import { sleep } from "../../../../../lib/base/clock.ts";
import { LANES } from "../../../../../lib/storage/wal/commit_table.ts";
import { readWalFolder, scanWalFile, walFolderOf } from "../../../../../lib/storage/wal/wal_files.ts";
import { WAL_LIMITS } from "../../../../../lib/storage/wal/write_ahead_log.ts";
import { DiskError } from "../../../../../lib/volume/disk/disk.ts";
import { forEachSeed } from "../../../../support/seeds.ts";
import { DATA, type WalNode, WalWorld, type WalWorldOptions } from "./wal_world.ts";

const SYNC_MS = 20;

/** Writes a record to partition 0 in each millisecond. Resolves to the time that each has waited. */
async function steadyLoad(world: WalWorld, leader: WalNode, durationMs: number): Promise<number[]> {
  const waits: Promise<number>[] = [];
  for (let ms = 0; ms < durationMs; ms++) {
    const sinceMs = world.clock.monotonicMs();
    waits.push(leader.write([0]).then(() => world.clock.monotonicMs() - sinceMs));
    await world.pass(1, 1);
  }
  await world.pass(3 * SYNC_MS, 1);
  return await Promise.all(waits);
}

/** Begins a commit of `indexes` in each lane, and holds up their syncs. */
async function fullPipeline(indexes: number[], options?: WalWorldOptions) {
  const { world, leader } = await WalWorld.create(options);
  await leader.write();
  leader.counters.commits = 0;
  const syncs: PromiseWithResolvers<unknown>[] = [];
  leader.disk.before = (call) => {
    if (!/^sync .*wal$/.test(call) || syncs.length === LANES) return false;
    syncs.push(Promise.withResolvers());
    return syncs.at(-1)!.promise;
  };
  const acknowledged: number[] = [];
  const writes: Promise<unknown>[] = [];
  for (let lane = 0; lane < LANES; lane++) {
    writes.push(leader.write(indexes).then((count) => count > 0 && acknowledged.push(lane)));
    await world.pass(5, 5);
  }
  assert.equal(syncs.length, LANES);
  return { world, leader, syncs, writes, acknowledged };
}

Deno.test("On a slow volume, one busy partition waits for little more than one sync, at a bounded rate", async () => {
  const { world, leader } = await WalWorld.create({ partitions: 1, visitsPerSecond: WAL_LIMITS.visitsPerSecond });
  leader.disk.before = (call) => call.startsWith("sync") && sleep(world.clock, SYNC_MS);
  await steadyLoad(world, leader, 500);
  leader.disk.calls = [];
  const waitsMs = await steadyLoad(world, leader, 200);
  assert.ok(Math.max(...waitsMs) <= SYNC_MS * (1 + 1 / LANES), `waited ${Math.max(...waitsMs)} ms`);
  assert.ok(leader.disk.matching(/^sync/).length <= LANES * 200 / SYNC_MS + 1);
  await world.survivesCrash();
});

Deno.test("A full window is covered by a sync at once, while a trickle waits to share the next", async () => {
  const { world, leader } = await WalWorld.create({ partitions: 1 });
  await leader.write();
  await world.pass(10, 10);
  leader.counters.commits = 0;
  leader.disk.before = (call) => call.startsWith("sync") && sleep(world.clock, SYNC_MS);
  const writes = [];
  const commits = [];
  for (const fillsWindow of [false, false, true, false, true, true]) {
    leader.expedites = fillsWindow;
    writes.push(leader.write());
    await world.disk.settle();
    commits.push(leader.counters.commits);
  }
  assert.deepEqual(commits, [1, 1, 2, 2, 3, 3], "the last window finds the saved time spent");
  await Promise.all([...writes, world.pass(2 * SYNC_MS, 1)]);
  await world.survivesCrash();
});

Deno.test("On a slow volume, each full window of a default producer takes one sync, and waits only for that", async () => {
  const syncMs = 3;
  const requestMs = 0.125;
  const windows = 10;
  const { world, leader } = await WalWorld.create({ partitions: 2, setBytes: 1e8 });
  await leader.write();
  await leader.slowDown(syncMs);
  const sendWindow = async () => {
    let isAnswered = false;
    let requests = 1;
    const between = () => world.pass(requestMs, requestMs).then(() => void requests++);
    const answering = leader.writeWindow(world.all, between).then(() => isAnswered = true);
    while (requests < 5) await world.disk.settle();
    while (!isAnswered) await world.pass(requestMs, requestMs);
    await answering;
  };
  await sendWindow();
  leader.disk.calls = [];
  const sinceMs = world.clock.monotonicMs();
  for (let count = 0; count < windows; count++) await sendWindow();
  assert.equal(leader.disk.matching(/^sync/).length, windows);
  assert.ok(world.clock.monotonicMs() - sinceMs <= windows * (syncMs + 5 * requestMs));
  await world.survivesCrash();
});

for (const [syncMs, waitMs] of [[3, 2], [0, 0]]) {
  Deno.test(`With syncs of ${syncMs} ms, a record waits ${waitMs} ms for a window that is not filled again`, async () => {
    const { world, leader } = await WalWorld.create({ partitions: 1 });
    await leader.write();
    if (syncMs > 0) await leader.slowDown(syncMs);
    leader.expedites = true;
    await Promise.all([leader.write(), world.pass(syncMs, 1)]);
    leader.expedites = false;
    const { commits } = leader.counters;
    const writing = leader.write();
    await world.disk.settle();
    let waitedMs = 0;
    for (; leader.counters.commits === commits; waitedMs++) await world.pass(1, 1);
    assert.equal(waitedMs, waitMs);
    await Promise.all([writing, world.pass(syncMs, 1)]);
  });
}

Deno.test("A record behind several windows waits for a free lane, and then only once for a window to be filled", async () => {
  const syncMs = 8;
  const { world, leader } = await WalWorld.create({ partitions: 1 });
  await leader.write();
  await leader.slowDown(syncMs);
  const writes = [];
  leader.expedites = true;
  for (let lane = 0; lane < LANES; lane++) {
    if (lane > 0) await world.pass(1, 1);
    writes.push(leader.write());
    await world.disk.settle();
  }
  leader.expedites = false;
  let isAnswered = false;
  writes.push(leader.write().then(() => isAnswered = true));
  let waitedMs = 0;
  for (; !isAnswered; waitedMs++) await world.pass(1, 1);
  const untilFreeLaneMs = syncMs - (LANES - 1);
  assert.equal(waitedMs, untilFreeLaneMs + 2 + syncMs);
  await Promise.all(writes);
});

Deno.test("On a slow volume, batches of any size get into entries that the previous release can read, or into their segment", () =>
  forEachSeed(10, async (seed) => {
    const { world, leader } = await WalWorld.create({ partitions: 2, seed, setBytes: 1e8 });
    await leader.slowDown(3);
    const writes = [];
    for (let count = 0; count < 100; count++) {
      leader.expedites = world.random.chance(0.2);
      writes.push(leader.write([world.random.between(0, 1)], world.random.pick([100, 9000, 16_000, 60_000, 70_000])));
      if (world.random.chance(0.2)) await world.pass(1, 1);
    }
    await Promise.all([...writes, world.pass(100, 1)]);
    const folder = walFolderOf(DATA, 0);
    for (const file of (await readWalFolder(world.disk, folder)).found) {
      await scanWalFile(world.disk, { folder, file }, ({ length }) => assert.ok(length <= 64 * 1024));
    }
    await world.survivesCrash();
  }));

for (const syncMs of [3, SYNC_MS]) {
  Deno.test(`With syncs of ${syncMs} ms, no mix of full windows and trickles exceeds the bound on syncs`, () =>
    forEachSeed(5, async (seed) => {
      const { world, leader } = await WalWorld.create({ partitions: 2, seed });
      await leader.write();
      leader.disk.before = (call) => call.startsWith("sync") && sleep(world.clock, syncMs);
      const writes = [];
      // Finer than a timer, since requests can arrive at any time.
      const stepMs = 0.375;
      const commitsByStep = [leader.counters.commits];
      for (let ms = 0; ms < 100; ms += stepMs) {
        for (let count = world.random.between(0, 3); count > 0; count--) {
          leader.expedites = world.random.chance(0.7);
          writes.push(leader.write([world.random.between(0, 1)]));
          await world.disk.settle();
        }
        await world.pass(stepMs, stepMs);
        commitsByStep.push(leader.counters.commits);
      }
      for (let from = 0; from < commitsByStep.length; from++) {
        for (let to = from + 1; to < commitsByStep.length; to++) {
          const ms = (to - from + 1) * stepMs;
          const bound = Math.min(ms / 2 + 3, LANES * (ms / syncMs + 1));
          assert.ok(commitsByStep[to] - commitsByStep[from] <= bound, `too many commits in steps ${from} to ${to}`);
        }
      }
      await Promise.all([...writes, world.pass(3 * syncMs, 1)]);
      await world.survivesCrash();
    }));
}

Deno.test("WAL commits are acknowledged in order, with at most one in flight per WAL file", async () => {
  const { world, leader, syncs, writes, acknowledged } = await fullPipeline([0]);
  const fifth = leader.write([1]);
  for (const lane of [3, 1]) syncs[lane].resolve(false);
  await world.pass(20, 5);
  assert.deepEqual([acknowledged, leader.counters.commits], [[], LANES]);
  syncs[0].resolve(false);
  await world.pass(5, 5);
  assert.deepEqual(acknowledged, [0, 1]);
  syncs[2].resolve(false);
  await Promise.all([...writes, fifth]);
  await world.survivesCrash();
});

Deno.test("WAL recovery reports no damage if an unacknowledged commit is torn and a later one is durable", () =>
  forEachSeed(20, async (seed) => {
    const { world, syncs, acknowledged } = await fullPipeline([0, 1], { seed });
    for (const { resolve } of syncs.slice(1 + seed % 3)) resolve(false);
    await world.disk.settle();
    assert.deepEqual(acknowledged, []);
    const successor = await world.survivesCrash();
    assert.ok(successor.logs.every((log) => !log.awaitsWal && log.logEndOffset <= 1 + LANES));
    await successor.write();
    await world.survivesCrash();
  }));

for (const trouble of ["fails", "hangs"]) {
  Deno.test(`If a WAL commit ${trouble} while later ones succeed, the logs sync their own segments`, () =>
    forEachSeed(5, async (seed) => {
      const { world, leader, syncs, writes, acknowledged } = await fullPipeline([0, 1], { seed });
      for (const lane of [0, 2, 3]) syncs[lane].resolve(false);
      if (trouble === "fails") syncs[1].reject(new DiskError("io", "sync", "the WAL"));
      await Promise.all([...writes, world.pass(trouble === "fails" ? 100 : 5100)]);
      assert.equal(acknowledged.length, LANES);
      assert.equal(leader.logs[0].durableOffset, 1 + LANES);
      await world.survivesCrash();
    }));
}

const interruptions: Record<string, (leader: WalNode) => Promise<unknown>> = {
  "rolls": ({ logs }) => logs[0].roll().then(() => void 0),
  "is relinquished": ({ logs }) => logs[0].relinquish(),
  "gets a large batch": (leader) => leader.write([0], 100_000),
};

for (const [name, interrupt] of Object.entries(interruptions)) {
  Deno.test(`A log with several WAL commits in flight ${name} without waiting for them`, () =>
    forEachSeed(5, async (seed) => {
      const { world, leader, syncs, writes, acknowledged } = await fullPipeline([0], { seed });
      await interrupt(leader);
      await Promise.all(writes);
      assert.equal(acknowledged.length, LANES);
      const later = leader.write([0]);
      for (const { resolve } of syncs.slice(0, seed % (LANES + 1))) resolve(false);
      await Promise.race([later, world.pass(20, 5)]);
      await world.survivesCrash();
    }));
}

Deno.test("A partition's WAL write-back delays its appends only after it has hung for seconds", async () => {
  const { world, leader } = await WalWorld.create({ partitions: 2 });
  await leader.write();
  const resume = leader.disk.hang(/^sync .*t\/0\/.*log$/);
  while (leader.disk.matching(/^sync .*t\/0\/.*log$/).length === 0) await world.pass(500, 500);
  assert.equal(await leader.write(), 2);
  await world.pass(3000);
  const stuck = leader.write([0]);
  assert.equal(await Promise.race([stuck, leader.write([1]).then(() => world.pass(1000))]), undefined);
  resume();
  assert.equal(await stuck, 1);
  await world.survivesCrash();
});

Deno.test("WAL commits continue while the commit barrier is held, but the high watermark waits", async () => {
  const { world, leader } = await WalWorld.create();
  await leader.write();
  leader.counters.commits = 0;
  const released = Promise.withResolvers<void>();
  leader.barrier.hold(released.promise);
  const writes = [];
  for (let count = 0; count <= LANES; count++) {
    writes.push(leader.write([0]), leader.write([1], 100_000));
    await world.pass(5, 5);
  }
  assert.equal(leader.counters.commits, 1 + LANES);
  assert.ok(leader.logs.every(({ highWatermark }) => highWatermark === 1));
  released.resolve();
  assert.ok((await Promise.all(writes)).every((count) => count === 1));
  await world.survivesCrash();
});

Deno.test("An idle log removes its reference to the WAL, unless it is regularly written to again", async () => {
  const { world, leader } = await WalWorld.create({ partitions: 1 });
  const hasPointer = async () => (await world.disk.list("/data/t/0")).some(({ name }) => name.endsWith(".wal"));
  const kept = [];
  for (let round = 0; round < 3; round++) {
    await leader.write();
    await world.pass(100_000, 1000);
    kept.push(await hasPointer());
  }
  assert.deepEqual(kept, [false, false, true]);
  await world.survivesCrash();
});

Deno.test("Removing the WAL folder loses no record that has since been written back to its segment", async () => {
  const { world, leader } = await WalWorld.create();
  await leader.write();
  await world.disk.remove("/data/.wal@kaas", { recursive: true });
  await world.pass(1100);
  await Promise.all([leader.write([0]), world.pass(3000)]);
  for (const index of world.all) await world.disk.syncFolder(`/data/t/${index}`);
  await world.disk.syncFolder("/data");
  await world.survivesCrash();
});
