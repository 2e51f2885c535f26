import assert from "node:assert/strict";
import { segmentStem } from "../../../../lib/partition_state.ts";
import { isControl, lastOffset, recordsCount, sizeInBytes } from "../../../../lib/protocol/records/batch.ts";
import { concatenate } from "../../../../lib/protocol/records/concatenate.ts";
import { buildEndTransactionMarker } from "../../../../lib/protocol/records/control.ts";
import { buildBatch, recordsOf } from "../../../../lib/protocol/records/record.ts";
import { inlineCleaner } from "../../../../lib/storage/compaction/cleaning_task.ts";
import { append, batchOfBytes, Bench, failing, offsetsOf, produce, rangesOf, read, storageTest } from "../support.ts";
import { batchOf, clean, compacting, configOf, options, put, value } from "./support.ts";

function segments(bench: Bench): string[] {
  return bench.names().filter((name) => name.endsWith(".log")).map((name) => String(Number(name.slice(9, 29))));
}

storageTest(
  "A pass keeps the last value of each key, merges small segments and leaves the active one alone",
  async (bench) => {
    const log = await bench.takeOver(1, compacting);
    await put(log, "a", "b", "a", "b", "a", "c", "a");
    assert.deepEqual(segments(bench), ["0", "2", "4", "6"]);
    const outcome = await clean(log);
    assert.equal(outcome.cleanedUpTo, 6);
    assert.ok(outcome.bytesAfter < outcome.bytesBefore);
    assert.deepEqual(await offsetsOf(log), [3, 4, 5, 6]);
    assert.deepEqual(segments(bench), ["0", "2", "4", "6"]);
    await clean(log); // now the first two fit one segment
    assert.deepEqual(segments(bench), ["0", "4", "6"]);
    assert.deepEqual(await offsetsOf(log), [3, 4, 5, 6]);
    assert.deepEqual(bench.json("cleaner-checkpoint.json"), { cleanedUpTo: 6 });
    await bench.kill(log);
    const again = await bench.takeOver(2, compacting);
    assert.deepEqual([await offsetsOf(again), again.logStartOffset, again.report.tornTail], [[3, 4, 5, 6], 0, null]);
    await again.relinquish();
  },
);

storageTest("A log is due for compaction once it exceeds min.cleanable.dirty.ratio", async (bench) => {
  const log = await bench.takeOver(1, { ...compacting, minCleanableDirtyRatio: 0.5 });
  await put(log, "a", "b", "c", "d", "e");
  assert.deepEqual([(await log.cleanable()).isDue, (await log.cleanable()).ratio], [true, 1]);
  await clean(log);
  assert.deepEqual(await log.cleanable(), { isDue: false, ratio: 0, dirtyBytes: 0 });
  await put(log, "a", "b"); // one sealed segment is dirty, two are clean
  const { isDue, ratio } = await log.cleanable();
  assert.equal(isDue, false);
  assert.ok(ratio > 0.3 && ratio < 0.4, `${ratio}`);
  log.applyConfig(configOf({ minCleanableDirtyRatio: 0.1 }));
  assert.equal((await log.cleanable()).isDue, true);
  log.applyConfig(configOf({ minCleanableDirtyRatio: 0.1, compacts: false }));
  assert.equal((await log.cleanable()).isDue, false);
  await log.relinquish();
});

storageTest(
  "Compaction progress survives a restart; without the cleaner checkpoint the whole log is dirty",
  async (bench) => {
    const log = await bench.takeOver(1, compacting);
    await put(log, "a", "b", "c", "d", "e");
    await clean(log);
    await log.relinquish();
    const again = await bench.takeOver(2, compacting);
    const clean4 = await again.cleanable();
    assert.ok(clean4.ratio < 0.4, `${clean4.ratio}`);
    await again.relinquish();
    for (const broken of ["{", JSON.stringify({ cleanedUpTo: 99 })]) {
      Deno.writeTextFileSync(bench.path("cleaner-checkpoint.json"), broken);
      const without = await bench.takeOver(3, compacting);
      assert.equal((await without.cleanable()).ratio, 1);
      await without.relinquish();
    }
  },
);

storageTest("Records younger than min.compaction.lag.ms, and all later records, are not compacted", async (bench) => {
  const log = await bench.takeOver(1, { ...compacting, minCompactionLagMs: 5_000 });
  bench.clock.nowMs = 10_000;
  const at = (key: string, timestamp: number) => produce(log, batchOf(key, { timestamp }));
  for (const key of ["a", "a"]) await at(key, 1_000);
  for (const key of ["a", "a"]) await at(key, 8_000);
  for (const key of ["a", "a", "a"]) await at(key, 1_000);
  assert.equal((await clean(log)).cleanedUpTo, 2);
  assert.deepEqual(await offsetsOf(log), [1, 2, 3, 4, 5, 6]);
  bench.clock.nowMs = 13_000;
  assert.equal((await clean(log)).cleanedUpTo, 6);
  assert.deepEqual(await offsetsOf(log), [5, 6]);
  await log.relinquish();
});

