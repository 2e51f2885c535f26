/** Shrinking the first segment of a log that is not compacted: every record from the log start on stays as it was. */

import assert from "node:assert/strict";
import { defaultLogConfig, type LogConfig } from "../../../../lib/storage/log/log_config.ts";
import { createResources } from "../../../../lib/storage/log/resources.ts";
import { DiskError } from "../../../../lib/volume/disk/disk.ts";
import { options } from "../../../quick/storage/compaction/support.ts";
import { consumeCommitted, ModelHistory } from "../../../quick/storage/simulation/compaction_model.ts";
import { forEachSeed } from "../../../support/seeds.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { takeOverFolder } from "../../../support/take_over.ts";
import { noSession } from "../../../support/volumes/no_session.ts";

const FOLDER = "/data/topic/0";

/** Shrinks a log with transactions, and crashes after `point` disk calls. Returns the number of calls. */
async function shrinkUntil(seed: number, point: number): Promise<number> {
  const random = new SeededRandom(seed);
  const clock = new SimulatedClock();
  const history = new ModelHistory(random);
  let disk = new SimulatedDisk({ random: random.fork(), clock });
  let config: LogConfig = { ...defaultLogConfig, indexIntervalBytes: 1 };
  let leaderEpoch = 0;
  const takeOver = () =>
    takeOverFolder(disk, FOLDER, {
      barrier: noSession,
      leaderEpoch: ++leaderEpoch,
      config,
      clock,
      resources: createResources({ random }),
    });
  await disk.makeFolder(FOLDER);
  for (const folder of ["/data/topic", "/data", "/"]) await disk.syncFolder(folder);
  let log = await takeOver();
  for (let i = 0; i < 40; i++) history.append(log, clock.wallMs() - (40 - i) * 3_600_000);
  await log.flush();
  if (random.chance(0.5)) await log.roll();
  const { sizeBytes, logEndOffset } = log;
  const remedy = (["size", "time", "offset"] as const)[seed % 3];
  if (remedy === "size") log.applyConfig(config = { ...config, retentionBytes: Math.floor(sizeBytes / 2) });
  else if (remedy === "time") log.applyConfig(config = { ...config, retentionMs: 15.5 * 3_600_000 });
  else await log.deleteRecords(Math.floor(logEndOffset / 2));
  const { bytes } = await log.surplus();
  assert.ok(bytes > 0);

  const before = disk.operations;
  disk.crashAfter(before + point);
  const outcome = await log.shrink(options).catch((error) => assert.ok(error instanceof DiskError, error));
  const calls = disk.operations - before;
  if (point === Infinity) {
    assert.equal(outcome?.kind, "cleaned");
    assert.ok(
      log.sizeBytes <= sizeBytes - bytes / 2 && log.sizeBytes >= config.retentionBytes,
      `${log.sizeBytes} bytes`,
    );
    assert.equal(await log.shrink(options), null);
  }
  await log.abandon();
  await disk.settle();
  disk = disk.restart();
  log = await takeOver();
  if (remedy === "offset") assert.equal(log.logStartOffset, Math.floor(logEndOffset / 2));
  const unexpired = history.records.find(({ timestamp }) => timestamp >= clock.wallMs() - config.retentionMs)!;
  if (remedy === "time") assert.ok(log.logStartOffset <= unexpired.offset);
  history.append(log, clock.wallMs());
  history.endAll(log, clock.wallMs());
  await log.flush();
  const kept = history.records.filter(({ offset, fate }) => offset >= log.logStartOffset && fate === "committed");
  assert.deepEqual(await consumeCommitted(log, random), kept.map(({ fate: _, ...record }) => record));
  assert.deepEqual([log.report.tornTail, log.lostOffsets, log.undecidedOffsets], [null, [], []]);
  await log.relinquish();
  return calls;
}

Deno.test("Shrinking frees deleted, excess or expired records, and a crash after any disk call loses no others", () =>
  forEachSeed(3, async (seed) => {
    const calls = await shrinkUntil(seed, Infinity);
    for (let point = 1; point <= calls; point++) await shrinkUntil(seed, point);
  }));
