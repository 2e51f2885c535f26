import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/base/observability/logger.ts";
import { Overload } from "../../../../lib/base/overload.ts";
import { BrokerConfig } from "../../../../lib/config/broker_config.ts";
import { replaceFile } from "../../../../lib/volume/disk/atomic_replace.ts";
import { DiskError } from "../../../../lib/volume/disk/disk.ts";
import type { FolderWriter } from "../../../../lib/volume/isolation/folder_space.ts";
import { GuardedDisk } from "../../../../lib/volume/isolation/guarded_disk.ts";
import { LateClock } from "../../../support/simulation/late_clock.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { replaceJson } from "../../../support/volumes/json_files.ts";
import { HookedDisk } from "../../storage/support.ts";

/** A guarded disk on `/data` whose pools call `hook`. */
async function world(settings: Parameters<typeof BrokerConfig.of>[0] = {}) {
  const clock = new SimulatedClock();
  const volume = new SimulatedDisk({ random: new SeededRandom(1), clock, syncTurns: 1 });
  for (const folder of ["t/0", "__cluster/brokers"]) await volume.makeFolder(`/data/${folder}`);
  const pools: HookedDisk[] = [];
  const sparePool = () => {
    const pool = new HookedDisk(volume);
    pool.hook = (operation, path) => path.includes("sick") ? new Promise(() => {}) : state.hook(operation, path);
    pools.push(pool);
    return pool;
  };
  const config = BrokerConfig.of({ "log.dir": "/data", "log.dir.ballast.bytes": 0, ...settings });
  const late = new LateClock(clock);
  const overload = new Overload(late);
  const disk = new GuardedDisk({ disk: sparePool(), clock: late, logger: silentLogger, config, overload, sparePool });
  const pass = async (ms: number) => {
    for (let at = 0; at < ms; at += 50) {
      await new Promise(setImmediate);
      clock.advance(50);
    }
  };
  const hang = (count: number, path = (index: number) => `/data/sick/${index}`) =>
    Promise.all(Array.from({ length: count }, (_, index) => disk.stat(path(index)).catch(({ kind }) => kind)));
  const state = { disk, volume, late, pools, pass, hang, hook: (() => {}) as HookedDisk["hook"] };
  return state;
}

Deno.test("A hung partition blocks only eight disk threads, and its reads fail after the session timeout", async () => {
  const { disk, pools, pass, hang } = await world();
  const hung = hang(100, (index) => `/data/sick/0/${index}.log`);
  await pass(9000);
  assert.equal(disk.isHung("/data/sick/0"), false);
  await pass(1100);
  assert.deepEqual(new Set(await hung), new Set(["hung"]));
  assert.deepEqual(pools.map(({ operations }) => operations.length), [8]);
  assert.deepEqual([disk.isHung("/data/sick/0"), disk.isHung("/data/t/0")], [true, false]);
});

Deno.test("The message for a hung volume names the oldest operation in each of three folders", async () => {
  const { disk, pass, hang } = await world();
  assert.equal(disk.hang, null);
  const paths = ["sick-a/0", "sick-a/1", "sick-b/0", "sick-c/0", "sick-d/0"];
  await Promise.all([hang(paths.length, (index) => `/data/${paths[index]}`), pass(10_100)]);
  const named = "stat /data/sick-a/0, stat /data/sick-b/0, stat /data/sick-c/0";
  assert.equal(disk.hang, `the volume does not respond: ${named}, and 2 more`);
});

Deno.test("Leases and control files can be written while all other disk threads of a data folder hang", async () => {
  const { disk, pools, pass, hang } = await world();
  const hung = hang(1000);
  await pass(12_000);
  await hung;
  assert.deepEqual(pools.map(({ operations }) => operations.length), [24, 30, 30, 30, 30]);
  await assert.rejects(disk.list("/data/t/0"), { kind: "hung" });
  for (const file of ["brokers/0.json", "assignment.json"]) await replaceJson(disk, `/data/__cluster/${file}`, {});
});

Deno.test("Operations that are slow while timers fire late start no spare threads, until they are hung", async () => {
  const { late, pools, pass, hang } = await world();
  late.lateMs = 150;
  void hang(30);
  await pass(5000);
  assert.equal(pools.length, 1);
  await pass(21_000);
  assert.equal(pools.length, 2);
});

Deno.test("Spare threads start only after an overload has ended", async () => {
  const { late, pools, pass, hang } = await world();
  late.lateMs = 200;
  await pass(5000);
  late.lateMs = 0;
  void hang(30);
  await pass(1000);
  assert.equal(pools.length, 1);
  await pass(2000);
  assert.equal(pools.length, 2);
});

Deno.test("Leases do not queue behind partitions or the other control files", async () => {
  const { disk, hang } = await world();
  void hang(100);
  void hang(100, (index) => `/data/__cluster/sick/${index}`);
  for (const file of ["brokers/0.json", "controller.lease"]) await replaceJson(disk, `/data/__cluster/${file}`, {});
});