storageTest(
  "A record older than max.compaction.lag.ms triggers compaction, even in the active segment",
  async (bench) => {
    const config = { ...compacting, minCleanableDirtyRatio: 1, maxCompactionLagMs: 60_000 };
    const log = await bench.takeOver(1, config);
    await put(log, "a");
    await produce(log, batchOf("a", { timestamp: 2_000 }));
    bench.clock.nowMs = 61_000;
    assert.equal((await log.cleanable()).isDue, false);
    bench.clock.nowMs = 61_001;
    assert.equal((await log.cleanable()).isDue, true);
    assert.equal((await clean(log)).cleanedUpTo, 2);
    assert.deepEqual(await offsetsOf(log), [1]);
    assert.equal((await log.cleanable()).isDue, false);
    await log.relinquish();
  },
);

storageTest("A read of a compacted log returns no empty batch, and a record at the log end", async (bench) => {
  const log = await bench.takeOver(1, { ...compacting, maxCompactionLagMs: 60_000 });
  await put(log, ..."aaaaaaaaa"); // each pair a segment, of which the last batch leaves its header
  await clean(log);
  assert.deepEqual(segments(bench), ["0", "2", "4", "6", "8"]);
  for (const offset of [0, 1, 3, 7]) assert.deepEqual(rangesOf((await read(log, { offset })).bytes), [[7, 7]]);
  await produce(log, buildBatch({ records: [{ value: "no key", timestamp: 1_000 }] }));
  await put(log, "a");
  await produce(log, buildBatch({ records: [{ value: "no key", timestamp: 1_000 }] }));
  bench.clock.nowMs = 61_001;
  await clean(log); // the active segment is overdue
  assert.deepEqual(await offsetsOf(log), [10, 11]);
  const { bytes } = await read(log, { offset: 11 });
  assert.deepEqual([recordsCount(bytes), lastOffset(bytes), log.logEndOffset], [1, 11, 12]);
  await log.relinquish();
});

for (const isOneBatch of [false, true]) {
  storageTest(
    `A tombstone at the last offset, ${isOneBatch ? "in a shared" : "in its own"} batch, stays until a record follows`,
    async (bench) => {
      const config = { ...compacting, deleteRetentionMs: 1_000 };
      const former = await bench.takeOver(1, config);
      const records = [{ key: "a", value: null }, { key: "b", value }, { key: "c", value }, { key: "c", value: null }];
      for (const batch of isOneBatch ? [records] : records.map((record) => [record])) {
        await produce(former, buildBatch({ records: batch, timestamp: 1_000 }));
      }
      await former.relinquish();
      const log = await bench.takeOver(2, config);
      const cleanTwice = async () => {
        await clean(log);
        bench.clock.advance(1_000);
        await clean(log);
        bench.clock.advance(1_000);
      };
      await cleanTwice();
      assert.deepEqual(await offsetsOf(log), [1, 3]);
      assert.equal((await log.cleanable()).isDue, false);
      await put(log, "d");
      await cleanTwice();
      assert.deepEqual(await offsetsOf(log), [1, 4]);
      await log.relinquish();
    },
  );
}

storageTest("A jump of the clock removes no tombstone early, and shortens no later one's time", async (bench) => {
  let leadMs = 0;
  Object.assign(bench.clock, { leadMs: () => leadMs });
  const log = await bench.takeOver(1, { ...compacting, deleteRetentionMs: 10_000 });
  const remove = async (key: string) => {
    await produce(log, batchOf(key, { value: null }));
    await put(log, "z");
    await log.roll();
    await clean(log);
  };
  await remove("a");
  bench.clock.advance(leadMs = 60_000);
  assert.equal((await log.cleanable()).isDue, false);
  await remove("b");
  assert.deepEqual(await offsetsOf(log), [0, 2, 3]);
  leadMs = 0; // a restart has accepted the new time
  bench.clock.advance(9_999);
  await clean(log);
  assert.deepEqual(await offsetsOf(log), [2, 3]);
  bench.clock.advance(1);
  await clean(log);
  assert.deepEqual(await offsetsOf(log), [3]);
  await log.relinquish();
});

