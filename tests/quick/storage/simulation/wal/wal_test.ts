/** What the write-ahead log costs, what bounds it, and what readers see meanwhile. */

import assert from "node:assert/strict";
import { sleep } from "../../../../../lib/base/clock.ts";
import { logFileName } from "../../../../../lib/partition_state.ts";
import { buildEndTransactionMarker } from "../../../../../lib/protocol/records/control.ts";
import { inspectPartition } from "../../../../../lib/storage/inspection/partition_inspection.ts";
import { defaultLogConfig } from "../../../../../lib/storage/log/log_config.ts";
import { readPartitionFolder } from "../../../../../lib/storage/takeover/partition_folder.ts";
import { closedExtent, retentionDueMs, wholeClosedSize } from "../../../../../lib/storage/unopened_log.ts";
import { laneOf, LANES } from "../../../../../lib/storage/wal/commit_table.ts";
import { WAL_LIMITS } from "../../../../../lib/storage/wal/write_ahead_log.ts";
import { DiskError } from "../../../../../lib/volume/disk/disk.ts";
import { folderOfPartition, WalWorld } from "./wal_world.ts";

const { visitsPerSecond } = WAL_LIMITS;
/** Two sets of 15 s. */
const DRAINED_MS = 31_000;

Deno.test("A request, or a transaction's markers, take one sync however many partitions they touch", async () => {
  for (const partitions of [20, 200]) {
    const { world, leader } = await WalWorld.create({ partitions, visitsPerSecond });
    await leader.write();
    await leader.write();
    leader.disk.calls = [];
    assert.equal(await leader.write(), partitions);
    assert.equal(leader.disk.matching(/^sync/).length, 1);
    await Promise.all(leader.logs.map((log) => {
      log.append(
        buildEndTransactionMarker({ result: "commit", producerId: 1, producerEpoch: 0, coordinatorEpoch: 0 }, 1),
        1,
      );
      return log.sync();
    }));
    assert.equal(leader.disk.matching(/^sync/).length, 2);
    assert.ok((await world.survivesCrash()).logs.every(({ highWatermark }) => highWatermark === 4));
  }
});

Deno.test("Batches that arrive during a WAL sync share the next sync, whatever their partition", async () => {
  const { leader } = await WalWorld.create({ partitions: 2 });
  await leader.write();
  leader.disk.calls = [];
  let later: Promise<number> | undefined;
  leader.disk.before = (call) => {
    if (call.startsWith("sync")) later ??= leader.write();
    return false;
  };
  await leader.write([0]);
  assert.equal(await later, 2);
  assert.equal(leader.disk.matching(/^sync/).length, 2);
});

Deno.test("Large batches, and records that come only now and then, never touch the WAL", async () => {
  const { world, leader } = await WalWorld.create({ partitions: 20, visitsPerSecond });
  for (let round = 0; round < 3; round++) {
    await leader.write(world.all.slice(0, visitsPerSecond));
    await leader.write(world.all, 70_000);
    await world.pass(1000);
  }
  assert.deepEqual(leader.disk.matching(/wal/), []);
});

Deno.test("A lone partition syncs its segment for the first record, and then only the WAL", async () => {
  const { world, leader } = await WalWorld.create({ partitions: 1, visitsPerSecond });
  leader.disk.calls = [];
  await leader.write();
  assert.deepEqual(leader.disk.calls.map(({ call }) => call.replace(/ .*\./, " ")), ["write log", "sync log"]);
  leader.disk.calls = [];
  for (let round = 0; round < 60; round++) await Promise.all([leader.write(), world.pass(50, 50)]);
  assert.deepEqual([leader.disk.matching(/\.log$/), leader.counters.commits], [[], 60]);
  await world.survivesCrash();
});

for (const removed of ["segment", "folder"]) {
  Deno.test(`A partition that uses the WAL acknowledges nothing a second after its ${removed} was removed`, async () => {
    const { world, leader } = await WalWorld.create({ partitions: visitsPerSecond, visitsPerSecond });
    for (let round = 0; round < 3; round++) await leader.write();
    const last = visitsPerSecond - 1;
    const segment = logFileName(leader.logs[last].leaderEpoch, 0);
    await world.disk.remove(folderOfPartition(last) + (removed === "segment" ? `/${segment}` : ""), {
      recursive: true,
    });
    await world.pass(1000);
    assert.equal(await leader.write(), last);
    assert.equal(await leader.write([last]), 0);
  });
}

