/** Each file and entry of a crashed leader's WAL is damaged in each way. What kaas says must be what consumers get. */

import assert from "node:assert/strict";
import { sleep } from "../../../../lib/base/clock.ts";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { contains } from "../../../../lib/base/offset_range.ts";
import { awaitedWalName, logFileName } from "../../../../lib/partition_state.ts";
import { nextOffset } from "../../../../lib/protocol/records/batch.ts";
import { buildEndTransactionMarker } from "../../../../lib/protocol/records/control.ts";
import { buildBatch } from "../../../../lib/protocol/records/record.ts";
import type { PartitionLog } from "../../../../lib/storage/partition_log.ts";
import { readPartitionFolder } from "../../../../lib/storage/takeover/partition_folder.ts";
import { findWalLosses, type WalLoss } from "../../../../lib/storage/takeover/wal_examination.ts";
import { LANES } from "../../../../lib/storage/wal/commit_table.ts";
import { ENTRY_HEADER_BYTES, type WalEntry } from "../../../../lib/storage/wal/wal_entry.ts";
import { readWalFolder, scanWalFile, walFileName } from "../../../../lib/storage/wal/wal_files.ts";
import { WalReader } from "../../../../lib/storage/wal/wal_reader.ts";
import { DiskError, ignoreDiskError, type ReadOnlyDisk } from "../../../../lib/volume/disk/disk.ts";
import { DATA, folderOfPartition, type WalNode, WalWorld } from "../../../quick/storage/simulation/wal/wal_world.ts";
import { forEachSeed } from "../../../support/seeds.ts";

const WAL = `${DATA}/.wal@kaas/0`;
/** This partition has used the WAL, but not lately. */
const QUIET = 0;
const BUSY = [1, 2, 3];

/** The busy partitions' records are only in the WAL, in two sets. */
async function crashedWorld(): Promise<WalWorld> {
  const { world, leader } = await WalWorld.create({ setBytes: 3500 });
  await leader.write([QUIET]);
  await world.pass(20_000, 1000);
  await world.disk.syncFolder(folderOfPartition(QUIET));
  leader.disk.hang(/^write .*log$/);
  for (const indexes of [BUSY, [1], [2], BUSY, [3], [1, 2], [2]]) await leader.write(indexes);
  await world.pass(100, 50);
  await leader.write([1]);
  await world.pass(300);
  await world.crash();
  const files = await world.walFiles();
  assert.ok(files.length === 2 * LANES && files[LANES + 1].size > 0);
  return world;
}

/** The last commit has a default producer's window for each busy partition, and so two pieces of each. */
async function crashedAfterWindow(): Promise<WalWorld> {
  const { world, leader } = await WalWorld.create();
  await leader.slowDown(3);
  await world.pass(60_000, 1000);
  await world.disk.syncFolder(folderOfPartition(QUIET));
  await Promise.all([leader.write(BUSY), world.pass(30, 3)]);
  await Promise.all([leader.writeWindow(BUSY), world.pass(300, 3)]);
  await world.crash();
  return world;
}

async function lossesIn(world: WalWorld, disk: ReadOnlyDisk = world.disk): Promise<(WalLoss | undefined)[]> {
  const walReader = new WalReader();
  return await Array.fromAsync(world.all.map(folderOfPartition), async (folder) => {
    const { state } = await readPartitionFolder(disk, folder);
    return (await findWalLosses({ disk, folder, walReader }, state))[0];
  });
}

/** Reads a log as a consumer does. Resolves to the error that stops the consumer, or to NONE at the end. */
async function consume(log: PartitionLog, limit: "highWatermark" | "lastStableOffset" = "highWatermark") {
  for (let offset = 0; offset < log[limit];) {
    const read = await log.read({ offset, maxBytes: 1, minOneBatch: true, limit });
    if (read.kind === "refused") return read.errorCode;
    assert.ok(read.bytes.length > 0, `a consumer stays at offset ${offset} of ${log[limit]}`);
    offset = nextOffset(read.bytes);
    read.release();
  }
  return ErrorCode.NONE;
}

