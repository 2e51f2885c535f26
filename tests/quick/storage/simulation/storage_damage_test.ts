/**
 * Logs that the volume damages between two leaders: flipped bits, swapped and truncated side files, and batch headers
 * with wrong timestamps, as the Rust implementation stores them. A list of the acknowledged records is the model.
 */
import assert from "node:assert/strict";
import { baseOffset, checkBatch, Compression, nextOffset } from "../../../../lib/protocol/records/batch.ts";
import { buildBatch } from "../../../../lib/protocol/records/record.ts";
import { defaultLogConfig, type LogConfig } from "../../../../lib/storage/log/log_config.ts";
import { PartitionLog } from "../../../../lib/storage/partition_log.ts";
import { LossError, recordedLosses } from "../../../../lib/storage/repair/loss_report.ts";
import { type HealingOptions, WITHOUT_BACKUP } from "../../../../lib/storage/repair/repair.ts";
import { replaceFile } from "../../../../lib/volume/disk/atomic_replace.ts";
import { batchesOf, fetchedRecords } from "../../../support/brokers/wire_broker.ts";
import { forEachSeed } from "../../../support/seeds.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { takeOverFolder } from "../../../support/take_over.ts";
import { noSession } from "../../../support/volumes/no_session.ts";
import { acceptRecordedLosses, consume, healWithoutBackup, numbers, offsetRange, produce } from "../support.ts";

const FOLDER = "/data";
const RETENTION_MS = 20_000;

/** An acknowledged record. Its value is its offset, which is also its index in the model. */
interface Acknowledged {
  readonly timestamp: number;
  readonly appendedMs: number;
}

class DamagedLog {
  readonly clock = new SimulatedClock();
  readonly disk: SimulatedDisk;
  readonly model: Acknowledged[] = [];
  readonly #config: LogConfig;
  #epoch = 0;

  constructor(readonly random: SeededRandom) {
    this.disk = new SimulatedDisk({ random, clock: this.clock, syncTurns: 1 });
    this.#config = {
      ...defaultLogConfig,
      retentionMs: RETENTION_MS,
      segmentBytes: random.pick([600, 2000, 100_000]),
      indexIntervalBytes: random.pick([1, 300, 4096]),
    };
  }

  takeOver(changes: Partial<LogConfig> = {}, healing?: HealingOptions, onSuspect?: () => void): Promise<PartitionLog> {
    if (this.random.chance(0.8)) this.#epoch++;
    return takeOverFolder(this.disk, FOLDER, {
      barrier: noSession,
      leaderEpoch: this.#epoch,
      config: { ...this.#config, ...changes },
      clock: this.clock,
      healing,
      onSuspect,
    });
  }

  /** Writes the log, then closes or abandons it. */
  async fill({ wrongHeaders = 0, untimed = 0, killed = 0.5 } = {}): Promise<void> {
    const { random, clock, model } = this;
    await this.disk.makeFolder(FOLDER);
    const log = await this.takeOver();
    for (let batches = random.between(3, 30); batches > 0; batches--) {
      clock.advance(random.below(3000));
      const appendedMs = clock.wallMs();
      const isUntimed = random.chance(untimed);
      const records = Array.from({ length: random.between(1, 4) }, () => {
        const timestamp = isUntimed ? -1 : appendedMs - random.pick([0, 0, 500, 5000, 100_000]);
        const value = String(model.push({ timestamp, appendedMs }) - 1);
        return { key: value, value, timestamp };
      });
      const maxTimestamp = random.chance(wrongHeaders) ? random.pick([-1, 0, records[0].timestamp]) : undefined;
      const compression = random.pick([Compression.none, Compression.lz4]);
      await produce(log, buildBatch({ records, maxTimestamp, compression }), appendedMs);
    }
    await (random.chance(killed) ? log.abandon() : log.relinquish());
  }

  async paths(suffix: string): Promise<string[]> {
    return (await this.disk.list(FOLDER)).filter(({ name }) => name.endsWith(suffix)).map(({ name }) =>
      `${FOLDER}/${name}`
    );
  }

  /** Flips one bit among the first `bytes` bytes of a batch, and returns the batch's offsets. */
  async flip(bytes: number): Promise<{ first: number; end: number }> {
    const { random, disk } = this;
    const path = random.pick(await this.paths(".log"));
    const content = await disk.readFile(path);
    const batch = random.pick(batchesOf(content));
    const offsets = { first: baseOffset(batch), end: nextOffset(batch) };
    batch[random.below(Math.min(bytes, batch.length))] ^= 1 << random.below(8);
    await replaceFile(disk, path, content);
    return offsets;
  }

  /** Replaces index files by those of other segments, or by their first entries, and may flip a bit in each. */
  async damageIndexes(flipChance: number): Promise<void> {
    const { random, disk } = this;
    for (const [suffix, entryBytes] of [[".index", 8], [".timeindex", 12]] as const) {
      const paths = await this.paths(suffix);
      for (const path of paths.filter(() => random.chance(0.5))) {
        const content = await disk.readFile(random.pick([path, random.pick(paths)]));
        if (random.chance(flipChance)) content[random.below(content.length)] ^= 1 << random.below(8);
        await replaceFile(disk, path, content.subarray(0, entryBytes * random.below(2 * content.length / entryBytes)));
      }
    }
  }

  /** Fetches from every offset, and returns those that give an error. Fails on a skipped or misplaced record. */
  async unreadable(log: PartitionLog): Promise<number[]> {
    const failed: number[] = [];
    for (let offset = log.logStartOffset; offset < log.highWatermark; offset++) {
      const maxBytes = this.random.pick([1, 300, 100_000]);
      const read = await log.read({ offset, maxBytes, minOneBatch: true, limit: "highWatermark" });
      const batches = read.kind === "refused" ? [] : batchesOf(read.bytes);
      const corruptAt = batches.findIndex((batch) => checkBatch(batch, 0) !== "whole");
      const records = batches.slice(0, corruptAt < 0 ? undefined : corruptAt).flatMap(fetchedRecords);
      if (read.kind === "refused" || corruptAt === 0) failed.push(offset);
      else assert.ok(records.some((record) => record.offset === offset), `offset ${offset} was skipped`);
      for (const record of records) assert.equal(new TextDecoder().decode(record.value!), String(record.offset));
      if (read.kind === "batches") read.release();
    }
    return failed;
  }

  async checkLookups(log: PartitionLog): Promise<void> {
    const live = this.model.map(({ timestamp }, offset) => ({ offset, timestamp })).slice(log.logStartOffset);
    const first = (time: number) => live.find(({ timestamp }) => timestamp >= time)?.offset;
    assert.equal((await log.maxTimestamp())?.offset, first(Math.max(...live.map(({ timestamp }) => timestamp))));
    for (const { timestamp } of this.model.filter(() => this.random.chance(0.2))) {
      assert.equal((await log.offsetForTimestamp(timestamp))?.offset, first(timestamp));
    }
  }
}

