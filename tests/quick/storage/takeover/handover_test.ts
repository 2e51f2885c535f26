/**
 * What a handover writes, and what it costs. Syncs take most of the time between two leaders, so they are
 * counted; those that run side by side count as one.
 */
import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { logFileName, segmentStem } from "../../../../lib/partition_state.ts";
import { defaultLogConfig } from "../../../../lib/storage/log/log_config.ts";
import { PartitionLog } from "../../../../lib/storage/partition_log.ts";
import type { Handover } from "../../../../lib/storage/takeover/takeover_input.ts";
import type { Disk } from "../../../../lib/volume/disk/disk.ts";
import { takeOverFolder } from "../../../support/take_over.ts";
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
  offlineFor,
  offsetRange,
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
  return takeOverFolder(disk, folder, {
    barrier: noSession,
    leaderEpoch,
    config: defaultLogConfig,
    clock,
    handover,
  });
}

storageTest("Opening a partition takes three rounds of syncs, and closing it takes two", async (bench) => {
  const counter = new SyncCounter(bench.disk);
  const first = await takeOver(bench, bench.disk, 0);
  for (let i = 0; i < 5; i++) await produce(first, batchOf(3));
  await first.relinquish();
  const opening = takeOver(bench, counter.disk, 1);
  assert.equal(await counter.roundsOf(opening), 3);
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

/** Returns a log that has taken one more batch, of producer 7, since its checkpoint. */
async function checkpointed(bench: Bench): Promise<PartitionLog> {
  const log = await bench.takeOver(0);
  await produce(log, batchOf(3));
  await log.checkpoint();
  await produce(log, lastBatch());
  return log;
}

function lastBatch(): Uint8Array {
  return batchOf(2, { producerId: 7, producerEpoch: 0, baseSequence: 0 });
}

storageTest("A relinquish accepts appends until it closes, and its side files cover them", async (bench) => {
  const log = await checkpointed(bench);
  const relinquishing = log.relinquish();
  await produce(log, batchOf(1));
  await relinquishing;
  assert.deepEqual(bench.json("manifest.json"), {
    epoch: 0,
    fingerprintEpoch: 0,
    highWatermark: 6,
    logStartOffset: 0,
    segments: [logFileName(0, 0)],
  });
  assert.equal(bench.json("producer-state.snapshot").offset, 6);
});

storageTest("A takeover needs no side files of a handover, which 0.4.0 does not write", async (bench) => {
  await bench.kill(await checkpointed(bench));
  await (await bench.fence()).release();
  const second = await bench.takeOver(1, {}, { handover: { syncedOffset: 5 } });
  assert.deepEqual(bench.json("manifest.json"), {
    epoch: 1,
    fingerprintEpoch: 1,
    highWatermark: 5,
    logStartOffset: 0,
    segments: [logFileName(0, 0), logFileName(1, 5)],
  });
  assert.equal(second.append(lastBatch(), 5000).kind, "duplicate");
  await second.relinquish();
  assert.equal(bench.json("producer-state.snapshot").offset, 5);
});

storageTest("A read that meets a relinquish gets NOT_LEADER_OR_FOLLOWER, and logs nothing", async (bench) => {
  await (await checkpointed(bench)).relinquish();
  const log = await bench.takeOver(1);
  const request = { offset: 4, maxBytes: 100, minOneBatch: true, limit: "highWatermark" } as const;
  const resumed = Promise.withResolvers<void>();
  bench.hooked.hook = (operation) => operation === "read" ? resumed.promise : undefined;
  const slowRead = log.read(request);
  await bench.hooked.settled();
  const relinquishing = log.relinquish();
  await bench.hooked.settled();
  assert.deepEqual(await log.read(request), { kind: "refused", errorCode: ErrorCode.NOT_LEADER_OR_FOLLOWER });
  resumed.resolve();
  await Promise.all([slowRead, relinquishing]);
  assert.deepEqual(bench.messages, []);
});

storageTest("Records that the old leader could not sync are synced by the new one", async (bench) => {
  const first = await checkpointed(bench);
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
  "A relinquish that cannot write the producer snapshot fails, but closes the log and loses nothing",
  async (bench) => {
    bench.hooked.hook = failing("rename", /snapshot/, "no-space");
    const first = await bench.takeOver(0);
    for (let i = 0; i < 5; i++) await produce(first, batchOf(1));
    await assert.rejects(first.relinquish(), { kind: "no-space" });
    bench.assertClosed();
    bench.hooked.hook = () => {};
    const second = await bench.takeOver(1, {}, { handover: { syncedOffset: first.durableOffset } });
    assert.deepEqual(await offsetsOf(second), numbers(0, 5));
    await second.relinquish();
  },
);

storageTest("A producer's last batch is remembered when it is deleted just after a takeover", async (bench) => {
  await bench.kill(await checkpointed(bench));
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
  const log = await bench.takeOver(
    previous.leaderEpoch + 1,
    {},
    { handover: { syncedOffset: previous.durableOffset } },
  );
  return [log, bench.hooked.operations.flatMap((operation) => /^open-\w+ (.*)\.log$/.exec(operation)?.[1] ?? [])];
}

storageTest("A takeover opens only the segments that were not sealed at the handover's checkpoint", async (bench) => {
  const first = await bench.takeOver(0, { segmentBytes: 700 });
  for (let i = 0; i < 7; i++) await produce(first, batchOfBytes(200));
  await first.checkpoint();
  for (let i = 0; i < 2; i++) await produce(first, batchOfBytes(200));
  const [second, opened] = await succeed(bench, first);
  assert.deepEqual(opened, [segmentStem(0, 8)]);
  assert.equal(second.sizeBytes, first.sizeBytes);
  assert.deepEqual(await offsetsOf(second), numbers(0, 9));
  await second.relinquish();
});

storageTest(
  "After the handover of an idle log with many segments, the new leader opens only the last one",
  async (bench) => {
    const first = await bench.takeOver(0, { segmentBytes: 300 });
    for (let i = 0; i < 20; i++) await produce(first, batchOfBytes(200));
    await first.relinquish();
    const idle = await bench.takeOver(1);
    const [third, opened] = await succeed(bench, idle);
    assert.deepEqual([opened, third.sizeBytes], [[segmentStem(1, 20)], first.sizeBytes]);
    await third.relinquish();
  },
);

for (
  const [what, epoch, handover] of [
    ["not handed over", 1, undefined],
    ["led by another since", 2, {
      syncedOffset: 0,
    }],
  ] as const
) {
  storageTest(`A takeover ignores checkpointed segment sizes if the log was ${what}`, async (bench) => {
    const first = await bench.takeOver(0, { segmentBytes: 700 });
    for (let i = 0; i < 3; i++) await produce(first, batchOfBytes(200));
    await first.checkpoint();
    await bench.kill(first);
    const { length } = batchOfBytes(200);
    Deno.truncateSync(bench.path(`${segmentStem(0, 0)}.log`), length);
    const second = await bench.takeOver(epoch, {}, { handover });
    await second.tidy();
    assert.equal(second.sizeBytes, first.sizeBytes - length);
    await second.relinquish();
  });
}

storageTest("A corrupt batch after the checkpoint does not lose the records that follow it", async (bench) => {
  const first = await checkpointed(bench);
  const position = first.sizeBytes - 1;
  await produce(first, batchOf(1));
  await bench.kill(first);
  damage(bench.path(`${segmentStem(0, 0)}.log`), position);
  const handover = { syncedOffset: first.durableOffset };
  assert.deepEqual(await offlineFor(bench.takeOver(1, {}, { handover })), [offsetRange(3, 5)]);
  const second = await bench.takeOverAccepting(2);
  assert.deepEqual([await offsetsOf(second), second.logEndOffset], [[0, 1, 2, 5], 6]);
  await second.relinquish();
});

storageTest("A checkpoint does not overwrite the newer checkpoint of a concurrent roll", async (bench) => {
  const log = await bench.takeOver(0, { segmentBytes: 3000 });
  append(log, batchOfBytes(1000));
  const checkpointing = log.checkpoint();
  for (let i = 0; i < 2; i++) append(log, batchOfBytes(1000));
  await checkpointing;
  await bench.kill(log);
  assert.equal(bench.json("recovery-checkpoint.json").highWatermark, 2);
});

storageTest("A takeover that deletes records past the producer snapshot keeps their producer state", async (bench) => {
  await bench.kill(await checkpointed(bench));
  bench.writeJson("manifest.json", { epoch: 0, highWatermark: 5, logStartOffset: 5 });
  await bench.kill(await bench.takeOver(1));
  const third = await bench.takeOver(2);
  assert.equal(third.append(lastBatch(), 5000).kind, "duplicate");
  await third.relinquish();
});

storageTest("A deposed leader that tries a checkpoint stalls, and writes nothing", async (bench) => {
  const deposed = await bench.takeOver(0);
  await produce(deposed, batchOfBytes(1000));
  await (await bench.takeOver(1)).relinquish();
  const checkpoint = bench.json("recovery-checkpoint.json");
  await deposed.checkpoint();
  await deposed.relinquish();
  assert.deepEqual([deposed.ending, bench.json("recovery-checkpoint.json")], ["superseded", checkpoint]);
});