/** Takes over a damaged world, and checks the predicted losses. Resolves to the partitions that have any. */
async function takeOverDamaged(world: WalWorld): Promise<number[]> {
  const predicted = await lossesIn(world);
  // The evidence must outlast a sweep, however late that is.
  world.clock.advance(30 * 24 * 3_600_000);
  const successor = await world.node(0).lead([1]);
  await successor.wal.sweep(world.areNeeded);
  await successor.lead([QUIET, 2, 3]);
  await successor.wal.sweep(world.areNeeded);
  for (const [index, log] of successor.logs.entries()) {
    const gaps = predicted[index]?.gaps ?? [];
    for (const [offset, value] of world.acknowledged[index]) {
      const isLost = gaps.some((gap) => contains(gap, offset));
      assert.equal(await successor.read(index, offset), isLost ? ErrorCode.CORRUPT_MESSAGE : value);
    }
    assert.equal(log.awaitsWal, gaps.length > 0);
    assert.equal(await consume(log), gaps.length > 0 ? ErrorCode.CORRUPT_MESSAGE : ErrorCode.NONE);
  }
  assert.equal(await successor.write(), world.all.length, "no offset is used again");
  await successor.stop();
  assert.deepEqual((await lossesIn(world)).map(Boolean), predicted.map(Boolean));
  return world.all.filter((index) => predicted[index]);
}

/** Checks that nothing is lost any more, and that the WAL can then go. */
async function assertRecovers(world: WalWorld): Promise<WalNode> {
  world.errors.length = 0;
  assert.deepEqual((await lossesIn(world)).filter(Boolean), []);
  const successor = await world.node(0).lead();
  await successor.check();
  for (const log of successor.logs) assert.deepEqual([await consume(log), log.awaitsWal], [ErrorCode.NONE, false]);
  for (const log of successor.logs) await log.tidy();
  await successor.wal.sweep(world.areNeeded);
  assert.deepEqual(await world.walFiles(), []);
  await successor.stop();
  return await world.survivesCrash();
}

/** Damages a file of a new world, and later puts the file back. Resolves to the partitions that were concerned. */
async function tryDamage(
  name: string,
  damage: (bytes: Uint8Array) => Uint8Array | null,
  newWorld = crashedWorld,
): Promise<number[]> {
  const world = await newWorld();
  const path = `${WAL}/${name}`;
  const intact = await world.disk.readFile(path);
  await world.setFile(path, damage(intact.slice()));
  const concerned = await takeOverDamaged(world);
  assert.ok(!concerned.includes(QUIET));
  if (concerned.length > 0) await world.setFile(path, intact);
  await assertRecovers(world);
  return concerned;
}

/** The world is the same each time, so one serves as the map of all. */
async function entriesByFile(newWorld = crashedWorld): Promise<Map<string, WalEntry[]>> {
  const { disk } = await newWorld();
  const byFile = new Map<string, WalEntry[]>();
  for (const file of (await readWalFolder(disk, WAL)).found) {
    const entries: WalEntry[] = [];
    await scanWalFile(disk, { folder: WAL, file }, (entry) => entries.push(entry));
    byFile.set(walFileName(file), entries);
  }
  return byFile;
}

function flipped(position: number) {
  return (bytes: Uint8Array) => bytes.with(position, bytes[position] ^ 4);
}

Deno.test("A flipped bit in a WAL's records affects one partition, and one in its commit metadata none", async () => {
  for (const [name, entries] of await entriesByFile()) {
    for (const { filePosition, isTable } of entries) {
      for (const distance of [17, ENTRY_HEADER_BYTES + 5]) {
        const concerned = await tryDamage(name, flipped(filePosition + distance));
        assert.equal(concerned.length, isTable ? 0 : 1, `${name} at ${filePosition + distance}`);
      }
    }
  }
});