storageTest("A jump of the clock does not end min.compaction.lag.ms", async (bench) => {
  const log = await bench.takeOver(1, { ...compacting, minCompactionLagMs: 10_000 });
  await put(log, "a", "a", "a");
  const wallMs = bench.clock.wallMs.bind(bench.clock);
  Object.assign(bench.clock, { wallMs: () => wallMs() + 60_000, leadMs: () => 60_000 });
  await clean(log);
  assert.deepEqual(await offsetsOf(log), [0, 1, 2]);
  bench.clock.advance(10_000);
  await clean(log);
  assert.deepEqual(await offsetsOf(log), [1, 2]);
  await log.relinquish();
});

storageTest("Nothing at or past the last stable offset is compacted", async (bench) => {
  const log = await bench.takeOver(1, compacting);
  await put(log, "a", "a");
  const transaction = { producerId: 7, producerEpoch: 0, baseSequence: 0, isTransactional: true };
  await produce(log, buildBatch({ records: [{ key: "t", value }], timestamp: 1_000, ...transaction }));
  await put(log, "a", "a", "a", "a");
  assert.equal(log.lastStableOffset, 2);
  assert.equal((await clean(log)).cleanedUpTo, 2);
  assert.deepEqual(await offsetsOf(log), [1, 2, 3, 4, 5, 6]);
  await log.relinquish();
});

storageTest(
  "Aborted records are removed at once, their marker and index entry after two delete horizons",
  async (bench) => {
    const log = await bench.takeOver(1, { ...compacting, segmentBytes: 1_200, deleteRetentionMs: 1_000 });
    const transaction = { producerId: 7, producerEpoch: 0, isTransactional: true };
    const abort = { result: "abort", producerId: 7, producerEpoch: 0, coordinatorEpoch: 0 } as const;
    const transact = async (key: string, baseSequence: number) => {
      const records = [{ key, value }];
      await produce(log, buildBatch({ records, timestamp: 1_000, ...transaction, baseSequence }));
      await produce(log, buildEndTransactionMarker(abort, 1_000));
    };
    await put(log, "a");
    await transact("a", 0);
    await put(log, "b", "c", "d");
    await transact("e", 1); // so that the first transaction does not hold this producer's last batch
    await put(log, "f", "g", "h");
    const inside = async () => {
      const { bytes, release, abortedTransactions } = await read(log, { limit: "lastStableOffset", maxBytes: 1 });
      const batches: string[] = [];
      release();
      for (let offset = 0; offset < log.highWatermark;) {
        const outcome = await read(log, { offset, maxBytes: 1 });
        const found = recordsOf(outcome.bytes);
        assert.ok(Array.isArray(found));
        const kind = isControl(outcome.bytes) ? "marker" : found.length === 0 ? "empty" : "data";
        batches.push(`${kind} ${found[0]?.offset ?? "-"}`);
        offset = found[0]?.offset ?? offset;
        offset = Number(new DataView(outcome.bytes.buffer, outcome.bytes.byteOffset).getBigInt64(0)) +
          new DataView(outcome.bytes.buffer, outcome.bytes.byteOffset).getInt32(23) + 1;
        outcome.release();
      }
      return { batches, told: abortedTransactions.length, size: sizeInBytes(bytes) };
    };
    await clean(log);
    let found = (await inside()).batches;
    assert.ok(!found.includes("data 1") && found.includes("marker 2"), found.join());
    await clean(log); // no data is in front of the marker any more: its time begins
    assert.equal((await log.cleanable()).isDue, false);
    bench.clock.advance(1_000);
    assert.equal((await log.cleanable()).isDue, true, "an idle log is due when its horizons have passed");
    await clean(log);
    found = (await inside()).batches;
    assert.ok(!found.includes("marker 2") && found.includes("marker 7"), found.join());
    const { abortedTransactions, release } = await read(log, {
      offset: 0,
      maxBytes: 1 << 20,
      limit: "lastStableOffset",
    });
    release();
    assert.deepEqual(abortedTransactions.map(({ firstOffset }) => firstOffset).filter((offset) => offset < 6), []);
    assert.equal((await log.cleanable()).isDue, false);
    await log.relinquish();
  },
);

storageTest("Tombstones in an idle log are removed after their delete horizon", async (bench) => {
  const log = await bench.takeOver(1, { ...compacting, deleteRetentionMs: 60_000 });
  await put(log, "a", "b");
  await produce(log, batchOf("a", { value: null }));
  await put(log, "c", "d", "e");
  await clean(log);
  assert.ok((await offsetsOf(log)).includes(2), "the mark is there for now");
  assert.deepEqual((await offsetsOf(log)).includes(0), false);
  bench.clock.advance(60_000);
  assert.equal((await log.cleanable()).isDue, true);
  await clean(log);
  assert.ok(!(await offsetsOf(log)).includes(2));
  await log.relinquish();
});

