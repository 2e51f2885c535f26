/** The migrations in `lib/storage/migrations/`, with the files of real brokers on a simulated disk. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { acceptLosses, LossError } from "../../../../lib/storage/repair/loss_report.ts";
import { WITHOUT_BACKUP } from "../../../../lib/storage/repair/repair.ts";
import { walFolderOf } from "../../../../lib/storage/wal/wal_files.ts";
import { ignoreDiskError } from "../../../../lib/volume/disk/disk.ts";
import { DATA, folderOfPartition, WalWorld } from "../../../quick/storage/simulation/wal/wal_world.ts";
import { temporaryFolder } from "../../../support/volumes/temporary_folder.ts";

/** By path on the simulated disk. Null stands for a folder. */
type Files = Map<string, Uint8Array | null>;

const WAL_FOLDER = walFolderOf(DATA, 0);
/** Higher than all epochs in the fixtures. */
const FIRST_EPOCH = 10;

/** Reads the write-ahead logs of a fixture, and some partitions of its topic `t`. */
function unpack(fixture: string, indexes: readonly number[]): Files {
  using folder = temporaryFolder();
  execFileSync("tar", ["-xzf", `tests/golden/${fixture}`, "-C", folder.path]);
  const files: Files = new Map();
  const read = (path: string): void => {
    const isFolder = Deno.statSync(folder.path + path).isDirectory;
    files.set(path, isFolder ? null : Deno.readFileSync(folder.path + path));
    if (isFolder) { for (const { name } of Deno.readDirSync(folder.path + path)) read(`${path}/${name}`); }
  };
  for (const { name } of Deno.readDirSync(folder.path + DATA)) if (name === ".wal@kaas") read(`${DATA}/${name}`);
  read(`${DATA}/t/.topic-id.json`);
  for (const index of indexes) read(folderOfPartition(index));
  return files;
}

async function worldWith(files: Files, seed = 0): Promise<WalWorld> {
  const world = new WalWorld({ seed, partitions: 12, healing: WITHOUT_BACKUP });
  world.counter = FIRST_EPOCH;
  for (const index of world.all) await world.disk.makeFolder(folderOfPartition(index));
  for (const [path, bytes] of files) await (bytes === null ? world.disk.makeFolder(path) : world.setFile(path, bytes));
  for (const folder of [`${DATA}/t`, DATA, "/"]) await world.disk.syncFolder(folder);
  return world;
}

/** Runs `migrate` on a fresh copy of the files for each of its disk calls, and cuts the power after that call. */
async function crashAtEachCall(
  files: Files,
  migrate: (world: WalWorld) => Promise<unknown>,
  check: (world: WalWorld, point: number) => Promise<void>,
): Promise<void> {
  for (let point = 1, hasCrashed = true; hasCrashed; point++) {
    const world = await worldWith(files, point);
    world.disk.crashAfter(world.disk.operations + point);
    await migrate(world).catch(ignoreDiskError);
    hasCrashed = world.disk.crashed;
    await world.crash();
    await check(world, point);
  }
}

/** The segment of partition 0 has nearly all its records, that of 3 has one, and that of 8 has most. */
const PARTITIONS = [0, 3, 8];
/** The manifest has the size of the first file. The broker was killed while it wrote to the second. */
const [CLOSED_FILE, OPEN_FILE] = [1, 2].map((sequence) => `${WAL_FOLDER}/62ea6cb8-${sequence}-0.wal`);
const walFixture = unpack("wal/0.2.0.tar.gz", PARTITIONS);

/** Takes the partitions over, and checks that each has exactly its first `count` records. */
async function replay(world: WalWorld, count = 40): Promise<void> {
  const leader = await world.node(1).lead(PARTITIONS);
  for (const index of PARTITIONS) {
    for (let offset = 0; offset < count; offset++) assert.equal(await leader.read(index, offset), `${offset}`);
  }
  await leader.stop();
}

Deno.test("A WAL of format 2 is replayed and removed, despite a crash after any disk call", async () => {
  const migrate = async (world: WalWorld): Promise<void> => {
    const leader = world.node(0);
    for (const index of PARTITIONS) {
      await leader.wal.sweep(world.areNeeded);
      await leader.lead([index]);
    }
    await leader.stop();
  };
  await crashAtEachCall(walFixture, migrate, async (world) => {
    await migrate(world);
    assert.deepEqual(await world.walFiles(), []);
    await world.crash();
    await replay(world);
    assert.deepEqual(world.errors.filter((message) => message !== "partition stalled"), []);
  });
});

function withFlippedByte(path: string, position: number): Uint8Array {
  const bytes = walFixture.get(path)!;
  return bytes.with(position, bytes.at(position)! ^ 1);
}

const damages: [what: string, paths: string[], bytes: Uint8Array | null][] = [
  ["has lost its first file", [CLOSED_FILE], null],
  ["has lost its last file", [OPEN_FILE], null],
  ["has lost its manifest", [`${WAL_FOLDER}/manifest.json`, `${WAL_FOLDER}/manifest.json.copy`], null],
  ["has a truncated file", [CLOSED_FILE], walFixture.get(CLOSED_FILE)!.subarray(0, 20_000)],
  ["has a zeroed range before its last commit", [OPEN_FILE], walFixture.get(OPEN_FILE)!.slice().fill(0, 2000, 6000)],
];

for (const [what, paths, bytes] of damages) {
  Deno.test(`A WAL of format 2 that ${what} stops a partition, and loses nothing if the files are put back`, async () => {
    const world = await worldWith(walFixture);
    for (const path of paths) await world.setFile(path, bytes);
    const leader = world.node(0);
    await assert.rejects(leader.lead([3]), LossError);
    await leader.wal.sweep(world.areNeeded);
    for (const path of paths) await world.setFile(path, walFixture.get(path)!);
    // Once the end of a log was in doubt, only a person can confirm it.
    await leader.lead([3]).catch((error) => {
      assert.match(error.message, /no file is damaged now.* offsets 40 and later, if any/);
      return acceptLosses(world.disk, folderOfPartition(3), error.losses);
    });
    await replay(world);
  });
}

Deno.test("A torn last commit in a WAL of format 2 is no damage", async () => {
  for (const torn of [walFixture.get(OPEN_FILE)!.subarray(0, -700), withFlippedByte(OPEN_FILE, -1)]) {
    const world = await worldWith(walFixture);
    await world.setFile(OPEN_FILE, torn);
    await replay(world, 39);
    assert.deepEqual(world.errors, []);
  }
});

for (const { name } of Deno.readDirSync("tests/golden/losses")) {
  Deno.test(`The loss in ${name} is migrated to the same result after a crash at any disk call`, async () => {
    const files = unpack(`losses/${name}`, [0]);
    /** Resolves to what consumers get, or to the losses that stop the partition. */
    const outcomeOf = async (world: WalWorld): Promise<unknown> => {
      try {
        const leader = await world.node(1).lead([0]);
        const offsets = [0, 1, 2, 3, 4, 5, 6, 2 ** 31 + 3, 2 ** 31 + 6];
        return await Array.fromAsync(offsets, (offset) => leader.read(0, offset));
      } catch (error) {
        if (error instanceof LossError) return error.message;
        throw error;
      }
    };
    const expected = await outcomeOf(await worldWith(files));
    await crashAtEachCall(files, outcomeOf, async (world, point) => {
      assert.deepEqual(await outcomeOf(world), expected, `after call ${point}`);
    });
  });
}
