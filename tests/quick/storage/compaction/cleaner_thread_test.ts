/** Compaction on its own thread: a real one, over real files. What passes do is tested where they are. */

import assert from "node:assert/strict";
import { systemClock } from "../../../../lib/base/clock.ts";
import { Compression } from "../../../../lib/protocol/records/batch.ts";
import { buildEndTransactionMarker } from "../../../../lib/protocol/records/control.ts";
import { buildBatch } from "../../../../lib/protocol/records/record.ts";
import type { CleaningOutcome } from "../../../../lib/storage/compaction/cleaner.ts";
import { CleanerThread } from "../../../../lib/storage/compaction/cleaner_thread.ts";
import type { PartitionLog } from "../../../../lib/storage/partition_log.ts";
import { Bench, offsetsOf, produce, storageTest } from "../support.ts";

const MODULE = new URL("../../../support/processes/thread.ts", import.meta.url).href;
const compacting = { deletes: false, compacts: true, segmentBytes: 700, indexIntervalBytes: 1 };
const value = "v".repeat(200);

async function withThread(
  run: (clean: (log: PartitionLog) => Promise<CleaningOutcome>, thread: CleanerThread) => Promise<void>,
  { bytesPerSecond = () => Infinity, requests = (): number => 0, module = MODULE } = {},
): Promise<void> {
  const thread = new CleanerThread({ module, clock: systemClock, bytesPerSecond, requests });
  const clean = (log: PartitionLog) =>
    log.clean({
      dedupeBytes: 100_000,
      loadFactor: 0.9,
      ioBufferBytes: 100_000,
      executor: thread,
      mayChange: () => true,
    });
  try {
    await run(clean, thread);
  } finally {
    thread.close();
  }
}

async function put(log: PartitionLog, keys: string): Promise<void> {
  for (const key of keys) await produce(log, buildBatch({ records: [{ key, value }], timestamp: 1_000 }));
}

function temporaryFiles(bench: Bench): string[] {
  return bench.names().filter((name) => name.endsWith(".tmp"));
}

/** Resolves when the thread has begun to write. */
async function begun(bench: Bench): Promise<void> {
  while (temporaryFiles(bench).length === 0) await new Promise((resolve) => setTimeout(resolve, 2));
}

storageTest("The cleaner thread runs passes sequentially, with the same result as the main thread", async (bench) => {
  await withThread(async (clean, thread) => {
    const log = await bench.takeOver(1, { ...compacting, segmentBytes: 1_500, deleteRetentionMs: 0 });
    const transaction = { producerId: 7, producerEpoch: 0, isTransactional: true, baseSequence: 0 };
    await produce(log, buildBatch({ records: [{ key: "t", value }], timestamp: 1_000, ...transaction }));
    const marker = { result: "abort", producerId: 7, producerEpoch: 0, coordinatorEpoch: 0 } as const;
    await produce(log, buildEndTransactionMarker(marker, 1_000));
    for (const compression of [Compression.gzip, Compression.snappy, Compression.lz4, Compression.zstd]) {
      const records = ["a", "b", `${compression}`].map((key) => ({ key, value }));
      await produce(log, buildBatch({ records, timestamp: 1_000, compression }));
    }
    await put(log, "abababab");
    const first = await clean(log);
    assert.ok(first.kind === "cleaned" && first.bytesAfter < first.bytesBefore, JSON.stringify(first));
    const offsets = await offsetsOf(log);
    assert.deepEqual(
      offsets.slice(0, 5),
      [1, 4, 7, 10, 13],
      "the marker, and the keys that each codec's batch has alone",
    );
    assert.ok(offsets.length < 12);
    thread.close();
    await put(log, "ab");
    assert.equal((await clean(log)).kind, "cleaned", "a thread that was ended begins anew");
    await log.relinquish();
    const again = await bench.takeOver(2, compacting);
    assert.deepEqual([(await offsetsOf(again)).slice(0, 5), again.report.tornTail], [[1, 4, 7, 10, 13], null]);
    await again.relinquish();
  });
});

for (const end of ["relinquish", "abandon"] as const) {
  storageTest(`After ${end} during a pass, the cleaner thread has none of the log's files open`, async (bench) => {
    await withThread(async (clean) => {
      const log = await bench.takeOver(1, compacting);
      await put(log, "abababab");
      const outcome = clean(log);
      await begun(bench);
      await log[end]();
      assert.deepEqual(temporaryFiles(bench), []);
      assert.equal((await outcome).kind, "interrupted");
    }, { bytesPerSecond: () => 3_000 });
  });
}