storageTest("Compaction takes several passes if the offset map cannot hold all keys", async (bench) => {
  const log = await bench.takeOver(1, compacting);
  for (let i = 0; i < 30; i++) await put(log, `key ${i % 10}`);
  let passes = 0;
  while ((await log.cleanable()).dirtyBytes > 0 && passes < 50) {
    await clean(log, { dedupeBytes: 200 });
    passes++;
  }
  assert.ok(passes > 3 && passes < 50, `${passes} passes`);
  const kept = await offsetsOf(log);
  await clean(log);
  assert.deepEqual((await offsetsOf(log)).length <= kept.length, true);
  assert.deepEqual((await offsetsOf(log)).slice(-10), [20, 21, 22, 23, 24, 25, 26, 27, 28, 29]);
  await log.relinquish();
});

storageTest("Reads during a segment swap wait, and are served from the new segments", async (bench) => {
  const log = await bench.takeOver(1, compacting);
  await put(log, "a", "b", "a", "b", "a", "b", "a");
  bench.clock.advance(1_000_000); // nothing is recent
  let reading: Promise<number[]> | null = null;
  bench.hooked.hook = (operation, path) => {
    if (operation === "rename" && path.endsWith("2.log")) reading ??= offsetsOf(log);
  };
  await clean(log);
  assert.deepEqual(await reading, [4, 5, 6]);
  assert.equal((await log.maxTimestamp())?.offset, 4);
  assert.equal((await log.offsetForTimestamp(0))?.offset, 4);
  await log.relinquish();
});

storageTest("Compaction closes a segment file before it replaces or removes it", async (bench) => {
  const log = await bench.takeOver(1, compacting);
  await put(log, "a", "b", "a", "b", "a");
  await offsetsOf(log);
  bench.clock.advance(1_000_000);
  await offsetsOf(log); // opens all segments
  let swaps = 0;
  bench.hooked.hook = (operation, path) => {
    if (!(operation === "rename" || operation === "remove") || !path.endsWith(".log")) return;
    swaps++;
    assert.ok(!bench.registry.openPaths(bench.folder).includes(path), `${path} is open`);
  };
  await clean(log);
  await clean(log);
  assert.ok(swaps >= 3, `${swaps}`);
  await log.relinquish();
});

storageTest("DeleteRecords aborts a running pass, and the deleted records do not reappear", async (bench) => {
  const log = await bench.takeOver(1, compacting);
  await put(log, "a", "b", "c", "d", "e", "f", "g");
  await produce(log, batchOf("a"));
  let deleting: Promise<unknown> | null = null;
  bench.hooked.hook = (operation, path) => {
    if (operation === "open-create" && path.endsWith(".tmp") && path.includes(".log.")) {
      deleting ??= log.deleteRecords(4);
    }
  };
  log.applyConfig(configOf({ deletes: true }));
  const outcome = await log.clean({ ...options, ioBufferBytes: 1 });
  await deleting;
  bench.hooked.hook = () => {};
  assert.equal(log.logStartOffset, 4);
  if (outcome.kind !== "cleaned") assert.equal(outcome.kind, "interrupted");
  assert.deepEqual(await offsetsOf(log), [4, 5, 6, 7]);
  assert.deepEqual(bench.names().filter((name) => name.endsWith(".tmp")), []);
  await log.relinquish();
});

storageTest("A log that is closed during a pass leaves nothing open and no unfinished file", async (bench) => {
  for (const end of ["relinquish", "abandon"] as const) {
    const log = await bench.takeOver(1, compacting);
    await put(log, "a", "b", "a", "b", "a");
    let ending: Promise<void> | null = null;
    bench.hooked.hook = (operation, path) => {
      if (operation === "open-create" && path.includes(".log.")) ending ??= log[end]();
    };
    assert.equal((await log.clean(options)).kind, "interrupted");
    await ending;
    bench.hooked.hook = () => {};
    bench.assertClosed();
    assert.deepEqual(bench.names().filter((name) => name.endsWith(".tmp")), []);
  }
});

storageTest("Compaction changes no file after the leader's session has ended", async (bench) => {
  const log = await bench.takeOver(1, compacting);
  await put(log, "a", "b", "a", "b", "a");
  const before = bench.names();
  assert.equal((await log.clean({ ...options, mayChange: () => false })).kind, "interrupted");
  assert.deepEqual(bench.names(), before);
  await log.relinquish();
});

