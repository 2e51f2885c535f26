/**
 * Each durable operation of a partition, stopped after its 1st, 2nd … last disk call, several times with other parts of
 * the unsynced surviving; then the partition is taken over, held against its history, written to, and taken over again.
 */

import assert from "node:assert/strict";
import { SNAPSHOT_NAME } from "../../../../lib/partition_state.ts";
import { crc32c } from "../../../../lib/protocol/records/crc32c.ts";
import { SMALL_SEGMENT_BYTES } from "../../../../lib/storage/segment/file_check.ts";
import { readManifest } from "../../../../lib/storage/side_files/manifest.ts";
import { type HandoverStep, relinquishSteps, takeoverSteps } from "../../../../lib/storage/takeover/handover_steps.ts";
import { readPartitionFolder } from "../../../../lib/storage/takeover/partition_folder.ts";
import { seeds } from "../../../support/seeds.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { intercept } from "../../../support/volumes/intercept.ts";
import { demand } from "./storage_history.ts";
import { PARTITION_FOLDER, SEGMENT_BYTES, World, type WorldOptions } from "./storage_world.ts";

/** Survivals of the unsynced that are tried for each crash point. */
const SURVIVALS = 3;

interface Operation {
  /** Brings the world to where the operation begins. */
  readonly before: (world: World) => Promise<void>;
  readonly run: (world: World) => Promise<void>;
  /** Fewer calls than this are a sign that the operation did not happen. */
  readonly calls: number;
  readonly options?: Omit<WorldOptions, "random">;
  /** Set if all files of the partition are durable when the operation ends, and each of its syncs is needed. */
  readonly isDurable?: true;
}

/** A led partition with some batches in several segments, all durable. */
async function ledWithBatches(world: World): Promise<void> {
  await world.takeOver();
  for (let i = 0; i < 12; i++) i % 3 === 0 ? world.append(world.leader!) : world.produce(world.leader!);
  while (world.leader!.log.sizeBytes <= SEGMENT_BYTES) world.append(world.leader!);
  await world.settle();
}

/** The same, but the last batches are not synced when the machine stops. */
async function crashedWithBatches(world: World): Promise<void> {
  await ledWithBatches(world);
  for (let i = 0; i < 4; i++) world.append(world.leader!);
  await world.crash();
}

async function takeOverAndTidy(world: World): Promise<void> {
  if (await world.takeOver()) await world.leader!.log.tidy();
}

const WITH_WAL = { walSetBytes: 1_000_000, config: { segmentBytes: 1_000_000 } };