Deno.test("A flipped bit in either piece of a log in one commit affects only that partition", async () => {
  const pieceCounts = [];
  for (const [name, entries] of await entriesByFile(crashedAfterWindow)) {
    const pieces = entries.filter(({ length }) => length > 16_000);
    pieceCounts.push(pieces.length);
    for (const { filePosition, length } of pieces) {
      for (const distance of [17, ENTRY_HEADER_BYTES + length - 1]) {
        const concerned = await tryDamage(name, flipped(filePosition + distance), crashedAfterWindow);
        assert.equal(concerned.length, 1, `${name} at ${filePosition + distance}`);
      }
    }
  }
  assert.equal(Math.max(...pieceCounts), 2 * BUSY.length);
});

Deno.test("A truncated WAL file affects the partitions whose entries are cut off", async () => {
  for (const [name, entries] of await entriesByFile()) {
    for (const [at, { filePosition }] of entries.entries()) {
      const owners = new Set(entries.slice(at).filter(({ isTable }) => !isTable).map(({ logId }) => logId));
      const concerned = await tryDamage(name, (bytes) => bytes.slice(0, filePosition + at % 2));
      assert.equal(concerned.length, owners.size, `${name} at ${filePosition}`);
    }
  }
});

Deno.test("A missing WAL file affects its partitions, and all busy ones if it may have held the last commit", async () => {
  let widened = 0;
  for (const [name, entries] of await entriesByFile()) {
    const owners = new Set(entries.filter(({ isTable }) => !isTable).map(({ logId }) => logId));
    if ((await tryDamage(name, () => null)).length > owners.size) widened++;
  }
  assert.ok(widened <= 2);
});

Deno.test("Recovery tolerates a missing, corrupt or truncated WAL manifest or manifest copy", async () => {
  const { disk } = await crashedWorld();
  for (const { name } of (await disk.list(WAL)).filter(({ name }) => name.startsWith("manifest"))) {
    for (const damage of [() => null, flipped(30), (bytes: Uint8Array) => bytes.slice(0, 30)]) {
      assert.deepEqual(await tryDamage(name, damage), []);
    }
  }
});

Deno.test("An unreadable WAL file blocks only the partitions that need it", async () => {
  for (const name of (await entriesByFile()).keys()) {
    const world = await crashedWorld();
    const path = `${WAL}/${name}`;
    const successor = world.node(1);
    const fail = (call: string) => call === `read ${path}` && Promise.reject(new DiskError("io", "read", path));
    successor.disk.before = fail;
    const predicted = await lossesIn(world, successor.disk);
    for (const index of world.all) {
      const leading = successor.lead([index]);
      if (predicted[index]) {
        await assert.rejects(leading, /keeps trying; only if the error stays, .* or run kaas repair/);
      } else await leading.then(() => successor.check([index]));
    }
    assert.equal(predicted[QUIET], undefined);
    const sweeper = world.node(0);
    sweeper.disk.before = fail;
    await sweeper.wal.sweep(world.areNeeded);
    await assertRecovers(world);
  }
});

/** Removes the WAL's folder. Returns a function that copies the files back, over those of the present folder. */
async function moveFolderAway(world: WalWorld): Promise<() => Promise<void>> {
  const paths = (await world.disk.list(WAL)).filter(({ isFile }) => isFile).map(({ name }) => `${WAL}/${name}`);
  const files = await Array.fromAsync(paths, (path) => world.disk.readFile(path));
  await world.disk.remove(`${DATA}/.wal@kaas`, { recursive: true });
  await world.disk.syncFolder(DATA);
  return async () => {
    for (const [at, path] of paths.entries()) await world.setFile(path, files[at]);
  };
}

Deno.test("Putting a lost WAL folder back recovers its records, even while a newer WAL is in use", async () => {
  const world = await crashedWorld();
  const putBack = await moveFolderAway(world);
  assert.deepEqual(await takeOverDamaged(world), BUSY);
  const running = await world.node(0).lead();
  await running.write();
  await putBack();
  await running.wal.sweep(world.areNeeded);
  await world.pass(20_000, 1000);
  await running.write();
  await world.crash();
  await assertRecovers(world);
});