storageTest("A log with unsynced acknowledgements is synced before compaction", async (bench) => {
  const log = await bench.takeOver(1, { ...compacting, flushMessages: 1_000_000 });
  for (const key of ["a", "b", "a", "b", "a"]) await produce(log, batchOf(key));
  assert.equal((await log.cleanable()).isDue, true);
  assert.equal((await clean(log)).cleanedUpTo, 4);
  assert.deepEqual(await offsetsOf(log), [2, 3, 4]);
  await bench.kill(log);
  const again = await bench.takeOver(2, compacting);
  assert.deepEqual(await offsetsOf(again), [2, 3, 4]);
  await again.relinquish();
});

storageTest("A full volume fails only the compaction pass", async (bench) => {
  const log = await bench.takeOver(1, compacting);
  await put(log, "a", "b", "a", "b", "a");
  bench.hooked.hook = failing("write", /\.tmp$/, "no-space");
  const outcome = await log.clean(options);
  assert.equal(outcome.kind, "failed");
  bench.hooked.hook = () => {};
  await put(log, "b");
  assert.deepEqual(await offsetsOf(log), [0, 1, 2, 3, 4, 5]);
  assert.deepEqual(bench.names().filter((name) => name.endsWith(".tmp")), []);
  await clean(log);
  assert.deepEqual((await offsetsOf(log)).slice(-3), [3, 4, 5]);
  await log.relinquish();
});

storageTest(
  "Compaction covers only the segments before a damaged segment",
  async (bench) => {
    const log = await bench.takeOver(1, compacting);
    await put(log, "a", "a", "a", "a", "a", "a", "a");
    const file = Deno.openSync(bench.path("00000001-00000000000000000004.log"), { write: true });
    file.seekSync(100, Deno.SeekMode.Start);
    file.writeSync(new Uint8Array(20));
    file.close();
    const outcome = await log.clean(options);
    assert.equal(outcome.kind, "failed");
    assert.match(outcome.kind === "failed" ? outcome.problem : "", /0{19}4\.log: no valid batch at byte 0/);
    assert.equal((await clean(log)).cleanedUpTo, 4);
    assert.deepEqual((await log.cleanable()).dirtyBytes, 0);
    await log.relinquish();
  },
);

storageTest("Appends continue during a pass, and segments sealed meanwhile wait for the next one", async (bench) => {
  const log = await bench.takeOver(1, compacting);
  await put(log, "a", "b", "a", "b", "a");
  let more = 0;
  const pace = {
    moved: () => {},
    isDue: () => more < 6,
    pause: () => Promise.resolve(void append(log, batchOf(`new ${more++}`))),
  };
  assert.equal((await clean(log, { executor: inlineCleaner(pace) })).cleanedUpTo, 4);
  await log.flush();
  assert.deepEqual(await offsetsOf(log), [2, 3, 4, 5, 6, 7, 8, 9, 10]);
  await log.relinquish();
});

storageTest("With cleanup.policy=compact,delete, retention removes old segments", async (bench) => {
  bench.clock.nowMs = 10_000_000;
  const log = await bench.takeOver(1, { ...compacting, deletes: true, retentionMs: 60_000 });
  await put(log, "a", "b", "c", "d");
  for (const key of ["a", "b", "c"]) await produce(log, batchOf(key, { timestamp: 9_990_000 }));
  await clean(log);
  await log.enforceRetention();
  assert.equal(log.logStartOffset, 4);
  assert.deepEqual(await offsetsOf(log), [4, 5, 6]);
  await log.relinquish();
});

storageTest("A max-timestamp lookup ignores a record that compaction has removed", async (bench) => {
  const log = await bench.takeOver(1, compacting);
  await put(log, "b");
  await produce(log, batchOf("a", { timestamp: 4_000 }));
  await produce(log, batchOf("c", { timestamp: 3_000 }));
  await put(log, "a", "d");
  await clean(log);
  assert.deepEqual(await offsetsOf(log), [0, 2, 3, 4]);
  assert.deepEqual(await log.maxTimestamp(), { offset: 2, timestamp: 3_000, leaderEpoch: 1 });
  assert.equal(await log.offsetForTimestamp(3_500), null);
  await log.relinquish();
});

storageTest("A segment with nothing to remove is not rewritten", async (bench) => {
  const log = await bench.takeOver(1, compacting);
  await put(log, "a", "a", "b", "b", "a", "b", "c");
  await clean(log);
  await clean(log);
  await clean(log); // removes the stubs at which the merged segments ended
  const before = bench.hooked.operations.length;
  await clean(log);
  const renamed = bench.hooked.operations.slice(before).filter((operation) => /rename .*\.log/.test(operation));
  assert.deepEqual(renamed, []);
  await log.relinquish();
});

