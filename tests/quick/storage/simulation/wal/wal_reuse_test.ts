/** The files of a write-ahead log are overwritten by later sets. Each hazard of that has a canary, which shows that the test meets it. */

import assert from "node:assert/strict";
import { basename } from "node:path";
import { readInt32, writeInt32 } from "../../../../../lib/protocol/records/batch.ts";
import { LossError } from "../../../../../lib/storage/repair/loss_report.ts";
import { LANES } from "../../../../../lib/storage/wal/commit_table.ts";
import { ENTRY_HEADER_BYTES, saltOf } from "../../../../../lib/storage/wal/wal_entry.ts";
import { readWalFolder, scanWalFile, walFolderOf } from "../../../../../lib/storage/wal/wal_files.ts";
import type { Disk, FileHandle } from "../../../../../lib/volume/disk/disk.ts";
import { forEachSeed } from "../../../../support/seeds.ts";
import { type FileNode, SECTOR_BYTES } from "../../../../support/simulation/simulated_volume.ts";
import { withOverrides } from "../../../../support/volumes/intercept.ts";
import { DATA, type WalNode, WalWorld, type WalWorldOptions } from "./wal_world.ts";

const WAL = walFolderOf(DATA, 0);
const SET_BYTES = 24 * SECTOR_BYTES;

type Flaw = (disk: Disk) => Disk;

/** Returns a world whose leader is filling its third set, and so overwrites the files of the first. */
async function reusing(options: WalWorldOptions = {}, flaw: Flaw = (disk) => disk) {
  const { world, leader: first } = await WalWorld.create({ setBytes: SET_BYTES, ...options });
  await first.stop();
  const leader = await world.node(0, flaw(world.disk)).lead();
  await writeUntilSet(world, leader, 3);
  return { world, leader };
}

async function writeSome(world: WalWorld, leader: WalNode, among = world.all): Promise<void> {
  const { random } = world;
  await leader.write([random.pick(among)], random.pick([10, 100, 100, 700]));
  await world.disk.settle();
}

async function writeUntilSet(world: WalWorld, leader: WalNode, sequence: number): Promise<void> {
  const exists = async () => (await readWalFolder(world.disk, WAL)).found.some((file) => file.sequence >= sequence);
  while (!await exists()) await writeSome(world, leader);
}

function nodeAt(world: WalWorld, path: string): FileNode {
  return world.disk.volume.find(path) as FileNode;
}

/** Changes the handles of the WAL's files. */
function withWalHandles(disk: Disk, change: (handle: FileHandle) => Partial<FileHandle>): Disk {
  return withOverrides(disk, {
    async open(path, mode, hints) {
      const handle = await disk.open(path, mode, hints);
      if (!handle.path.endsWith(".wal")) return handle;
      return {
        path: handle.path,
        read: (position, into) => handle.read(position, into),
        write: (position, bytes) => handle.write(position, bytes),
        sync: () => handle.sync(),
        truncate: (size) => handle.truncate(size),
        size: () => handle.size(),
        identity: () => handle.identity(),
        close: () => handle.close(),
        ...change(handle),
      };
    },
  });
}

/** Takes the salt out of each entry, so that those of all sets look alike. */
const unsalted: Flaw = (disk) =>
  withWalHandles(disk, (handle) => ({
    write(position, salted) {
      const bytes = salted.slice();
      const salt = saltOf(Number(basename(handle.path).split("-")[1]));
      for (let at = 0; at + ENTRY_HEADER_BYTES <= bytes.length && readInt32(bytes, at) !== 0;) {
        writeInt32(bytes, at + 4, readInt32(bytes, at + 4) ^ salt);
        at += ENTRY_HEADER_BYTES + readInt32(bytes, at + 20);
      }
      return handle.write(position, bytes);
    },
  }));

/** Drops the writes of the manifest that would take a set out, so that a file changes its role while it is listed. */
const keepsSetsListed: Flaw = (disk) =>
  withOverrides(disk, {
    async rename(from, to) {
      const isShorter = /manifest-/.test(to) &&
        (await disk.stat(from)).size < (await disk.stat(to).catch(() => null))?.size!;
      await (isShorter ? disk.remove(from) : disk.rename(from, to));
    },
  });

