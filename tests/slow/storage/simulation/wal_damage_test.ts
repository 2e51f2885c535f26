/** Each file and entry of a crashed leader's WAL is damaged in each way. What kaas says must be what consumers get. */

import assert from "node:assert/strict";
import { sleep } from "../../../../lib/base/clock.ts";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { contains, type OffsetRange } from "../../../../lib/base/offset_range.ts";
import { logFileName } from "../../../../lib/partition_state.ts";
import { nextOffset } from "../../../../lib/protocol/records/batch.ts";
import { buildEndTransactionMarker } from "../../../../lib/protocol/records/control.ts";
import { buildBatch } from "../../../../lib/protocol/records/record.ts";
import { defaultLogConfig } from "../../../../lib/storage/log/log_config.ts";
import type { PartitionLog } from "../../../../lib/storage/partition_log.ts";
import { type Loss, LossError, recordedLosses } from "../../../../lib/storage/repair/loss_report.ts";
import { WITHOUT_BACKUP } from "../../../../lib/storage/repair/repair.ts";
import { readPartitionFolder } from "../../../../lib/storage/takeover/partition_folder.ts";
import { LANES } from "../../../../lib/storage/wal/commit_table.ts";
import { ENTRY_HEADER_BYTES, type WalEntry } from "../../../../lib/storage/wal/wal_entry.ts";
import { readWalFolder, scanWalFile, walFileName } from "../../../../lib/storage/wal/wal_files.ts";
import { DiskError, ignoreDiskError } from "../../../../lib/volume/disk/disk.ts";
import { DATA, folderOfPartition, type WalNode, WalWorld } from "../../../quick/storage/simulation/wal/wal_world.ts";
import { acceptRecordedLosses, offsetsOf } from "../../../quick/storage/support.ts";
import { forEachSeed } from "../../../support/seeds.ts";
import { takeOverFolder } from "../../../support/take_over.ts";
import { noSession } from "../../../support/volumes/no_session.ts";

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

/** Has a node lead these partitions. Resolves to those that stay offline because of a loss. */
async function leadOrOffline(node: WalNode, indexes: readonly number[]): Promise<number[]> {
  const offline: number[] = [];
  for (const index of indexes) {
    await node.lead([index]).catch((error) => error instanceof LossError ? offline.push(index) : Promise.reject(error));
  }
  return offline;
}

function lossesOf(world: WalWorld, index: number): Promise<Loss[]> {
  return recordedLosses(world.disk, folderOfPartition(index));
}

/** Takes a partition over as a broker does that may act on an accepted loss. */
function takeOverHealing(world: WalWorld, index: number): Promise<PartitionLog> {
  const options = { barrier: noSession, config: defaultLogConfig, clock: world.clock, healing: WITHOUT_BACKUP };
  return takeOverFolder(world.disk, folderOfPartition(index), { ...options, leaderEpoch: ++world.counter });
}

/** Accepts a partition's loss. Resolves to the offsets that are given up. */
async function accept(world: WalWorld, index: number): Promise<OffsetRange[]> {
  const losses = await lossesOf(world, index);
  await acceptRecordedLosses(world.disk, folderOfPartition(index));
  await (await takeOverHealing(world, index)).relinquish();
  return losses.flatMap(({ offsets }) => offsets);
}