storageTest("A batch larger than the cleaner's buffer is copied intact", async (bench) => {
  const log = await bench.takeOver(1, { ...compacting, segmentBytes: 1 << 20 });
  const large = buildBatch({ records: [{ key: "l", value: new Uint8Array(50_000) }], timestamp: 1_000 });
  await produce(log, large);
  await put(log, "a", "a");
  await log.relinquish();
  const again = await bench.takeOver(2, compacting);
  assert.equal((await clean(again, { ioBufferBytes: 10 })).cleanedUpTo, 3);
  assert.deepEqual(await offsetsOf(again), [0, 2]);
  await again.relinquish();
});

/** Writes one record under each of the epochs 1, 3 and 5, and returns the log under epoch 6. */
async function afterMoves(bench: Bench) {
  const config = { ...compacting, segmentBytes: 1 << 20 };
  for (const epoch of [1, 3, 5]) {
    const log = await bench.takeOver(epoch, config);
    await put(log, epoch === 1 ? "a" : "b");
    await log.relinquish();
  }
  return await bench.takeOver(6, config);
}

storageTest("Segments of different leader epochs are merged, and each epoch keeps its offsets", async (bench) => {
  let log = await afterMoves(bench);
  const epochs = () => [0, 1, 2, 3, 4, 5].map((at) => [log.endOffsetForEpoch(at), log.epochAt(at % 3)]);
  const before = epochs();
  for (const epoch of [7, 8]) {
    await clean(log);
    assert.deepEqual([segments(bench).length, epochs()], [2, before]);
    await put(log, "c");
    await bench.kill(log);
    log = await bench.takeOver(epoch, { ...compacting, segmentBytes: 1 << 20 });
    assert.deepEqual(epochs(), before);
  }
  assert.deepEqual(await offsetsOf(log), [0, 2, 3, 4]);
  await log.relinquish();
});

storageTest("Merging segments loses no record to a deposed leader's leftover segment", async (bench) => {
  const log = await afterMoves(bench);
  Deno.writeTextFileSync(bench.path(`${segmentStem(2, 1)}.log`), "");
  await clean(log);
  await bench.kill(log);
  const again = await bench.takeOver(7, compacting);
  assert.deepEqual(await offsetsOf(again), [0, 2]);
  await again.relinquish();
});

storageTest("Keyless records from before compaction was enabled are removed", async (bench) => {
  const log = await bench.takeOver(1, compacting);
  for (let i = 0; i < 2; i++) await produce(log, batchOfBytes(300));
  await put(log, "a", "b", "c");
  await clean(log);
  assert.deepEqual(await offsetsOf(log), [2, 3, 4]);
  await log.relinquish();
});

storageTest("A batch with false offset deltas causes no loss of other producers' records", async (bench) => {
  const log = await bench.takeOver(1, compacting);
  await put(log, "a", "b");
  const records = [{ key: "x", value }, { key: "x", value, offsetDelta: 2 }, { key: "x", value, offsetDelta: 3 }];
  await produce(log, buildBatch({ records, timestamp: 1_000, lastOffsetDelta: 0 }));
  await put(log, "c", "d", "e", "x", "f", "g");
  await clean(log);
  const seen = await offsetsOf(log);
  for (const offset of [0, 1, 3, 4, 5, 6]) assert.ok(seen.includes(offset), `${offset} of ${seen}`);
  await log.relinquish();
});

storageTest("Sparse offsets are compacted in several passes, within the memory limit", async (bench) => {
  const log = await bench.takeOver(1, { ...compacting, segmentBytes: 100_000 });
  for (let i = 0; i < 6; i++) {
    await produce(log, buildBatch({ records: [{ key: "a", value }], timestamp: 1_000, lastOffsetDelta: 100_000 }));
  }
  log.applyConfig(configOf({ segmentBytes: 300 }));
  await put(log, "b");
  let passes = 0;
  for (let upTo = 0; upTo < 600_006; passes++) upTo = (await clean(log, { dedupeBytes: 1_000 })).cleanedUpTo;
  assert.ok(passes > 1 && passes <= 6, `${passes} passes`);
  assert.deepEqual(await offsetsOf(log), [500_005, 600_006]);
  await log.relinquish();
});