Deno.test("A crash while a WAL loss is recorded or recovered neither hides the loss nor loses records", async () => {
  for (const step of ["loss", "return"]) {
    for (let point = 1, hasCrashed = true; hasCrashed; point++) {
      const world = await crashedWorld();
      const putBack = await moveFolderAway(world);
      if (step === "return") await world.node(1).lead([1]).then(({ logs }) => logs[1].relinquish()).then(putBack);
      world.disk.crashAfter(world.disk.operations + point);
      await world.node(1).lead([1]).catch(ignoreDiskError);
      hasCrashed = world.disk.crashed;
      await world.crash();
      if (step === "loss") {
        const { logs } = await world.node(1).lead([1]);
        assert.deepEqual([await consume(logs[1]), logs[1].awaitsWal], [ErrorCode.CORRUPT_MESSAGE, true]);
        await putBack();
      }
      await assertRecovers(world);
    }
  }
});

for (const lost of ["marker", "folder"]) {
  Deno.test(`A lost WAL ${lost} never changes the outcome of a transaction`, async () => {
    const { world, leader } = await WalWorld.create({ partitions: 1 });
    const producer = { producerId: 7, producerEpoch: 0 };
    const append = (log: PartitionLog, batch: Uint8Array) => (log.append(batch, world.clock.wallMs()), log.sync());
    const send = (log: PartitionLog, baseSequence: number) =>
      append(log, buildBatch({ ...producer, baseSequence, isTransactional: true, records: [{ value: "v" }] }));
    const end = (log: PartitionLog, result: "commit" | "abort") =>
      append(log, buildEndTransactionMarker({ ...producer, result, coordinatorEpoch: 0 }, 1));
    await send(leader.logs[0], 0);
    await leader.logs[0].flush();
    await end(leader.logs[0], "abort");
    await world.pass(300);
    await world.crash();
    const { path } = (await world.walFiles())[1];
    const intact = await world.disk.readFile(path);
    const putBack = lost === "folder" ? await moveFolderAway(world) : () => world.setFile(path, intact);
    if (lost === "marker") await world.setFile(path, flipped(intact.length - 1)(intact));

    const read = (log: PartitionLog) =>
      log.read({ offset: 0, maxBytes: 1, minOneBatch: true, limit: "lastStableOffset" });
    const [log] = (await world.node(1).lead()).logs;
    await send(log, 1);
    await end(log, "commit");
    assert.deepEqual(await read(log), { kind: "refused", errorCode: ErrorCode.CORRUPT_MESSAGE });
    await world.crash();
    assert.equal((await read((await world.node(1).lead()).logs[0])).kind, "refused");

    await putBack();
    const [healed] = (await assertRecovers(world)).logs;
    const outcome = await read(healed);
    assert.ok(outcome.kind === "batches");
    assert.deepEqual(outcome.abortedTransactions.map(({ firstOffset }) => firstOffset), [0]);
    assert.equal(await consume(healed, "lastStableOffset"), ErrorCode.NONE);
    assert.equal(healed.lastStableOffset, healed.highWatermark);
  });
}

Deno.test("A corrupt last commit in a set of WAL files gives CORRUPT_MESSAGE if the next set has a commit", async () => {
  const { world, leader } = await WalWorld.create({ partitions: 2, setBytes: 250 });
  leader.disk.hang(/^write .*(log|-1-1-0.wal)$/);
  await leader.write([0]);
  await world.pass(50, 50);
  await leader.write([1], 10);
  await world.crash();
  const [{ path, size }] = await world.walFiles();
  await world.setFile(path, flipped(size - 1)(await world.disk.readFile(path)));
  await (await world.node(0).lead([1])).wal.sweep(world.areNeeded);
  assert.equal(await (await world.node(1).lead([0])).read(0, 0), ErrorCode.CORRUPT_MESSAGE);
});

Deno.test("A WAL file overwritten with an older WAL file is detected as damaged", async () => {
  const concerned = [];
  for (let lane = 0; lane < LANES; lane++) {
    const world = await crashedWorld();
    const files = await world.walFiles();
    await world.setFile(files[LANES + lane].path, await world.disk.readFile(files[lane].path));
    concerned.push(...await takeOverDamaged(world));
  }
  assert.notDeepEqual(concerned, []);
});