/** Accepts the losses, and checks that consumers get exactly the records that were not named, and no offset is reused. */
async function assertGivesUp(world: WalWorld, indexes: readonly number[]): Promise<void> {
  for (const index of indexes) {
    const gaps = await accept(world, index);
    const acknowledged = world.acknowledged[index];
    const node = await world.node(1).lead([index]);
    assert.equal(await node.write([index]), 1);
    const newest = [...acknowledged.keys()].at(-1);
    assert.equal(newest, Math.max(...acknowledged.keys()));
    for (const offset of acknowledged.keys()) {
      if (offset !== newest && gaps.some((gap) => contains(gap, offset))) acknowledged.delete(offset);
    }
    assert.deepEqual(await offsetsOf(node.logs[index]), [...acknowledged.keys()]);
    await node.stop();
  }
  await assertRecovers(world);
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

/** Takes over a damaged world, and checks that each partition is whole or offline. Resolves to those that are offline. */
async function takeOverDamaged(world: WalWorld): Promise<number[]> {
  // The evidence must outlast a sweep, however late that is.
  world.clock.advance(30 * 24 * 3_600_000);
  const successor = world.node(0);
  const offline: number[] = [];
  for (const indexes of [[1], [QUIET, 2, 3]]) {
    offline.push(...await leadOrOffline(successor, indexes));
    await successor.wal.sweep(world.areNeeded);
  }
  const online = world.all.filter((index) => !offline.includes(index));
  await successor.check(online);
  for (const index of online) assert.equal(await consume(successor.logs[index]), ErrorCode.NONE);
  assert.equal(await successor.write(online), online.length, "no offset is used again");
  assert.deepEqual(await leadOrOffline(successor, offline), offline, "a second takeover does not hide the loss");
  await successor.stop();
  for (const index of world.all) assert.equal((await lossesOf(world, index)).length > 0, offline.includes(index));
  return offline.sort();
}

/**
 * Checks that nothing is lost any more, and that the WAL can then go.
 * @param unproven the partitions whose last segment was lost too, so that a person must confirm what has come back
 */
async function assertRecovers(world: WalWorld, unproven: number[] = []): Promise<WalNode> {
  const successor = world.node(0);
  assert.deepEqual(await leadOrOffline(successor, world.all), unproven);
  for (const index of unproven) await accept(world, index);
  await successor.lead(unproven);
  world.errors.length = 0;
  await successor.check();
  for (const [index, log] of successor.logs.entries()) {
    assert.deepEqual([await consume(log), log.lostOffsets, await lossesOf(world, index)], [ErrorCode.NONE, [], []]);
  }
  for (const log of successor.logs) await log.tidy();
  await successor.wal.sweep(world.areNeeded);
  assert.deepEqual(await world.walFiles(), []);
  await successor.stop();
  return await world.survivesCrash();
}

/**
 * Damages a file of a new world, and later puts the file back. In a second world, the loss is accepted instead.
 * Resolves to the partitions that were concerned.
 */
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
  if (concerned.length > 0) {
    const second = await newWorld();
    await second.setFile(path, damage(intact.slice()));
    await assertGivesUp(second, await takeOverDamaged(second));
  }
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

/** Damages the last entry of a file. Zeros pad its commit. */
function flippedLast(bytes: Uint8Array): Uint8Array {
  return flipped(bytes.findLastIndex((byte) => byte !== 0))(bytes);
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

Deno.test("A loss no longer calls a WAL file missing once that file is back", async () => {
  for (const name of (await entriesByFile()).keys()) {
    const world = await crashedWorld();
    const intact = await world.disk.readFile(`${WAL}/${name}`);
    await world.setFile(`${WAL}/${name}`, null);
    await takeOverDamaged(world);
    await world.setFile(`${WAL}/${name}`, intact);
    for (const index of await leadOrOffline(world.node(0), world.all)) {
      for (const { problem } of await lossesOf(world, index)) assert.doesNotMatch(problem, /is missing/);
    }
  }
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
  let widened = 0;
  for (const [name, entries] of await entriesByFile()) {
    const world = await crashedWorld();
    const path = `${WAL}/${name}`;
    const successor = world.node(1);
    const fail = (call: string) => call === `read ${path}` && Promise.reject(new DiskError("io", "read", path));
    successor.disk.before = fail;
    const offline = await leadOrOffline(successor, world.all);
    await successor.check(world.all.filter((index) => !offline.includes(index)));
    const owners = new Set(entries.filter(({ isTable }) => !isTable).map(({ logId }) => logId));
    assert.ok(!offline.includes(QUIET) && offline.length >= owners.size, name);
    if (offline.length > owners.size) widened++;
    for (const index of offline) {
      await assert.rejects(successor.lead([index]), {
        mayPass: true,
        message: new RegExp(`cannot be read at .*${name}`),
      });
    }
    const sweeper = world.node(0);
    sweeper.disk.before = fail;
    await sweeper.wal.sweep(world.areNeeded);
    await assertRecovers(world);
  }
  assert.ok(widened <= 2);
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
  const running = await world.node(0).lead([QUIET]);
  await running.write([QUIET]);
  await putBack();
  await running.wal.sweep(world.areNeeded);
  await world.pass(20_000, 1000);
  await running.write([QUIET]);
  await world.crash();
  await assertRecovers(world);
});

Deno.test("A crash while a WAL loss is recorded or recovered neither hides the loss nor loses records", async () => {
  for (const step of ["loss", "return"]) {
    for (let point = 1, hasCrashed = true; hasCrashed; point++) {
      const world = await crashedWorld();
      const putBack = await moveFolderAway(world);
      if (step === "return") await assert.rejects(world.node(1).lead([1]), LossError).then(putBack);
      world.disk.crashAfter(world.disk.operations + point);
      await world.node(1).lead([1]).catch(ignoreDiskError);
      hasCrashed = world.disk.crashed;
      await world.crash();
      if (step === "loss") {
        await assert.rejects(world.node(1).lead([1]), LossError);
        await putBack();
      }
      await assertRecovers(world);
    }
  }
});

for (const [lost, fate] of ["marker", "folder"].flatMap((lost) => [[lost, "put back"], [lost, "given up"]])) {
  Deno.test(`A lost WAL ${lost} that is ${fate} never changes the outcome of a transaction`, async () => {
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
    if (lost === "marker") await world.setFile(path, flippedLast(intact));

    const read = (log: PartitionLog) =>
      log.read({ offset: 0, maxBytes: 1, minOneBatch: true, limit: "lastStableOffset" });
    await assert.rejects(world.node(1).lead(), LossError);
    if (fate === "given up") {
      await accept(world, 0);
      const [log] = (await world.node(1).lead()).logs;
      await send(log, 1);
      await end(log, "commit");
      assert.deepEqual(await read(log), { kind: "refused", errorCode: ErrorCode.CORRUPT_MESSAGE });
      await world.crash();
      await putBack();
      assert.equal((await read((await world.node(1).lead()).logs[0])).kind, "refused");
      return;
    }

    await putBack();
    const [healed] = (await assertRecovers(world)).logs;
    const outcome = await read(healed);
    assert.ok(outcome.kind === "batches");
    assert.deepEqual(outcome.abortedTransactions.map(({ firstOffset }) => firstOffset), [0]);
    assert.equal(await consume(healed, "lastStableOffset"), ErrorCode.NONE);
    assert.equal(healed.lastStableOffset, healed.highWatermark);
  });
}

Deno.test("A corrupt last commit in a set of WAL files is a loss if the next set has a commit", async () => {
  const { world, leader } = await WalWorld.create({ partitions: 2, setBytes: 250 });
  leader.disk.hang(/^write .*(log|-1-1-0.wal)$/);
  await leader.write([0]);
  await world.pass(50, 50);
  await leader.write([1], 10);
  await world.crash();
  const [{ path }] = await world.walFiles();
  await world.setFile(path, flippedLast(await world.disk.readFile(path)));
  await (await world.node(0).lead([1])).wal.sweep(world.areNeeded);
  await assert.rejects(world.node(1).lead([0]), LossError);
  await assertGivesUp(world, [0]);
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

Deno.test("Putting back a lost WAL that has a torn commit recovers all acknowledged records", () =>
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
  assert.deepEqual(await leadOrOffline(world.node(0), world.all), BUSY);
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
  const node = world.node(0);
  assert.deepEqual(await leadOrOffline(node, world.all), BUSY);
  await node.stop();
  await putBack();
  await assertRecovers(world);
});

Deno.test("Giving up lost records does not change a file that a snapshot shares", async () => {
  const world = await crashedWorld();
  const [{ path }] = await world.walFiles();
  const intact = await world.disk.readFile(path);
  await world.setFile(path, flipped(intact.indexOf("<".charCodeAt(0), 200))(intact));
  const [index] = await takeOverDamaged(world);
  const { state } = await readPartitionFolder(world.disk, folderOfPartition(index));
  await world.disk.link(`${folderOfPartition(index)}/${state.live[0].stem}.log`, `${DATA}/shared`);
  await world.disk.syncFolder(DATA);
  const shared = await world.disk.readFile(`${DATA}/shared`);
  await assertGivesUp(world, [index]);
  assert.deepEqual(await world.disk.readFile(`${DATA}/shared`), shared);
});

Deno.test("Records of a WAL whose loss was accepted do not return if that WAL is put back", async () => {
  const world = await crashedWorld();
  const putBack = await moveFolderAway(world);
  for (const index of await takeOverDamaged(world)) await accept(world, index);
  await putBack();
  const { logs } = await world.node(0).lead();
  for (const index of BUSY) assert.deepEqual(await offsetsOf(logs[index]), []);
});

Deno.test("Consumers skip records whose loss was accepted, after a crash at any disk call", async () => {
  for (let point = 1, hasCrashed = true; hasCrashed; point++) {
    const world = await crashedWorld();
    await moveFolderAway(world);
    await assert.rejects(world.node(1).lead([1]), LossError);
    await acceptRecordedLosses(world.disk, folderOfPartition(1));
    world.disk.crashAfter(world.disk.operations + point);
    await takeOverHealing(world, 1).catch(ignoreDiskError);
    hasCrashed = world.disk.crashed;
    await world.crash();
    await (await takeOverHealing(world, 1)).relinquish();
    const successor = await world.node(1).lead([1]);
    const { logEndOffset } = successor.logs[1];
    assert.ok(logEndOffset >= world.acknowledged[1].size, "no offset is used again");
    await successor.write([1]);
    assert.deepEqual(
      [await offsetsOf(successor.logs[1]), await lossesOf(world, 1)],
      [[logEndOffset], []],
      `call ${point}`,
    );
  }
});

/** Runs a session in which one partition is offline, and which sweeps the WAL. */
async function assertOnlyOffline(world: WalWorld, index: number): Promise<void> {
  const successor = world.node(0);
  assert.deepEqual(await leadOrOffline(successor, world.all), [index]);
  await successor.wal.sweep(world.areNeeded);
  await successor.stop();
}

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
  await assertOnlyOffline(world, 1);
  await world.setFile(path, intact);
  await assertRecovers(world, [1]);
});

Deno.test("A lost segment that is put back gets its records that were only in the WAL, after a crash at any call", async () => {
  for (let point = 1, hasCrashed = true; hasCrashed; point++) {
    const world = await crashedWorld();
    const folder = folderOfPartition(1);
    const path = `${folder}/${(await readPartitionFolder(world.disk, folder)).state.live.at(-1)!.stem}.log`;
    const intact = await world.disk.readFile(path);
    await world.setFile(path, null);
    await assertOnlyOffline(world, 1);
    await world.setFile(path, intact);
    world.disk.crashAfter(world.disk.operations + point);
    await world.node(1).lead([1]).catch(ignoreDiskError);
    hasCrashed = world.disk.crashed;
    await world.crash();
    await assertRecovers(world, [1]);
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
  await assertOnlyOffline(world, 1);
  await world.setFile(path, intact);
  await assertRecovers(world, [1]);
});
