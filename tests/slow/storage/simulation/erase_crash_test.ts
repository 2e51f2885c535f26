/** Erasing from a log with transactions, with a crash after each call to the disk. */

import assert from "node:assert/strict";
import { sizeInBytes } from "../../../../lib/protocol/records/batch.ts";
import { openRecords } from "../../../../lib/protocol/records/record.ts";
import { defaultLogConfig } from "../../../../lib/storage/log/log_config.ts";
import { createResources } from "../../../../lib/storage/log/resources.ts";
import type { PartitionLog } from "../../../../lib/storage/partition_log.ts";
import { options } from "../../../quick/storage/compaction/support.ts";
import { consumeCommitted, ModelHistory } from "../../../quick/storage/simulation/compaction_model.ts";
import { forEachSeed } from "../../../support/seeds.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { takeOverFolder } from "../../../support/take_over.ts";
import { noSession } from "../../../support/volumes/no_session.ts";

const FOLDER = "/data/topic/0";
const erasing = { ...options, includesDeleted: false, hasFreeSpace: () => true };

/** Returns the offsets of the records in all segment files, whatever their names say. They may be compressed. */
async function storedOffsets(disk: SimulatedDisk): Promise<number[]> {
  const offsets: number[] = [];
  for (const { name } of (await disk.list(FOLDER)).filter(({ name }) => name.includes(".log"))) {
    const bytes = await disk.readFile(`${FOLDER}/${name}`);
    for (let at = 0; at < bytes.length; at += sizeInBytes(bytes, at)) {
      for (const cursor = openRecords(bytes, at); cursor.next();) offsets.push(cursor.offset);
    }
  }
  return offsets;
}

/** Crashes after `point` disk calls. Returns the number of calls. */
async function eraseUntil(seed: number, point: number): Promise<number> {
  const random = new SeededRandom(seed);
  const clock = new SimulatedClock();
  const history = new ModelHistory(random);
  let disk = new SimulatedDisk({ random: random.fork(), clock });
  let leaderEpoch = 0;
  const takeOver = () =>
    takeOverFolder(disk, FOLDER, {
      barrier: noSession,
      leaderEpoch: ++leaderEpoch,
      config: defaultLogConfig,
      clock,
      resources: createResources({ random }),
    });
  await disk.makeFolder(FOLDER);
  for (const folder of ["/data/topic", "/data", "/"]) await disk.syncFolder(folder);
  let log = await takeOver();
  for (let i = 0; i < 30; i++) {
    history.append(log, clock.wallMs());
    if (i === 15) await log.roll();
  }
  await log.flush();
  const offsets = history.records.filter(() => random.chance(0.3)).map(({ offset }) => offset);
  let isAccepted = false;
  const erase = async ({ eraser }: PartitionLog) => {
    await eraser.accept(await eraser.plan(offsets, false));
    isAccepted = true;
    return await eraser.apply(erasing);
  };

  const before = disk.operations;
  disk.crashAfter(before + point);
  const isDone = await erase(log).catch((error) => assert.match(error.name, /DiskError|KafkaError/, error));
  assert.ok(isDone || point < Infinity);
  const calls = disk.operations - before;
  await log.abandon();
  await disk.settle();
  disk = disk.restart();
  log = await takeOver();
  history.endAll(log, clock.wallMs());
  await log.flush();
  const kept = history.records.filter(({ offset, fate }) => fate === "committed" && !offsets.includes(offset))
    .map(({ fate: _, ...record }) => record);
  if (isAccepted) assert.deepEqual(await consumeCommitted(log, random), kept);
  assert.ok(await erase(log));
  const stored = new Set(await storedOffsets(disk));
  assert.deepEqual(offsets.filter((offset) => stored.has(offset)), []);
  assert.ok(kept.every(({ offset }) => stored.has(offset)));
  assert.deepEqual(await consumeCommitted(log, random), kept);
  assert.deepEqual([log.report.tornTail, log.lostOffsets, log.undecidedOffsets], [null, [], []]);
  await log.relinquish();
  return calls;
}

Deno.test("After a crash at any point, no erased record is served, no other is lost, and a repetition completes", () =>
  forEachSeed(2, async (seed) => {
    const calls = await eraseUntil(seed, Infinity);
    for (let point = 1; point <= calls; point++) await eraseUntil(seed, point);
  }));