/** Begins a commit of partition 1 in each lane, before the first of them is synced. */
async function overlappingCommits(world: WalWorld, leader: WalNode): Promise<void> {
  for (let lane = 0; lane < LANES; lane++) {
    void leader.write([1]);
    await world.pass(5, 5);
  }
}

Deno.test("Truncation is detected in each WAL file that holds one of the last concurrent commits", async () => {
  for (let lane = 0; lane < LANES; lane++) {
    const { world, leader } = await WalWorld.create();
    await leader.write([1]);
    await world.pass(300);
    const { path, size } = (await world.walFiles())[lane];
    leader.disk.before = (call) => call.startsWith("sync") && sleep(world.clock, 50);
    await overlappingCommits(world, leader);
    await world.pass(500, 10);
    await world.crash();
    await world.setFile(path, (await world.disk.readFile(path)).slice(0, size));
    assert.deepEqual(await takeOverDamaged(world), [1]);
  }
});

Deno.test("Putting back a lost WAL that has a torn commit recovers its records without an offset gap", () =>
  forEachSeed(20, async (seed) => {
    const { world, leader } = await WalWorld.create({ seed });
    await leader.write();
    const hung = Promise.withResolvers();
    let syncs = 0;
    leader.disk.before = (call) => call.startsWith("sync") && syncs++ === 0 && hung.promise;
    await overlappingCommits(world, leader);
    await world.crash();
    hung.resolve(false);
    await leader.wal.abandon();
    const putBack = await moveFolderAway(world);
    await takeOverDamaged(world);
    await putBack();
    await assertRecovers(world);
  }));

Deno.test("An earlier session's WAL folder is not accepted in place of a lost one", async () => {
  const { world, leader } = await WalWorld.create();
  await leader.write();
  await leader.stop();
  const putBackEarlier = await moveFolderAway(world);
  await putBackEarlier();
  await (await world.node(0).lead()).write(BUSY);
  await world.crash();
  const putBack = await moveFolderAway(world);
  await putBackEarlier();
  assert.deepEqual(await takeOverDamaged(world), BUSY);
  await putBackEarlier();
  assert.ok((await world.node(0).lead()).logs[1].awaitsWal);
  await putBack();
  await assertRecovers(world);
});

Deno.test("An idle partition that refers to a WAL from 30 sessions ago is not reported as damaged", async () => {
  const { world, leader } = await WalWorld.create({ partitions: 2 });
  // The second pointer of a log outlasts the write-back.
  for (let round = 0; round < 2; round++) {
    await leader.write([0]);
    await world.pass(20_000, 1000);
  }
  await world.crash();
  assert.equal((await readPartitionFolder(world.disk, folderOfPartition(0))).state.walPointers.length, 1);
  for (let session = 0; session < 30; session++) {
    const node = await world.node(0).lead([1]);
    await node.write([1]);
    await node.stop();
  }
  await assertRecovers(world);
});

Deno.test("Consumers reach the end after a WAL is put back, although nothing was written meanwhile", async () => {
  const world = await crashedWorld();
  const putBack = await moveFolderAway(world);
  await (await world.node(0).lead()).stop();
  await putBack();
  await assertRecovers(world);
});

Deno.test("Recovering lost records does not change a file that a snapshot shares", async () => {
  const world = await crashedWorld();
  const putBack = await moveFolderAway(world);
  await takeOverDamaged(world);
  const { state } = await readPartitionFolder(world.disk, folderOfPartition(1));
  await world.disk.link(`${folderOfPartition(1)}/${state.live[0].stem}.log`, `${DATA}/shared`);
  await putBack();
  await (await world.node(0).lead()).check();
  assert.equal((await world.disk.stat(`${DATA}/shared`)).size, state.live[0].logBytes);
});

Deno.test("A WAL loss is no longer reported once DeleteRecords has passed the lost offsets", async () => {
  const world = await crashedWorld();
  const [{ path }] = await world.walFiles();
  const intact = await world.disk.readFile(path);
  await world.setFile(path, flipped(intact.indexOf("<".charCodeAt(0), 200))(intact));
  const [index] = await takeOverDamaged(world);
  const { gaps: [{ endOffset }] } = (await lossesIn(world))[index]!;
  const { logs } = await world.node(0).lead();
  await logs[index].deleteRecords(endOffset);
  assert.equal(logs[index].awaitsWal, false);
  assert.deepEqual((await lossesIn(world)).filter(Boolean), []);
});