Deno.test("A partition with much in the WAL is written back early, which bounds its memory", async () => {
  const { leader } = await WalWorld.create({ partitions: 1, setBytes: 32 << 20 });
  for (let round = 0; round < 250; round++) await leader.write([0], 60_000);
  assert.ok(leader.resources.tails.unwrittenBytes < WAL_LIMITS.backlogBytes);
});

Deno.test("Records are written back at an even rate, after which an idle broker does no I/O", async () => {
  const { world, leader } = await WalWorld.create({ partitions: 60 });
  await leader.write();
  for (let ms = 0; ms < DRAINED_MS; ms += 1000) {
    const before = leader.counters.writeBacks;
    await world.pass(1000);
    assert.ok(leader.counters.writeBacks - before <= 6);
  }
  assert.equal(leader.resources.tails.unwrittenBytes, 0);
  assert.equal(await world.walBytes(), 0);
  const { operations } = world.disk;
  await world.pass(DRAINED_MS);
  assert.equal(world.disk.operations, operations);
  assert.ok((await world.survivesCrash()).logs.every(({ report }) => report.replayedBytes === 0));
});

Deno.test("A slow write-back slows producers evenly, and bounds the WAL and the memory", async () => {
  const setBytes = 100_000;
  const { world, leader } = await WalWorld.create({ partitions: 160, setBytes });
  leader.disk.before = (call) => /^sync .*\.log$/.test(call) && sleep(world.clock, 300);
  let isProducing = true;
  let longestMs = 0;
  const producing = (async () => {
    for (let first = 0; isProducing; first = (first + 10) % 160) {
      const sinceMs = world.clock.monotonicMs();
      assert.equal(await leader.write(world.all.slice(first, first + 10)), 10);
      longestMs = Math.max(longestMs, world.clock.monotonicMs() - sinceMs);
      assert.ok(Math.max(leader.wal.sizeBytes, leader.resources.tails.unwrittenBytes) < 2.6 * setBytes);
    }
  })();
  await world.pass(20_000);
  isProducing = false;
  await Promise.all([producing, world.pass(2000)]);
  assert.ok(leader.counters.writtenBytes > 4 * setBytes && leader.counters.throttledMs > 1000);
  assert.ok(longestMs <= 1000, `waited ${longestMs} ms, and the write-back of a whole file takes 3000`);
  await world.survivesCrash();
});