function seeded(name: string, run: (world: DamagedLog) => Promise<void>): void {
  Deno.test(name, () => forEachSeed(70, (seed) => run(new DamagedLog(new SeededRandom(seed)))));
}

async function flipCostsOneBatch(world: DamagedLog, killed: number, amongBytes: number): Promise<void> {
  await world.fill({ killed });
  const { first, end } = await world.flip(amongBytes);
  let log = await world.takeOver({}, undefined, () => {}).catch((error) =>
    error instanceof LossError ? error : Promise.reject(error)
  );
  if (!(log instanceof LossError)) {
    await healWithoutBackup(log);
    const [loss] = await recordedLosses(world.disk, FOLDER);
    if (!loss?.isUnconfirmed) {
      assert.deepEqual((await world.unreadable(log)).filter((offset) => offset < first || offset >= end), []);
    } else {
      await log.relinquish();
      log = new LossError(FOLDER, [loss]);
    }
  }
  if (log instanceof LossError) {
    assert.deepEqual(log.losses.flatMap(({ offsets }) => offsets), [offsetRange(first, end)]);
    await acceptRecordedLosses(world.disk, FOLDER);
    log = await world.takeOver({}, WITHOUT_BACKUP);
    const kept = numbers(0, world.model.length).filter((offset) => offset < first || offset >= end);
    assert.deepEqual(await consume(log), kept.map((offset) => ({ offset, value: String(offset) })));
  }
  assert.equal(log.logEndOffset, world.model.length);
  await log.relinquish();
}

seeded(
  "A flipped bit in a base offset costs at most its batch, even after a crash",
  (world) => flipCostsOneBatch(world, 0.5, 8),
);

seeded(
  "A flipped bit anywhere in a segment costs at most its batch, and never silently",
  (world) => flipCostsOneBatch(world, 0, world.random.pick([27, Infinity])),
);

seeded(
  "Retention deletes no record early and all records eventually, despite wrong headers and indexes",
  async (world) => {
    const { random, clock, model } = world;
    await world.fill({ wrongHeaders: random.pick([0, 0.3, 1]), untimed: random.pick([0, 0.2]) });
    await world.damageIndexes(0.3);
    const log = await world.takeOver();
    assert.deepEqual(await world.unreadable(log), []);
    for (let step = 0; step < 12; step++, clock.advance(2500)) {
      assert.equal((await log.enforceRetention()).problem, "");
      for (const [offset, { timestamp, appendedMs }] of model.slice(0, log.logStartOffset).entries()) {
        assert.ok(
          clock.wallMs() - (timestamp < 0 ? appendedMs : timestamp) > RETENTION_MS,
          `offset ${offset} was not due`,
        );
      }
    }
    // A wrong index may postpone a removal by one retention time.
    clock.advance(2 * RETENTION_MS);
    await log.enforceRetention();
    assert.equal(log.logStartOffset, model.length);
    await log.relinquish();
  },
);

seeded("Lookups by time are right with swapped or truncated indexes, and after DeleteRecords", async (world) => {
  await world.fill();
  await world.damageIndexes(0);
  const log = await world.takeOver();
  await world.checkLookups(log);
  await log.deleteRecords(world.random.below(world.model.length));
  await world.checkLookups(log);
  await log.relinquish();
});