Deno.test("Consumers skip records whose loss was accepted, after a crash at any disk call", async () => {
  for (let point = 1, hasCrashed = true; hasCrashed; point++) {
    const world = await crashedWorld();
    const folder = folderOfPartition(1);
    await moveFolderAway(world);
    const first = await world.node(1).lead([1]);
    world.acknowledged[1].clear();
    await first.write([1]);
    await first.stop();
    const [awaited] = (await readPartitionFolder(world.disk, folder)).state.awaitedWals;
    const givenUp = { ...awaited, isGivenUp: true };
    await world.disk.rename(`${folder}/${awaitedWalName(awaited)}`, `${folder}/${awaitedWalName(givenUp)}`);
    await world.disk.syncFolder(folder);
    world.disk.crashAfter(world.disk.operations + point);
    await world.node(1).lead([1]).catch(ignoreDiskError);
    hasCrashed = world.disk.crashed;
    await world.crash();
    const successor = await world.node(1).lead([1]);
    await successor.check([1]);
    assert.deepEqual([await consume(successor.logs[1]), successor.logs[1].awaitsWal], [ErrorCode.NONE, false]);
  }
});

Deno.test("A shortened segment that is replaced with a good copy keeps the records that were only in the WAL", async () => {
  const { world, leader } = await WalWorld.create({ partitions: 2 });
  await leader.write();
  await world.pass(40_000, 1000);
  leader.disk.hang(/^write .*log$/);
  await leader.write();
  await world.crash();
  const folder = folderOfPartition(1);
  const path = `${folder}/${(await readPartitionFolder(world.disk, folder)).state.live.at(-1)!.stem}.log`;
  const intact = await world.disk.readFile(path);
  await world.setFile(path, intact.slice(0, 20));
  const successor = await world.node(0).lead();
  assert.notDeepEqual(successor.logs[1].lostOffsets, []);
  await successor.wal.sweep(world.areNeeded);
  await successor.write([1]);
  await successor.stop();
  await world.setFile(path, intact);
  await assertRecovers(world);
});

Deno.test("A lost segment that is put back gets its records that were only in the WAL, after a crash at any call", async () => {
  for (let point = 1, hasCrashed = true; hasCrashed; point++) {
    const world = await crashedWorld();
    const folder = folderOfPartition(1);
    const path = `${folder}/${(await readPartitionFolder(world.disk, folder)).state.live.at(-1)!.stem}.log`;
    const intact = await world.disk.readFile(path);
    await world.setFile(path, null);
    const successor = await world.node(0).lead();
    await successor.wal.sweep(world.areNeeded);
    await successor.write([1]);
    await successor.stop();
    await world.setFile(path, intact);
    world.disk.crashAfter(world.disk.operations + point);
    await world.node(1).lead([1]).catch(ignoreDiskError);
    hasCrashed = world.disk.crashed;
    await world.crash();
    const { logs } = await assertRecovers(world);
    assert.deepEqual(logs[1].lostOffsets, []);
  }
});

Deno.test("A lost segment keeps its records in the WAL if an earlier leader's empty segment has its offset", async () => {
  const world = await crashedWorld();
  const folder = folderOfPartition(1);
  const { epoch, baseOffset } = (await readPartitionFolder(world.disk, folder)).state.live.at(-1)!;
  const path = `${folder}/${logFileName(epoch, baseOffset)}`;
  const intact = await world.disk.readFile(path);
  await world.setFile(path, null);
  await world.setFile(`${folder}/${logFileName(epoch - 1, baseOffset)}`, new Uint8Array(0));
  const successor = await world.node(0).lead();
  await successor.wal.sweep(world.areNeeded);
  await successor.stop();
  await world.setFile(path, intact);
  await assertRecovers(world);
});