const operations: Readonly<Record<string, Operation>> = {
  "the first takeover of an empty folder": {
    isDurable: true,
    before: () => Promise.resolve(),
    run: async (world) => void await world.takeOver(),
    calls: 4,
  },
  "appends and their sync": {
    before: ledWithBatches,
    run: async (world) => {
      world.append(world.leader!);
      // The others come during the first commit round.
      await Promise.resolve();
      for (let i = 0; i < 2; i++) world.append(world.leader!);
      await world.settle();
    },
    calls: 4,
  },
  "appends one after the other, each synced": {
    before: ledWithBatches,
    run: async (world) => {
      for (let i = 0; i < 3 && !world.disk.crashed; i++) {
        world.produce(world.leader!);
        await world.settle();
      }
    },
    calls: 6,
  },
  "a roll, with its syncs and checkpoint": {
    before: ledWithBatches,
    run: async (world) => {
      for (let i = 0; i < 12; i++) world.append(world.leader!);
      await world.settle();
    },
    calls: 20,
  },
  "a takeover after a clean end": {
    isDurable: true,
    before: async (world) => {
      await ledWithBatches(world);
      await world.relinquish();
    },
    run: async (world) => void await world.takeOver(),
    calls: 10,
  },
  "a takeover after a crash": {
    before: crashedWithBatches,
    run: takeOverAndTidy,
    calls: 20,
  },
  "a takeover of an empty active segment": {
    before: async (world) => {
      await crashedWithBatches(world);
      await world.takeOver();
      await world.crash();
    },
    run: takeOverAndTidy,
    calls: 10,
  },
  "a takeover with the epoch that is there": {
    before: crashedWithBatches,
    run: async (world) => void await world.takeOver({ sameEpoch: true }),
    calls: 10,
  },
  "a takeover from a leader that goes on": {
    before: ledWithBatches,
    run: async (world) => {
      await takeOverAndTidy(world);
      for (const zombie of world.zombies) world.append(zombie);
      if (world.leader !== null) world.append(world.leader);
      await world.settle();
    },
    calls: 15,
  },
  "a takeover that replays the write-ahead log": {
    isDurable: true,
    options: WITH_WAL,
    before: crashedWithBatches,
    run: async (world) => void await world.takeOver(),
    calls: 20,
  },
  "a takeover of unsynced records": {
    isDurable: true,
    options: { config: { segmentBytes: 1_000_000, flushMessages: 1000 } },
    before: async (world) => {
      await ledWithBatches(world);
      await world.kill();
    },
    run: async (world) => void await world.takeOver(),
    calls: 20,
  },
  "a takeover that replaces a lost producer snapshot": {
    isDurable: true,
    options: WITH_WAL,
    before: async (world) => {
      await ledWithBatches(world);
      await world.leader!.log.checkpoint();
      world.append(world.leader!);
      await world.settle();
      await world.crash();
      await world.disk.remove(`${PARTITION_FOLDER}/${SNAPSHOT_NAME}`);
    },
    run: async (world) => void await world.takeOver(),
    calls: 20,
  },
  "a checkpoint, with appends before and during it": {
    options: WITH_WAL,
    before: ledWithBatches,
    run: async (world) => {
      const leader = world.leader!;
      world.produce(leader);
      world.endTransaction(leader);
      const checkpointing = leader.log.checkpoint();
      for (let turn = 0; turn < 200; turn++) await (turn % 40 === 0 ? world.produce(leader) : null);
      await checkpointing;
    },
    calls: 15,
  },
  "relinquishing with indexes, and with records in the write-ahead log": {
    isDurable: true,
    options: WITH_WAL,
    before: async (world) => {
      await ledWithBatches(world);
      while (world.leader!.log.sizeBytes <= SMALL_SEGMENT_BYTES) world.append(world.leader!);
      await world.settle();
    },
    run: async (world) => await world.relinquish(),
    calls: 25,
  },
  "relinquishing": {
    before: async (world) => {
      await ledWithBatches(world);
      for (let i = 0; i < 4; i++) world.append(world.leader!);
    },
    run: async (world) => await world.relinquish(),
    calls: 10,
  },
  "a handover under load": {
    before: ledWithBatches,
    run: async (world) => void await world.handOver(),
    calls: 20,
  },
  "deleting all records after a handover": {
    before: async (world) => {
      await ledWithBatches(world);
      await world.handOver();
    },
    run: async (world) => await world.deleteRecords(world.leader!, -1),
    calls: 10,
  },
  "deleting some records": {
    before: ledWithBatches,
    run: async (world) => await world.deleteRecords(world.leader!, Math.floor(world.leader!.log.highWatermark * 0.8)),
    calls: 6,
  },
  "deleting all records": {
    before: ledWithBatches,
    run: async (world) => await world.deleteRecords(world.leader!, -1),
    calls: 10,
  },
  "retention of some segments": {
    before: ledWithBatches,
    run: async (world) => await world.retain(world.leader!, 1),
    calls: 10,
  },
  "retention of all segments": {
    before: ledWithBatches,
    run: async (world) => await world.retain(world.leader!, 0),
    calls: 10,
  },
  "a takeover after records were deleted": {
    before: async (world) => {
      await ledWithBatches(world);
      await world.deleteRecords(world.leader!, -1);
      world.append(world.leader!);
      await world.crash();
    },
    run: takeOverAndTidy,
    calls: 10,
  },
};

/** Returns a checksum of each file of the partition, by name. */
async function filesOf({ disk }: World): Promise<string[]> {
  const files = (await disk.list(PARTITION_FOLDER)).filter(({ isFile }) => isFile);
  return await Array.fromAsync(files, async ({ name }) => {
    const bytes = await disk.readFile(`${PARTITION_FOLDER}/${name}`);
    return `${name} ${crc32c(bytes, 0, bytes.length)}`;
  });
}

/** Counts the syncs in the partition's folder during an operation, and skips the one with the number `skipped`. */
class SyncSkipper {
  readonly syncs: { call: string; point: number }[] = [];
  /** Returns the disk calls of the operation so far; null outside the operation. */
  point: (() => number) | null = null;

  constructor(readonly skipped = 0) {}