Deno.test("A write-ahead log gets the next free thread", async () => {
  const state = await world();
  const started: string[] = [];
  state.hook = (_, path) => void started.push(path);
  const walPath = "/data/.wal@kaas/0/file";
  await Promise.all([state.hang(100, (index) => `/data/busy/${index}`), state.hang(1, () => walPath)]);
  assert.equal(started.indexOf(walPath), 24);
});

Deno.test("When disk threads hang, a file reopens on spare ones, and its old handle closes after a sync", async () => {
  const { disk, volume, pools, pass, hang } = await world();
  const file = await disk.open("/data/t/0/a.log", "create");
  await file.write(0, Uint8Array.of(1));
  void hang(24);
  await Promise.all([file.write(1, Uint8Array.of(2)), pass(500)]);
  assert.equal(volume.openHandles, 2);
  await file.sync();
  assert.equal(volume.openHandles, 1);
  await file.close();
  assert.equal(volume.openHandles, 0);
  assert.deepEqual(pools[1].operations, ["open-write a.log", "write a.log", "sync a.log"]);
  assert.deepEqual(await volume.readFile(file.path), Uint8Array.of(1, 2));
});

Deno.test("When disk threads hang, a write fails as stale instead of reopening a replaced file", async () => {
  const { disk, volume, pass, hang } = await world();
  const file = await disk.open("/data/t/0/a.log", "create");
  await replaceFile(volume, file.path, Uint8Array.of(1));
  void hang(24);
  await Promise.all([assert.rejects(file.write(0, Uint8Array.of(2)), { kind: "stale" }), pass(500)]);
  await file.close();
  assert.deepEqual([await volume.readFile(file.path), volume.openHandles], [Uint8Array.of(1), 0]);
});

Deno.test("After ENOSPC, neither a sync nor a write that follows unsynced writes is retried", async () => {
  const state = await world();
  const file = await state.disk.open("/data/__cluster/file", "create");
  const failingOnce = async (run: () => Promise<void>) => {
    state.hook = (operation, path) => {
      state.hook = () => {};
      throw new DiskError("no-space", operation, path);
    };
    await Promise.all([run(), state.pass(200)]);
  };
  await failingOnce(() => file.write(0, Uint8Array.of(1)));
  await assert.rejects(failingOnce(() => file.write(1, Uint8Array.of(2))), { kind: "no-space" });
  await assert.rejects(failingOnce(() => file.sync()), { kind: "no-space" });
});

Deno.test("An open succeeds although the descriptor limit was overestimated at first", async () => {
  const state = await world();
  const { descriptors } = state.disk;
  let clients = 1000;
  let isExhausted = true;
  descriptors.clients = {
    total: () => clients,
    // Only the second estimate frees descriptors.
    limitTo(maxOpen) {
      isExhausted = maxOpen > 200;
      clients = 200;
    },
  };
  state.hook = (operation, path) => {
    if (isExhausted) throw new DiskError("no-descriptor", operation, path);
  };
  descriptors.exhausted();
  const [file] = await Promise.all([state.disk.open("/data/t/0/a.log", "create"), state.pass(3000)]);
  await file.close();
});

const succeed = () => Promise.resolve(true);
const idleWriter: FolderWriter = {
  nodeId: 0,
  isRetired: () => false,
  downNodeIds: () => [],
  isMounted: succeed,
  flush: succeed,
  unwrittenBytes: () => 100,
  loggedBytes: () => 0,
};

Deno.test("The ballast grows by the size of the WAL, even far beyond log.dir.ballast.bytes", async () => {
  const { disk: { spaces: [space] }, volume, pass } = await world({ "log.dir.ballast.bytes": 1000 });
  let loggedBytes = 0;
  await space.start({ ...idleWriter, loggedBytes: () => loggedBytes });
  for (loggedBytes of [100_000, 110_000]) {
    await pass(10_000);
    assert.equal((await volume.stat(`/data/.ballast@${idleWriter.nodeId}`)).size, 1000 + loggedBytes);
  }
  // In a burst, the ballast does not wait for the next check.
  for (loggedBytes of [200_000, 300_000]) {
    space.admit(100);
    await pass(10);
    assert.equal((await volume.stat(`/data/.ballast@${idleWriter.nodeId}`)).size, 1000 + loggedBytes);
  }
  await space.stop();
});

const GIB = 2 ** 30;
for (
  const [settings, totalBytes, reserveBytes] of [
    [{}, 1000 * GIB, GIB],
    [{}, 10 * GIB, GIB / 2],
    [{}, GIB, GIB / 16],
    [{}, GIB / 8, GIB / 32],
    [{ "log.dir.reserve.bytes": 1000 }, GIB, 1000],
    [{ "log.dir.reserve.bytes": 1000, "log.dir.reserve.percent": 50 }, GIB, GIB / 2],
  ] as const
) {
  Deno.test(`With ${JSON.stringify(settings)}, the reserve is ${reserveBytes} of ${totalBytes} bytes`, async () => {
    const { disk: { spaces: [space] }, volume } = await world(settings);
    volume.capacityBytes = totalBytes;
    await space.start(idleWriter);
    assert.equal(space.admit(totalBytes - reserveBytes - 100), null);
    assert.match(space.admit(1)!, /is full/);
  });
}
