/**
 * A compaction pass that is stopped after its 1st, 2nd … last disk call, with any part of the unsynced surviving; one that
 * meets failing calls; and one whose leader is deposed in the middle. Each time the log must show every key's last value.
 */

import assert from "node:assert/strict";
import { type CleaningOutcome } from "../../../../lib/storage/compaction/cleaner.ts";
import { inlineCleaner } from "../../../../lib/storage/compaction/cleaning_task.ts";
import { defaultLogConfig, type LogConfig } from "../../../../lib/storage/log/log_config.ts";
import { createResources } from "../../../../lib/storage/log/resources.ts";
import { PartitionLog } from "../../../../lib/storage/partition_log.ts";
import { DiskError } from "../../../../lib/volume/disk/disk.ts";
import { consumeCommitted, ModelHistory } from "../../../quick/storage/simulation/compaction_model.ts";
import { forEachSeed, isReplay, seeds } from "../../../support/seeds.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { takeOverFolder } from "../../../support/take_over.ts";
import { noSession } from "../../../support/volumes/no_session.ts";

const FOLDER = "/data/topic/0";
const SEEDS = 2;

class CompactedWorld {
  readonly clock = new SimulatedClock();
  readonly history: ModelHistory;
  readonly config: LogConfig;
  disk: SimulatedDisk;
  log!: PartitionLog;
  epoch = 0;
  /** How far the passes that ended have come, and the one that did not may have. */
  cleanedUpTo = 0;
  halfDoneUpTo = 0;

  constructor(readonly random: SeededRandom) {
    this.disk = new SimulatedDisk({ random: random.fork(), clock: this.clock });
    this.history = new ModelHistory(random);
    this.config = {
      ...defaultLogConfig,
      deletes: false,
      compacts: true,
      segmentBytes: random.pick([900, 2500]),
      indexIntervalBytes: 200,
      minCleanableDirtyRatio: 0,
      // Delete marks and markers are due at once in every second world.
      deleteRetentionMs: random.chance(0.5) ? 0 : 86_400_000,
    };
  }

  static async create(seed: number): Promise<CompactedWorld> {
    const world = new CompactedWorld(new SeededRandom(seed));
    await world.disk.makeFolder(FOLDER);
    for (const folder of ["/data/topic", "/data", "/"]) await world.disk.syncFolder(folder);
    await world.takeOver();
    for (let pass = 0; pass < 2; pass++) {
      await world.produce(14);
      await world.clean();
      world.clock.advance(10);
    }
    await world.produce(14);
    return world;
  }

  async produce(times: number): Promise<void> {
    for (let i = 0; i < times; i++) this.history.append(this.log, this.clock.wallMs());
    assert.equal(await this.log.flush(), 0);
    this.halfDoneUpTo = this.log.lastStableOffset;
  }

  async takeOver(): Promise<void> {
    for (let tries = 0;; tries++) {
      try {
        this.log = await takeOverFolder(this.disk, FOLDER, {
          barrier: noSession,
          leaderEpoch: ++this.epoch,
          config: this.config,
          clock: this.clock,
          resources: createResources({ random: this.random, maxOpenHandles: 8 }),
        });
        return;
      } catch (error) {
        if (!(error instanceof DiskError) || tries === 5) throw error;
      }
    }
  }

  async clean(mayChange = () => true): Promise<CleaningOutcome> {
    const outcome = await this.log.clean({
      dedupeBytes: 100_000,
      loadFactor: 0.9,
      ioBufferBytes: 1000,
      executor: inlineCleaner({ moved: () => {}, isDue: () => false, pause: () => Promise.resolve() }),
      mayChange,
    });
    if (outcome.kind === "cleaned") this.cleanedUpTo = Math.max(this.cleanedUpTo, outcome.cleanedUpTo);
    return outcome;
  }

  async restart(): Promise<void> {
    await this.log.abandon();
    await this.disk.settle();
    this.disk = this.disk.restart();
    await this.takeOver();
  }

