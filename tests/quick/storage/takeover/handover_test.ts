/**
 * What a handover skips, and that nothing is lost by it. Syncs take most of the time between two leaders, so they are
 * counted; those that run side by side count as one.
 */
import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { segmentStem } from "../../../../lib/partition_state.ts";
import { defaultLogConfig } from "../../../../lib/storage/log/log_config.ts";
import { PartitionLog } from "../../../../lib/storage/partition_log.ts";
import { SHORT_SCAN_BYTES } from "../../../../lib/storage/side_files/recovery_checkpoint.ts";
import type { Handover } from "../../../../lib/storage/takeover/found_log.ts";
import type { Disk } from "../../../../lib/volume/disk/disk.ts";
import { intercept } from "../../../support/volumes/intercept.ts";
import { noSession } from "../../../support/volumes/no_session.ts";
import {
  append,
  batchOf,
  batchOfBytes,
  type Bench,
  damage,
  failing,
  numbers,
  offsetsOf,
  produce,
  storageTest,
} from "../support.ts";

/** A disk whose syncs return only when nothing but syncs is under way. Counts these moments. */
class SyncCounter {
  rounds = 0;
  readonly #syncing: (() => void)[] = [];
  #others = 0;
  readonly disk: Disk;

  constructor(disk: Disk) {
    this.disk = this.#watched(disk);
  }