/** Reads the first manifest that it finds again and again. */
function withOldManifest(disk: Disk): Disk {
  const seen = new Map<string, Promise<Uint8Array>>();
  return withOverrides(disk, {
    readFile(path) {
      if (!path.startsWith(WAL) || !seen.has(path)) seen.set(path, disk.readFile(path));
      return seen.get(path)!;
    },
  });
}

Deno.test("A busy WAL reuses its files, and an idle one gives their space back", async () => {
  const { world, leader } = await reusing();
  const identities = new Set<string>();
  for (let sequence = 4; sequence < 10; sequence++) {
    await writeUntilSet(world, leader, sequence);
    for (const { path, size } of await world.walFiles()) {
      identities.add(nodeAt(world, path).identity);
      assert.ok(size > 0, "a new set begins with the bytes of an earlier one");
    }
  }
  assert.equal(identities.size, 2 * LANES);
  await leader.write();
  await world.pass(31_000, 1000);
  const left = (await world.disk.list(WAL)).filter(({ isFile, name }) => isFile && !name.startsWith("manifest"));
  assert.deepEqual(left.map(({ name }) => nodeAt(world, `${WAL}/${name}`).size), [0, 0, 0, 0]);
  await leader.write();
  await world.survivesCrash();
});

Deno.test("Few commits make a new file grow", async () => {
  const { world, leader } = await WalWorld.create({ partitions: 1 });
  const sizes = new Set<number>();
  for (let count = 0; count < 400; count++) await leader.write().then(async () => sizes.add(await world.walBytes()));
  assert.ok(sizes.size < 50, `${sizes.size} of 400`);
  await world.survivesCrash();
});

Deno.test("Old records leave the reused files, even if later sets are shorter", async () => {
  const { world, leader } = await reusing();
  const old = world.acknowledged.flatMap((values) => [...values.values()]);
  for (let second = 0; second < 61; second += 5) await Promise.all([leader.write([0], 10), world.pass(5000, 500)]);
  const files = (await world.disk.list(WAL)).filter(({ isFile }) => isFile);
  const text = files.map(({ name }) => new TextDecoder().decode(nodeAt(world, `${WAL}/${name}`).bytes)).join();
  assert.deepEqual(old.filter((value) => text.includes(value)), []);
});

Deno.test("The files of a set in which a write has hung are not reused, since the write may still land", async () => {
  const { world, leader } = await reusing();
  const hung = (await world.walFiles()).map(({ path }) => nodeAt(world, path).identity);
  world.clock.schedule(6000, leader.disk.hang(/^write .*wal$/));
  await Promise.all([leader.write(), world.pass(20_000, 500)]);
  await writeUntilSet(world, leader, 6);
  for (const { path } of await world.walFiles()) assert.ok(!hung.includes(nodeAt(world, path).identity));
  await world.survivesCrash();
});

Deno.test("A set that only a deleted partition has held is reused without being read", async () => {
  const { world, leader } = await reusing();
  await leader.write([0]);
  const held = (await world.walFiles()).map(({ path }) => nodeAt(world, path).identity);
  await leader.logs[0].abandon();
  world.all.shift();
  await writeUntilSet(world, leader, 4);
  await leader.write();
  await leader.wal.sweep(() => false);
  await writeUntilSet(world, leader, 5);
  assert.deepEqual(leader.disk.matching(/^read .*wal$/), []);
  assert.ok((await world.walFiles()).some(({ path }) => held.includes(nodeAt(world, path).identity)));
});

/** The power fails while commits overwrite a file, or while files go from one set to the next. */
async function powerFails(seed: number, options: WalWorldOptions = {}, flaw?: Flaw): Promise<void> {
  const { world, leader } = await reusing({ seed, ...options }, flaw);
  world.disk.crashAfter(world.disk.operations + world.random.between(1, 250));
  while (!world.disk.crashed) await writeSome(world, leader);
  await world.survivesCrash();
}

Deno.test("A power failure loses nothing, and looks like no damage, while files are overwritten or renamed", () =>
  forEachSeed(150, powerFails));

Deno.test("The simulation detects commits that share a sector with acknowledged ones", () =>
  assert.rejects(forEachSeed(150, (seed) => powerFails(seed, { blockBytes: 1 })), /is lost|missing or damaged/));