storageTest("Removing a tombstone from a retained batch schedules no further pass", async (bench) => {
  const log = await bench.takeOver(1, { ...compacting, deleteRetentionMs: 1_000 });
  const records = [{ key: "a", value }, { key: "b", value: null }];
  await produce(log, buildBatch({ records, timestamp: 1_000 }));
  await put(log, "c", "d", "e");
  await clean(log);
  assert.equal((await log.cleanable()).isDue, false);
  bench.clock.nowMs += 1_001;
  assert.equal((await log.cleanable()).isDue, true);
  await clean(log);
  assert.deepEqual(await offsetsOf(log), [0, 2, 3, 4]);
  assert.equal((await log.cleanable()).isDue, false, "it would be compacted again and again");
  await log.relinquish();
});

storageTest("A record in a malformed batch does not replace an older value", async (bench) => {
  const log = await bench.takeOver(1, compacting);
  await put(log, "a");
  await produce(log, buildBatch({ records: [{ key: "a", value }, { key: "b", value, offsetDelta: 0 }] }));
  await put(log, "c", "d", "e");
  assert.equal((await clean(log)).unreadableBatches, 1);
  assert.equal((await offsetsOf(log))[0], 0);
  await log.relinquish();
});

storageTest("min.compaction.lag.ms uses record timestamps if a batch's maxTimestamp is too low", async (bench) => {
  const old = await bench.takeOver(1, compacting);
  for (const timestamp of [4_000, 4_001]) {
    await produce(old, buildBatch({ records: [{ key: "a", value, timestamp }], maxTimestamp: 1 }));
  }
  await old.relinquish();
  const log = await bench.takeOver(2, { ...compacting, minCompactionLagMs: 2_000 });
  await clean(log);
  assert.deepEqual(await offsetsOf(log), [0, 1]);
  bench.clock.advance(2_000);
  await clean(log);
  assert.deepEqual(await offsetsOf(log), [1]);
  await log.relinquish();
});

storageTest("Timestamps in nanoseconds survive compaction and are found exactly", async (bench) => {
  const base = 1_766_000_000_123_456_789n;
  const first = await bench.takeOver(1, compacting);
  await produce(
    first,
    buildBatch({ records: [{ key: "a", value, timestamp: base }, { key: "b", timestamp: base + 1n }] }),
  );
  for (const later of [2n, 4n, 3n]) {
    await produce(first, batchOf(later === 2n ? "a" : `${later}`, { timestamp: base + later }));
  }
  await first.relinquish();
  const log = await bench.takeOver(2, compacting);
  await clean(log);
  assert.deepEqual(await log.offsetForTimestamp(base), { offset: 1, timestamp: base + 1n, leaderEpoch: 1 });
  assert.equal((await log.offsetForTimestamp(base + 2n))?.offset, 2);
  assert.equal(await log.offsetForTimestamp(base + 5n), null);
  assert.deepEqual(await log.maxTimestamp(), { offset: 3, timestamp: base + 4n, leaderEpoch: 1 });
  await log.relinquish();
});

storageTest("Compaction stops at a segment that ends early, and resumes when that is deleted", async (bench) => {
  const first = await bench.takeOver(1, compacting);
  await put(first, "a", "b", "c", "c", "c", "c");
  await first.relinquish();
  Deno.truncateSync(bench.path(`${segmentStem(1, 0)}.log`), batchOf("a").length);
  const log = await bench.takeOver(2, compacting);
  assert.equal((await log.clean(options)).kind, "failed");
  await log.deleteRecords(2);
  await clean(log);
  assert.deepEqual(await offsetsOf(log), [5]);
  await log.relinquish();
});

for (
  const [what, files, expected] of [
    ["it spans the end offset, after an unfinished merge", { 0: [0, 4], 2: [2, 3, 4], 5: [] }, [0, 2, 3, 4]],
    ["the empty active segment is missing", { 0: [0, 4] }, [0, 4]],
  ] as const
) {
  storageTest(`A gap left by compaction is kept when ${what}`, async (bench) => {
    for (const [base, offsets] of Object.entries<readonly number[]>(files)) {
      const batches = offsets.map((baseOffset) => buildBatch({ baseOffset, records: [{ value }] }));
      Deno.writeFileSync(bench.path(`${segmentStem(1, Number(base))}.log`), concatenate(batches));
    }
    bench.writeJson("manifest.json", { epoch: 2, highWatermark: 5, logStartOffset: 0 });
    const log = await bench.takeOver(3, compacting);
    assert.deepEqual(await offsetsOf(log), expected);
    await log.relinquish();
  });
}