  /** Resolves to the rounds that `run` took. */
  async roundsOf(run: Promise<unknown>): Promise<number> {
    this.rounds = 0;
    let isOver = false;
    const ended = run.finally(() => isOver = true);
    while (!isOver) {
      await new Promise((resolve) => setTimeout(resolve, 0));
      if (this.#others > 0 || this.#syncing.length === 0) continue;
      this.rounds++;
      for (const go of this.#syncing.splice(0)) go();
    }
    await ended;
    return this.rounds;
  }

  #watched<T extends object>(target: T): T {
    return intercept(target, ({ name, proceed }) => {
      if (name === "sync" || name === "syncFolder") {
        return new Promise<void>((resolve) => this.#syncing.push(resolve)).then(() => proceed());
      }
      this.#others++;
      return proceed().then((value) => name === "open" ? this.#watched(value as object) : value).finally(() =>
        this.#others--
      );
    });
  }
}

function takeOver(bench: Bench, disk: Disk, leaderEpoch: number, handover?: Handover): Promise<PartitionLog> {
  const { folder, clock } = bench;
  return PartitionLog.takeOver(disk, folder, {
    barrier: noSession,
    leaderEpoch,
    config: defaultLogConfig,
    clock,
    handover,
  });
}

storageTest("Closing and opening a partition each take two rounds of syncs", async (bench) => {
  const counter = new SyncCounter(bench.disk);
  const first = await takeOver(bench, bench.disk, 0);
  for (let i = 0; i < 5; i++) await produce(first, batchOf(3));
  await first.relinquish();
  const opening = takeOver(bench, counter.disk, 1);
  assert.equal(await counter.roundsOf(opening), 2);
  const second = await opening;
  const appended = append(second, batchOf(3));
  assert.equal(await counter.roundsOf(second.durable(appended.ticket)), 1);
  assert.equal(await counter.roundsOf(second.relinquish()), 2);
  assert.equal(second.ending, "clean");
});

storageTest("A partition that nobody wrote to is closed without a sync", async (bench) => {
  const counter = new SyncCounter(bench.disk);
  const opening = takeOver(bench, counter.disk, 0);
  await counter.roundsOf(opening);
  const log = await opening;
  assert.equal(await counter.roundsOf(log.relinquish()), 0);
  assert.equal(log.ending, "clean");
});

/** Returns a log that has taken one more batch, of producer 7, since it prepared a handover. */
async function prepared(bench: Bench): Promise<PartitionLog> {
  const log = await bench.takeOver(0);
  await produce(log, batchOf(3));
  await log.checkpoint();
  await log.prepareHandover();
  await produce(log, lastBatch());
  return log;
}

function lastBatch(): Uint8Array {
  return batchOf(2, { producerId: 7, producerEpoch: 0, baseSequence: 0 });
}

storageTest(
  "After a prepared handover, the old leader writes nothing and the new one needs two rounds of syncs",
  async (bench) => {
    const first = await prepared(bench);
    bench.hooked.operations.length = 0;
    await first.relinquish();
    assert.match(bench.hooked.operations.join(), /^remove \.owner\.[^,]*$/);
    assert.equal(first.ending, "clean");
    const counter = new SyncCounter(bench.disk);
    const handover = { syncedOffset: first.durableOffset };
    const opening = takeOver(bench, counter.disk, 1, handover);
    assert.equal(await counter.roundsOf(opening), 2);
    const second = await opening;
    assert.equal(second.append(lastBatch(), 5000).kind, "duplicate");
    assert.equal(bench.json("recovery-checkpoint.json").highWatermark, 3);
    await counter.roundsOf(second.relinquish());
    assert.equal(bench.json("recovery-checkpoint.json").highWatermark, 5, "the next clean end catches up");
  },
);

storageTest("Records that the old leader could not sync are synced by the new one", async (bench) => {
  const first = await prepared(bench);
  bench.hooked.hook = failing("sync", /\.log$/);
  append(first, batchOf(1));
  await first.relinquish();
  bench.hooked.hook = () => {};
  bench.hooked.operations.length = 0;
  const second = await bench.takeOver(1, {}, { handover: { syncedOffset: first.durableOffset } });
  assert.deepEqual([first.durableOffset, second.logEndOffset], [5, 6]);
  assert.ok(bench.hooked.operations.includes(`sync ${segmentStem(0, 0)}.log`));
  await second.relinquish();
});

storageTest("A stalled log does not report an offset past its end as out of range", async (bench) => {
  const log = await bench.takeOver(0);
  bench.hooked.hook = failing("sync", /\.log$/);
  await log.durable(append(log, batchOf(1)).ticket);
  assert.deepEqual(
    await log.read({ offset: 5, maxBytes: 100, minOneBatch: true, limit: "highWatermark" }),
    { kind: "refused", errorCode: ErrorCode.NOT_LEADER_OR_FOLLOWER },
  );
  await log.abandon();
});

storageTest(
  "An old leader writes another checkpoint if it appended much data after preparing the handover",
  async (bench) => {
    const log = await prepared(bench);
    for (let i = 0; i < 2; i++) await produce(log, batchOfBytes(SHORT_SCAN_BYTES / 2));
    await log.relinquish();
    assert.equal(bench.json("recovery-checkpoint.json").highWatermark, 7);
  },
);

storageTest("A checkpoint that cannot be written does not stop a handover", async (bench) => {
  bench.hooked.hook = failing("rename", /snapshot/, "no-space");
  const first = await bench.takeOver(0);
  for (let i = 0; i < 5; i++) await produce(first, batchOfBytes(SHORT_SCAN_BYTES / 4));
  await first.prepareHandover();
  await first.relinquish();
  bench.hooked.hook = () => {};
  const second = await bench.takeOver(1, {}, { handover: { syncedOffset: first.durableOffset } });
  assert.deepEqual(await offsetsOf(second), numbers(0, 5));
  await second.relinquish();
});

storageTest("A producer's last batch is remembered when it is deleted just after a handover", async (bench) => {
  await (await prepared(bench)).relinquish();
  const second = await bench.takeOver(1);
  await second.deleteRecords(-1);
  await bench.kill(second);
  const third = await bench.takeOver(2);
  assert.equal(third.append(lastBatch(), 5000).kind, "duplicate");
  await third.relinquish();
});

/** Takes over after a handover. Returns the new log and the segments that it opened. */
async function succeed(bench: Bench, previous: PartitionLog): Promise<[PartitionLog, string[]]> {
  await previous.relinquish();
  bench.hooked.operations.length = 0;
  const log = await bench.takeOver(previous.leaderEpoch + 1, {}, {
    handover: { syncedOffset: previous.durableOffset },
  });
  return [log, bench.hooked.operations.flatMap((operation) => /^open-\w+ (.*)\.log$/.exec(operation)?.[1] ?? [])];
}

storageTest("A takeover opens only the segments that were not sealed at the handover's checkpoint", async (bench) => {
  const first = await bench.takeOver(0, { segmentBytes: 700 });
  for (let i = 0; i < 7; i++) await produce(first, batchOfBytes(200));
  await first.prepareHandover();
  for (let i = 0; i < 2; i++) await produce(first, batchOfBytes(200));
  const [second, opened] = await succeed(bench, first);
  assert.deepEqual(opened, [segmentStem(0, 8)]);
  assert.equal(second.sizeBytes, first.sizeBytes);
  assert.deepEqual(await offsetsOf(second), numbers(0, 9));
  await second.relinquish();
});

storageTest(
  "After the handover of an idle log with many segments, the new leader opens only the last two",
  async (bench) => {
    const first = await bench.takeOver(0, { segmentBytes: 300 });
    for (let i = 0; i < 20; i++) await produce(first, batchOfBytes(200));
    await first.relinquish();
    const idle = await bench.takeOver(1);
    await idle.prepareHandover();
    const [third, opened] = await succeed(bench, idle);
    assert.deepEqual([opened, third.sizeBytes], [[segmentStem(0, 19), segmentStem(1, 20)], first.sizeBytes]);
    await third.relinquish();
  },
);

for (
  const [what, epoch, handover] of [["not handed over", 1, undefined], ["led by another since", 2, {
    syncedOffset: 0,
  }]] as const
) {
  storageTest(`A takeover ignores checkpointed segment sizes if the log was ${what}`, async (bench) => {
    const first = await bench.takeOver(0, { segmentBytes: 700 });
    for (let i = 0; i < 3; i++) await produce(first, batchOfBytes(200));
    await first.prepareHandover();
    await bench.kill(first);
    const { length } = batchOfBytes(200);
    Deno.truncateSync(bench.path(`${segmentStem(0, 0)}.log`), length);
    const second = await bench.takeOver(epoch, {}, { handover });
    assert.equal(second.sizeBytes, first.sizeBytes - length);
    await second.relinquish();
  });
}

storageTest("A corrupt batch after a handover's checkpoint does not lose the records that follow it", async (bench) => {
  const first = await prepared(bench);
  const position = first.sizeBytes - 1;
  await produce(first, batchOf(1));
  await first.relinquish();
  damage(bench.path(`${segmentStem(0, 0)}.log`), position);
  const second = await bench.takeOver(1, {}, { handover: { syncedOffset: first.durableOffset } });
  assert.deepEqual([second.report.damages.map(({ repair }) => repair), await offsetsOf(second, 5)], [["leave"], [5]]);
  await second.relinquish();
});

storageTest("Preparing a handover does not overwrite the newer checkpoint of a concurrent roll", async (bench) => {
  const log = await bench.takeOver(0, { segmentBytes: 3 * SHORT_SCAN_BYTES });
  append(log, batchOfBytes(SHORT_SCAN_BYTES));
  const preparing = log.prepareHandover();
  for (let i = 0; i < 2; i++) append(log, batchOfBytes(SHORT_SCAN_BYTES));
  await preparing;
  await bench.kill(log);
  assert.equal(bench.json("recovery-checkpoint.json").highWatermark, 2);
});

storageTest("A takeover that deletes records past the producer snapshot keeps their producer state", async (bench) => {
  await (await prepared(bench)).relinquish();
  bench.writeJson("manifest.json", { epoch: 0, highWatermark: 5, logStartOffset: 5 });
  await bench.kill(await bench.takeOver(1));
  const third = await bench.takeOver(2);
  assert.equal(third.append(lastBatch(), 5000).kind, "duplicate");
  await third.relinquish();
});

storageTest("A deposed leader that prepares a handover stalls, and writes no checkpoint", async (bench) => {
  const deposed = await bench.takeOver(0);
  await produce(deposed, batchOfBytes(SHORT_SCAN_BYTES));
  await (await bench.takeOver(1)).abandon();
  const checkpoint = bench.json("recovery-checkpoint.json");
  await deposed.prepareHandover();
  await deposed.relinquish();
  assert.deepEqual([deposed.ending, bench.json("recovery-checkpoint.json")], ["superseded", checkpoint]);
});