Deno.test("The simulation detects a file that changes its role while the manifest lists it", () =>
  assert.rejects(forEachSeed(150, (seed) => powerFails(seed, {}, keepsSetsListed)), /missing or damaged/));

/** Tears the newest commit of a reused file at each byte, and checks that no entry of the former set is found. */
async function tearsOverwrite(flaw?: Flaw): Promise<void> {
  const { world, leader } = await reusing({}, flaw);
  const file = (await readWalFolder(world.disk, WAL)).found.at(-1)!;
  const node = nodeAt(world, (await world.walFiles()).at(-1)!.path);
  const old = node.bytes.slice();
  for (let lane = 0; lane < LANES; lane++) await leader.write([0], 10);
  const whole = node.bytes.slice();
  const changed = whole.findIndex((byte, at) => byte !== old[at]);
  const start = changed - changed % SECTOR_BYTES;
  assert.ok(changed >= 0 && start + SECTOR_BYTES < old.length);
  for (let end = start; end <= start + SECTOR_BYTES; end++) {
    node.write(0, old);
    node.write(0, whole.subarray(0, end));
    await scanWalFile(world.disk, { folder: WAL, file }, ({ filePosition, bytes }) => {
      const isNew = filePosition < end && bytes?.every((byte, at) => byte === whole[filePosition + at]);
      assert.ok(isNew, "an old entry has passed");
    });
  }
}

Deno.test("Wherever an overwrite is torn, no old entry passes for a new one", () => tearsOverwrite());

Deno.test("The simulation detects old entries that pass for new ones", () =>
  assert.rejects(tearsOverwrite(unsalted), /an old entry has passed/));

Deno.test("Old bytes in the place of an acknowledged commit are reported as its loss", async () => {
  for (let lane = 0; lane < LANES; lane++) {
    const { world, leader } = await reusing({ partitions: 1 });
    const { path } = (await world.walFiles())[lane];
    const old = await world.disk.readFile(path);
    for (let count = 0; count < 2 * LANES; count++) await leader.write();
    await world.pass(300);
    await world.crash();
    await world.setFile(path, old);
    await assert.rejects(
      world.node(1).lead(),
      (error) => error instanceof LossError && error.message.includes(basename(path)),
    );
  }
});

/**
 * A successor takes the partitions over one at a time, and reads the WAL by the sector. Between those reads, the leader
 * goes on with the partitions that it still has.
 */
async function readsBesideLeader(seed: number, leaderFlaw?: Flaw, successorFlaw: Flaw = (disk) => disk): Promise<void> {
  const { world, leader } = await reusing({ seed }, leaderFlaw);
  const { random } = world;
  let kept = world.all;
  const slowly = withWalHandles(world.disk, (handle) => ({
    async read(position, into) {
      for (let done = 0;; done += SECTOR_BYTES) {
        for (let count = random.chance(0.1) ? random.pick([1, 5, 40]) : 0; count > 0; count--) {
          await leader.write([random.pick(kept)]);
        }
        const length = await handle.read(position + done, into.subarray(done, done + SECTOR_BYTES));
        if (length < SECTOR_BYTES) return done + length;
      }
    },
  }));
  const successor = world.node(1, successorFlaw(slowly));
  for (const index of world.all.slice(0, -1)) {
    for (let count = random.between(1, 6); count > 0; count--) await writeSome(world, leader, kept);
    // Otherwise the partition would hold its set, and the leader would not reuse those files.
    if (random.chance(0.5)) await leader.logs[index].flush();
    await leader.logs[index].abandon();
    kept = kept.slice(1);
    await successor.lead([index]);
    await successor.check([index]);
  }
  await world.survivesCrash();
}

Deno.test("A successor finds all records, and no damage, while the former leader overwrites the files", () =>
  forEachSeed(40, readsBesideLeader));

Deno.test("The simulation detects a successor that takes an overwritten set for a damaged one", () =>
  assert.rejects(forEachSeed(40, (seed) => readsBesideLeader(seed, undefined, withOldManifest)), /missing or damaged/));

Deno.test("The simulation detects a successor that skips new commits because it has seen old ones behind them", () =>
  assert.rejects(forEachSeed(40, (seed) => readsBesideLeader(seed, unsalted)), /is lost|missing or damaged/));