storageTest("A flipped base offset after a gap of compaction costs only its own batch", async (bench) => {
  const batches = [0, 2, 2, 4].map((baseOffset) => buildBatch({ baseOffset, records: [{ value }] }));
  Deno.writeFileSync(bench.path(`${segmentStem(1, 0)}.log`), concatenate(batches));
  Deno.writeFileSync(bench.path(`${segmentStem(1, 5)}.log`), new Uint8Array());
  bench.writeJson("manifest.json", { epoch: 2, highWatermark: 5, logStartOffset: 0 });
  await assert.rejects(bench.takeOver(3, compacting), /to give up offset 3$/);
});

storageTest("A coordinator stays fenced after its successor's marker is compacted away", async (bench) => {
  const markerOf = (coordinatorEpoch: number) =>
    buildEndTransactionMarker({ result: "abort", producerId: 7, producerEpoch: 0, coordinatorEpoch }, 1_000);
  const config = { ...compacting, deleteRetentionMs: 0 };
  const log = await bench.takeOver(1, config);
  await produce(log, batchOfBytes(1, { producerId: 7, producerEpoch: 0, baseSequence: 0, isTransactional: true }));
  for (const epoch of [4, 5]) await produce(log, markerOf(epoch));
  for (let pass = 0; pass < 3; pass++) {
    await put(log, `${pass}a`, `${pass}b`, `${pass}c`);
    await clean(log);
  }
  assert.ok(!isControl((await read(log, { offset: 2 })).bytes));
  await bench.kill(log);
  const next = await bench.takeOver(2, config);
  assert.equal(next.append(markerOf(4), 5_000).kind, "refused");
  await next.relinquish();
});

storageTest("A takeover ignores checkpointed segment sizes after an interrupted compaction", async (bench) => {
  const log = await bench.takeOver(1, compacting);
  await put(log, "a", "b", "a", "c", "d");
  await log.checkpoint();
  bench.hooked.operations.length = 0;
  const isSwapped = () => bench.hooked.operations.includes(`rename ${segmentStem(1, 0)}.log`);
  assert.equal((await log.clean({ ...options, mayChange: () => !isSwapped() })).kind, "interrupted");
  await log.relinquish();
  const next = await bench.takeOver(2, compacting, { handover: { syncedOffset: 5 } });
  await next.tidy();
  assert.deepEqual([next.sizeBytes, await offsetsOf(next)], [log.sizeBytes, [1, 2, 3, 4]]);
  await next.relinquish();
});

storageTest("No segment is cleaned before a producer snapshot covers it", async (bench) => {
  const log = await bench.takeOver(1, compacting);
  bench.hooked.hook = failing("rename", /snapshot/);
  await put(log, "a", "a", "a");
  assert.equal((await log.clean(options)).kind, "failed");
  assert.deepEqual(await offsetsOf(log), [0, 1, 2]);
  bench.hooked.hook = () => {};
  await clean(log);
  assert.deepEqual([await offsetsOf(log), bench.names().includes("producer-state.snapshot")], [[1, 2], true]);
  await log.relinquish();
});

storageTest("A compaction pass is interrupted if cleanup.policy no longer has compact", async (bench) => {
  const log = await bench.takeOver(1, compacting);
  await put(log, "a", "a", "a");
  assert.equal((await log.cleanable()).isDue, true);
  log.applyConfig(configOf({ compacts: false, deletes: true }));
  assert.equal((await log.clean(options)).kind, "interrupted");
  assert.deepEqual(await offsetsOf(log), [0, 1, 2]);
  await log.relinquish();
});

storageTest("A pass continues if the first segment is removed while it collects keys", async (bench) => {
  const log = await bench.takeOver(1, { ...compacting, deletes: true });
  await put(log, "a", "b", "a", "b", "a", "b", "c");
  bench.hooked.hook = async (operation, path) => {
    if (operation !== "read" || !path.endsWith(`${segmentStem(1, 4)}.log`)) return;
    bench.hooked.hook = () => {};
    await log.deleteRecords(2);
  };
  await clean(log);
  assert.equal(log.logStartOffset, 2);
  assert.deepEqual(await offsetsOf(log), [4, 5, 6]);
  await log.relinquish();
});

storageTest("A record without a timestamp does not hide later ones from max.compaction.lag.ms", async (bench) => {
  const log = await bench.takeOver(1, { ...compacting, minCleanableDirtyRatio: 1, maxCompactionLagMs: 60_000 });
  await produce(log, batchOf("a", { timestamp: -1 }));
  await log.roll();
  await put(log, "a");
  await log.roll();
  assert.equal((await log.cleanable()).isDue, false);
  bench.clock.nowMs = 61_001;
  assert.equal((await log.cleanable()).isDue, true);
  await log.relinquish();
});