  wrapDisk<T extends object>(target: T): T {
    return intercept(target, async ({ name, args, proceed }) => {
      const call = `${name} ${"path" in target ? target.path : args[0]}`;
      const isSync = name.startsWith("sync") && call.includes(PARTITION_FOLDER);
      if (isSync && this.point && this.syncs.push({ call, point: this.point() }) === this.skipped) return;
      return name === "open" ? this.wrapDisk(await proceed() as object) : await proceed();
    });
  }
}

/** Crashes after so many calls of the operation, or after a named step. Returns how many calls the operation made. */
async function crashAt(operation: Operation, point: number | HandoverStep, seed: number, skipper?: SyncSkipper) {
  const world = await World.create({ ...operation.options, random: new SeededRandom(seed), flaws: skipper });
  try {
    await operation.before(world);
    const { disk } = world;
    const first = disk.operations;
    if (typeof point === "number") disk.crashAfter(first + point);
    else world.onStep = (done) => done === point && disk.crash();
    if (skipper) skipper.point = () => disk.operations - first;
    await operation.run(world);
    if (skipper) skipper.point = null;
    demand(typeof point === "number" || disk.crashed, `"${point}" was never done`);
    world.onStep = () => {};
    await disk.settle();
    const calls = disk.operations - first;
    const durable = operation.isDurable && point === Infinity ? await filesOf(world) : [];
    await world.crash();
    const survivors = durable.length > 0 ? await filesOf(world) : [];
    for (const file of durable) demand(survivors.includes(file), `${file} was not durable`);
    const { state } = await readPartitionFolder(world.disk, PARTITION_FOLDER);
    const manifest = await readManifest(world.disk, PARTITION_FOLDER);
    demand((manifest.value?.epoch ?? -1) <= state.epoch, "the manifest has an epoch that no segment has");
    world.errors.length = 0;
    for (let again = 0; again < 2; again++) {
      demand(await world.takeOver(), "the partition cannot be taken over");
      demand(world.append(world.leader!) !== null, "the new leader refuses a batch");
      world.produce(world.leader!);
      await world.settle();
      await world.crash();
    }
    demand(world.errors.length === 0, `a crash looks like damage: ${world.errors}`);
    return calls;
  } catch (error) {
    if (skipper?.skipped) throw error;
    console.error(`${world.log}\n\nafter ${typeof point === "number" ? `call ${point}` : point}, seed ${seed}`);
    throw error;
  }
}

for (const [name, operation] of Object.entries(operations)) {
  Deno.test(`A crash after any disk call of ${name} loses nothing acknowledged`, async () => {
    let calls = 0;
    for (const seed of seeds(SURVIVALS)) {
      calls = await crashAt(operation, Infinity, seed);
      for (let point = 1; point <= calls; point++) await crashAt(operation, point, seed);
    }
    assert.ok(calls >= operation.calls, `only ${calls} calls: the operation did not happen`);
  });
}

/** Returns whether any crash point shows that a sync is skipped. */
async function isSkipDetected(operation: Operation, skipped: number): Promise<boolean> {
  try {
    for (let seed = 0; seed < 300; seed++) {
      const skipper = new SyncSkipper(skipped);
      await crashAt(operation, Infinity, seed, skipper);
      // The most is unsynced just before a later sync.
      for (const { point } of skipper.syncs.slice(skipped)) {
        await crashAt(operation, point, seed, new SyncSkipper(skipped));
      }
    }
    return false;
  } catch (error) {
    if (error instanceof Error && error.name === "Violation") return true;
    throw error;
  }
}

for (const [name, operation] of Object.entries(operations).filter(([, { isDurable }]) => isDurable)) {
  Deno.test(`The crash points of ${name} fail if any one of its syncs is skipped`, async () => {
    const counter = new SyncSkipper();
    await crashAt(operation, Infinity, 0, counter);
    assert.ok(counter.syncs.length >= 3);
    for (const [at, sync] of counter.syncs.entries()) {
      assert.ok(await isSkipDetected(operation, at + 1), `nothing needs sync ${at + 1}: ${sync.call}`);
    }
  });
}

const handovers = [
  ["a takeover after a crash", takeoverSteps],
  ["a takeover from a leader that goes on", takeoverSteps],
  ["relinquishing", relinquishSteps],
] as const;

for (const [name, steps] of handovers) {
  for (const step of steps) {
    Deno.test(`A crash after "${step}" of ${name} loses nothing acknowledged`, async () => {
      for (const seed of seeds(10 * SURVIVALS)) await crashAt(operations[name], step, seed);
    });
  }
}