storageTest("A segment is removed only after the cleaner thread has closed it", async (bench) => {
  await withThread(async (clean) => {
    const log = await bench.takeOver(1, { ...compacting, deletes: true });
    await put(log, "abababab");
    const outcome = clean(log);
    await begun(bench);
    await log.deleteRecords(6);
    assert.equal((await outcome).kind, "interrupted");
    assert.deepEqual([await offsetsOf(log), temporaryFiles(bench)], [[6, 7], []]);
    await log.relinquish();
  }, { bytesPerSecond: () => 3_000 });
});

storageTest("The cleaner thread applies a new rate limit during a pass", async (bench) => {
  let limit = 100;
  await withThread(async (clean) => {
    const log = await bench.takeOver(1, compacting);
    await put(log, "abababab");
    const outcome = clean(log);
    const first = await Promise.race([outcome, new Promise((resolve) => setTimeout(resolve, 300))]);
    assert.equal(first, undefined, "it would take half a minute");
    limit = Infinity;
    assert.equal((await outcome).kind, "cleaned");
    await log.relinquish();
  }, { bytesPerSecond: () => limit });
});

storageTest("Continuous requests do not starve a compaction pass", async (bench) => {
  let requests = 0;
  await withThread(async (clean) => {
    const log = await bench.takeOver(1, compacting);
    await put(log, "abababab");
    assert.equal((await clean(log)).kind, "cleaned");
    await log.relinquish();
  }, { requests: () => ++requests });
  assert.ok(requests > 0);
});

storageTest("An error from the cleaner thread names the damaged segment", async (bench) => {
  await withThread(async (clean) => {
    const log = await bench.takeOver(1, compacting);
    await put(log, "ababab");
    const name = bench.names().filter((name) => name.endsWith(".log"))[1];
    Deno.writeFileSync(bench.path(name), new Uint8Array(600));
    const outcome = await clean(log);
    assert.match(outcome.kind === "failed" ? outcome.problem : "", /0{19}2\.log: no valid batch at byte 0/);
    await log.relinquish();
  });
});

storageTest("A crash of the cleaner thread fails the pass, not the process", async (bench) => {
  const module = `data:text/javascript,throw new Error("broken")`;
  await withThread(async (clean) => {
    const log = await bench.takeOver(1, compacting);
    await put(log, "ababab");
    for (let i = 0; i < 2; i++) await assert.rejects(clean(log), /the cleaner thread failed: .*broken/);
    await log.relinquish();
  }, { module });
});

storageTest("A compaction pass that resumes after a hang does not use a later pass's offset map", async (bench) => {
  Deno.mkdirSync(bench.path("other"));
  await withThread(async (clean) => {
    const log = await bench.takeOver(1, compacting);
    const other = await new Bench(bench.path("other")).takeOver(1, compacting);
    await put(log, "aabcdefghijk");
    await put(other, "zzzzzzzzzzzz");
    const hangs = Promise.withResolvers<void>();
    const wakes = Promise.withResolvers<void>();
    bench.hooked.hook = (operation, path) =>
      operation === "rename" && path.endsWith(".log") ? (hangs.resolve(), wakes.promise) : undefined;
    const outcome = clean(log);
    await hangs.promise;
    assert.equal((await clean(other)).kind, "cleaned");
    wakes.resolve();
    const { kind } = await outcome;
    assert.deepEqual((await offsetsOf(log)).filter((offset) => offset > 0), [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11]);
    assert.deepEqual([kind, temporaryFiles(bench), (await clean(log)).kind], ["interrupted", [], "cleaned"]);
    for (const one of [log, other]) await one.relinquish();
  });
});

storageTest(
  "A pass whose read hangs leaves the cleaner thread to the next, and closes its files later",
  async (bench) => {
    Deno.mkdirSync(bench.path("other"));
    await withThread(async (clean) => {
      const log = await bench.takeOver(1, compacting);
      const other = await new Bench(bench.path("other")).takeOver(1, compacting);
      for (const one of [log, other]) await put(one, "abababab");
      const hangs = Promise.withResolvers<void>();
      const wakes = Promise.withResolvers<void>();
      bench.hooked.hook = (operation, path) =>
        operation === "read" && path.endsWith(".log") ? (hangs.resolve(), wakes.promise) : undefined;
      const outcome = clean(log);
      await hangs.promise;
      assert.equal((await clean(other)).kind, "cleaned");
      wakes.resolve();
      assert.deepEqual(
        [(await outcome).kind, temporaryFiles(bench), (await clean(log)).kind],
        ["interrupted", [], "cleaned"],
      );
      for (const one of [log, other]) await one.relinquish();
    });
  },
);