for (const trouble of ["hung", "failing", "abandoned"]) {
  Deno.test(`One ${trouble} partition stops no other, and keeps only its own entries in the WAL`, async () => {
    const { world, leader } = await WalWorld.create({ setBytes: 5000 });
    // The partition that joins last is written back last, when commits have the least room left.
    await leader.write([1, 2, 3]);
    await leader.write([0]);
    if (trouble === "abandoned") await leader.logs[0].abandon();
    else if (trouble === "hung") leader.disk.hang(/t\/0\//);
    else leader.disk.before = (call) => /t\/0\//.test(call) && Promise.reject(new DiskError("io", "write", call));
    for (let round = 0; round < 100; round++) {
      assert.equal((await Promise.all([leader.write([1, 2, 3]), world.pass(500)]))[0], 3);
    }
    await world.pass(DRAINED_MS);
    await leader.wal.sweep(world.areNeeded);
    assert.deepEqual(await world.valuesInWal(), [...world.acknowledged[0].values()]);
    assert.equal((await world.walFiles()).length, 2 * LANES, "one set stays, beside the empty set");
    assert.equal(leader.counters.failures, 0);
    await world.survivesCrash();
  });
}

for (const trouble of ["hangs", "fails", "is removed"]) {
  Deno.test(`While the WAL ${trouble}, partitions sync their own segments, and later use the WAL again`, async () => {
    const { world, leader } = await WalWorld.create();
    await leader.write();
    await world.pass(1000);
    const { path } = (await world.walFiles())[laneOf(leader.counters.commits)];
    if (trouble === "is removed") await world.disk.remove(path);
    else if (trouble === "hangs") world.clock.schedule(12_000, leader.disk.hang(new RegExp(path)));
    else leader.disk.before = (call) => call === `sync ${path}` && Promise.reject(new DiskError("io", "sync", path));
    assert.equal((await Promise.all([leader.write([0, 1]), world.pass(20_000)]))[0], 2);
    assert.ok(leader.counters.failures > 0);
    assert.equal(leader.resources.tails.unwrittenBytes, 0);
    await leader.write();
    assert.ok(leader.resources.tails.loggedBytes > 0);
    await world.survivesCrash();
  });
}

for (const [part, pattern] of [["manifest", /wal@kaas.*manifest/], ["files", /wal@kaas.*wal$/]] as const) {
  Deno.test(`A lasting hang of the WAL's ${part} delays producers only once`, async () => {
    const { world, leader } = await WalWorld.create();
    const resume = leader.disk.hang(pattern);
    await Promise.all([leader.write(), world.pass(6000)]);
    for (let round = 0; round < 12; round++) {
      const passing = world.pass(1000);
      assert.equal(await Promise.race([leader.write(), passing]), 4);
      await passing;
    }
    resume();
    await world.pass(6000);
    await leader.write();
    assert.ok(leader.resources.tails.loggedBytes > 0);
    await world.survivesCrash();
  });
}

Deno.test("On a nearly full volume, all records are written back at once and the WAL is suspended", async () => {
  const { world, leader } = await WalWorld.create();
  await leader.write();
  leader.roomBytes = 1_000_000;
  await world.pass(200);
  assert.equal(await leader.write([0]), 1);
  assert.equal(leader.resources.tails.unwrittenBytes, 0);
  assert.deepEqual(await world.walFiles(), []);
});

Deno.test("Consumers and lookups by time see records once the WAL has synced them, and no sooner", async () => {
  const { world, leader } = await WalWorld.create();
  const [log] = leader.logs;
  await leader.write();
  await log.flush();
  await world.pass(100);
  const resume = leader.disk.hang(/^sync .*wal$/);
  const writing = leader.write();
  await world.disk.settle();
  assert.equal(await leader.read(0, 1), "");
  resume();
  await writing;
  await leader.check();
  assert.equal((await log.offsetForTimestamp(world.clock.wallMs()))?.offset, 1);
  assert.equal((await log.maxTimestamp())?.offset, 1);
});

Deno.test("A planned move reads no WAL, and a clean stop leaves none", async () => {
  const { world, leader } = await WalWorld.create();
  await leader.write();
  await Promise.all([leader.logs[0].relinquish(), leader.write()]);
  const successor = await world.node(1).lead([0]);
  await successor.check([0]);
  assert.deepEqual(successor.disk.matching(/wal/), []);
  await Promise.all([leader.stop(), successor.stop()]);
  assert.equal(world.disk.openHandles, 0);
  assert.deepEqual(await world.walFiles(), []);
  await world.disk.remove("/data/.wal@kaas", { recursive: true });
  await world.disk.syncFolder("/data");
  await world.survivesCrash();
});

Deno.test("An unopened partition with records in a WAL is due for a retention check, whatever its config", async () => {
  const { world, leader } = await WalWorld.create();
  await leader.write([0]);
  await world.crash();
  for (const changed of [{ retentionMs: -1 }, { deletes: false, compacts: true }]) {
    const dueMs = (index: number) =>
      retentionDueMs(world.disk, folderOfPartition(index), { ...defaultLogConfig, ...changed }, world.clock.wallMs());
    assert.deepEqual([await dueMs(0), await dueMs(1)], [0, Infinity]);
  }
});

Deno.test("An inspection opens no segment, and says when the newest records may be in a WAL", async () => {
  const { world, leader } = await WalWorld.create();
  await leader.write([0]);
  const calls = world.disk.log().length;
  const { wal, foreign, takeover } = await inspectPartition(world.disk, folderOfPartition(0));
  assert.deepEqual({ wal, foreign }, { wal: ".wal@kaas/0", foreign: [] });
  assert.match(takeover[0], /from the write-ahead log/);
  assert.doesNotMatch(world.disk.log().slice(calls).join("\n"), /(open|read).*\.(log|wal)/);
  assert.equal(await closedExtent(world.disk, folderOfPartition(0)), null);
  assert.equal(await wholeClosedSize(world.disk, folderOfPartition(0)), null);
  await leader.stop();
  assert.equal((await inspectPartition(world.disk, folderOfPartition(0))).wal, null);
});

Deno.test("The manifests of ended sessions do not pile up, and a pointer to the oldest is still no damage", async () => {
  const { world, leader } = await WalWorld.create({ partitions: 2 });
  await leader.write();
  await leader.logs[0].flush();
  await leader.logs[0].abandon();
  await leader.stop();
  for (let session = 0; session < 40; session++) {
    await world.crash();
    const node = await world.node(0).lead([1]);
    await node.write([1]);
    await node.wal.sweep(world.areNeeded);
  }
  const names = (await world.disk.list("/data/.wal@kaas/0")).map(({ name }) => name);
  assert.ok(names.length < 45, names.join());
  const [{ walId }] = (await readPartitionFolder(world.disk, folderOfPartition(0))).state.walPointers;
  assert.ok(!names.join().includes(walId));
  await world.survivesCrash();
});