  async check(isHalfDone: boolean): Promise<void> {
    const upTo = isHalfDone ? Math.max(this.halfDoneUpTo, this.cleanedUpTo) : this.cleanedUpTo;
    const seen = await consumeCommitted(this.log, this.random);
    const marksMayGo = this.config.deleteRetentionMs === 0;
    this.history.check(seen, upTo, this.log.lastStableOffset, marksMayGo, isHalfDone);
  }

  /** The log is right as it is, can be written and compacted, and is right then, and after one more restart. */
  async endWell(): Promise<void> {
    await this.check(true);
    assert.deepEqual(this.log.report.tornTail, null);
    await this.produce(3);
    assert.equal((await this.clean()).kind, "cleaned");
    await this.check(false);
    await this.restart();
    await this.check(false);
    await this.log.relinquish();
    assert.equal(this.disk.openHandles, 0);
  }
}

async function crashAt(seed: number, point: number): Promise<number> {
  const world = await CompactedWorld.create(seed);
  const first = world.disk.operations;
  world.disk.crashAfter(first + point);
  const outcome = await world.clean();
  const calls = world.disk.operations - first;
  if (point === Infinity) assert.equal(outcome.kind, "cleaned");
  await world.restart();
  await world.endWell();
  return calls;
}

Deno.test("A crash after any disk call of a compaction pass loses no key's last value", async () => {
  let calls = 0;
  await forEachSeed(SEEDS, async (seed) => {
    const all = await crashAt(seed, Infinity);
    calls += all;
    for (let point = 1; point <= all; point++) {
      try {
        await crashAt(seed, point);
      } catch (error) {
        console.error(`seed ${seed}, crash after call ${point} of ${all}`);
        throw error;
      }
    }
  });
  assert.ok(isReplay || calls > seeds(SEEDS).length * 40, `only ${calls} calls: the passes did not happen`);
});

Deno.test("Disk errors during compaction lose no data, and the next takeover recovers a stalled log", async () => {
  let failed = 0;
  await forEachSeed(SEEDS * 25, async (seed) => {
    const world = await CompactedWorld.create(seed);
    const rate = () => world.random.chance(0.5) ? world.random.next() * 0.15 : 0;
    world.disk.faults = { read: rate(), write: rate(), sync: rate(), open: rate(), names: rate(), noSpace: rate() };
    for (let i = 0; i < 3; i++) if ((await world.clean()).kind !== "cleaned") failed++;
    world.disk.calm();
    try {
      if (world.log.stalled === null) {
        await world.check(true);
        if (world.random.chance(0.5)) assert.equal((await world.clean()).kind, "cleaned");
      }
      await world.log.abandon();
      await world.takeOver();
      await world.endWell();
    } catch (error) {
      console.error(`seed ${seed}`);
      throw error;
    }
  });
  assert.ok(isReplay || failed > seeds(SEEDS).length * 5, `only ${failed} passes failed`);
});

Deno.test("A leader that is deposed in the middle of a compaction pass harms its successor's log in no way", async () => {
  let interrupted = 0;
  await forEachSeed(SEEDS * 50, async (seed) => {
    const world = await CompactedWorld.create(seed);
    const old = world.log;
    const isMoved = seed % 2 === 0;
    let mayChange = true;
    const cleaning = world.clean(() => mayChange);
    for (let i = world.random.below(1200); i > 0; i--) await null;
    mayChange = isMoved; // else its session is over before a successor is named
    await world.takeOver();
    const outcome = await cleaning;
    if (outcome.kind === "interrupted") interrupted++;
    await old.abandon();
    try {
      if (isMoved) {
        // The successor may have met the middle of a swap; then it says so, and the next takeover is right.
        await consumeCommitted(world.log, world.random).catch(() => assert.notEqual(world.log.stalled, null));
        if (world.log.stalled !== null) {
          await world.log.abandon();
          await world.takeOver();
        }
      }
      await world.endWell();
    } catch (error) {
      console.error(`seed ${seed}`);
      throw error;
    }
  });
  assert.ok(isReplay || interrupted > seeds(SEEDS).length, `only ${interrupted} passes were interrupted`);
});
