import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { segmentStem } from "../../../../lib/partition_state.ts";
import { buildEndTransactionMarker } from "../../../../lib/protocol/records/control.ts";
import { buildBatch } from "../../../../lib/protocol/records/record.ts";
import type { PartitionLog } from "../../../../lib/storage/partition_log.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { Fence, LEADER_ROLE } from "../../../../lib/volume/fence.ts";
import { Bench, failing, offsetsOf, produce, rangesOf, read, storageTest } from "../support.ts";
import { batchOf, clean, compacting, options, put, value } from "./support.ts";

storageTest("After a failed segment swap, reads get KAFKA_STORAGE_ERROR instead of skipping records", async (bench) => {
  const log = await bench.takeOver(1, { ...compacting, segmentBytes: 2000 });
  await put(log, "a", "b", "c", "d", "a");
  await log.roll();
  const { bytes, release } = await read(log, { maxBytes: 2 * batchOf("a").length });
  assert.deepEqual(rangesOf(bytes), [[0, 0], [1, 1]]);
  release();
  bench.hooked.hook = (operation, path) => {
    if (operation === "rename" && path.endsWith(".log")) bench.hooked.hook = failing("syncFolder", /./);
  };
  await log.clean(options);
  assert.deepEqual(
    await log.read({ offset: 2, maxBytes: 10_000, minOneBatch: true, limit: "highWatermark" }),
    { kind: "refused", errorCode: ErrorCode.KAFKA_STORAGE_ERROR },
  );
  bench.hooked.hook = () => {};
  await log.relinquish();
  const next = await bench.takeOver(2, compacting);
  assert.deepEqual(await offsetsOf(next, 2), [2, 3, 4]);
  await next.relinquish();
});

storageTest(
  "A deposed leader that is paused at any call of a merge cannot damage its successor's log",
  async (bench) => {
    const config = { ...compacting, segmentBytes: 5000 };
    const transaction = { producerId: 7, producerEpoch: 0, isTransactional: true, timestamp: 1_000 };
    for (let call = 0;; call++) {
      for (const name of bench.names()) Deno.removeSync(bench.path(name), { recursive: true });
      const deposed = await bench.takeOver(1, config);
      for (const [at, key] of ["a", "b", "c"].entries()) {
        await produce(deposed, batchOf(key, { value: "v".repeat(1500) }));
        await produce(deposed, buildBatch({ records: [{ key, value }], ...transaction, baseSequence: at }));
        await produce(
          deposed,
          buildEndTransactionMarker({ ...transaction, result: "abort", coordinatorEpoch: 0 }, 1_000),
        );
        if (key !== "c") await deposed.roll();
      }
      const paused = Promise.withResolvers<boolean>();
      const resumed = Promise.withResolvers<void>();
      let calls = 0;
      bench.hooked.hook = (operation) => {
        if (!/^(rename|remove|makeFolder|open-create)$/.test(operation) || calls++ !== call) return;
        paused.resolve(true);
        return resumed.promise;
      };
      const cleaning = deposed.clean(options);
      const isPaused = await Promise.race([paused.promise, cleaning.then(() => false)]);
      bench.hooked.hook = () => {};
      // Another machine: it does not see which files this one has open.
      const elsewhere = new Bench(bench.folder);
      const successor = await elsewhere.takeOver(2, config);
      await clean(successor);
      const expected = await transactionsIn(successor);
      await successor.relinquish();
      resumed.resolve();
      await cleaning;
      await deposed.abandon();
      const last = await bench.takeOver(3, config);
      assert.deepEqual(await transactionsIn(last), expected, `paused at call ${call}`);
      assert.deepEqual(bench.names().filter((name) => name.endsWith(".tmp")), []);
      await last.relinquish();
      if (!isPaused) return assert.ok(call > 10);
    }
  },
);

/** Returns the offsets of a log, and the aborted transactions that a read at each is told of. */
async function transactionsIn(log: PartitionLog): Promise<[number, number[]][]> {
  const found: [number, number[]][] = [];
  for (const offset of await offsetsOf(log)) {
    const { abortedTransactions, release } = await read(log, { offset, maxBytes: 1, limit: "lastStableOffset" });
    release();
    found.push([offset, abortedTransactions.map(({ firstOffset }) => firstOffset)]);
  }
  return found;
}

storageTest("Compaction keeps a committed value if a later abort is missing from the .txnindex", async (bench) => {
  const first = await bench.takeOver(1, compacting);
  const producer = { producerId: 7, producerEpoch: 0 };
  await put(first, "k");
  await produce(
    first,
    buildBatch({
      records: [{ key: "k", value }],
      timestamp: 1_000,
      ...producer,
      isTransactional: true,
      baseSequence: 0,
    }),
  );
  await first.roll();
  await produce(first, buildEndTransactionMarker({ ...producer, result: "abort", coordinatorEpoch: 0 }, 1_000));
  await first.roll();
  await first.relinquish();
  for (const name of bench.names()) if (name.endsWith(".txnindex")) Deno.removeSync(bench.path(name));
  // Without this list, the takeover cannot notice the loss.
  bench.writeJson("producer-state.snapshot", { ...bench.json("producer-state.snapshot"), abortedIn: [] });
  const log = await bench.takeOver(2, compacting);
  assert.equal((await log.clean(options)).kind, "failed");
  await log.clean(options);
  assert.deepEqual(await offsetsOf(log), [0, 1, 2]);
  await log.relinquish();

  // The remedy in docs/guides/find-out-what-is-wrong.md.
  Deno.removeSync(bench.path("producer-state.snapshot"));
  const repaired = await bench.takeOver(3, compacting);
  await clean(repaired);
  assert.deepEqual(await offsetsOf(repaired), [0, 2]);
  await repaired.relinquish();
});

storageTest("A deposed leader's segment swap during a takeover is interrupted, and loses no record", async (bench) => {
  const config = { ...compacting, segmentBytes: 2000 };
  const first = await bench.takeOver(1, config);
  for (const key of "abc") await produce(first, batchOf(key, { value: null }));
  await first.relinquish();
  const elsewhere = new Bench(bench.folder);
  const deposed = await elsewhere.takeOver(2, config);
  const isSwapping = Promise.withResolvers<void>();
  const maySwap = Promise.withResolvers<void>();
  elsewhere.hooked.hook = (operation, path) => {
    if (operation !== "rename" || !path.endsWith(".log")) return;
    isSwapping.resolve();
    return maySwap.promise;
  };
  const cleaning = deposed.clean(options);
  await isSwapping.promise;
  // The takeover scans the segment, and has its size before it reads the records.
  Deno.removeSync(bench.path("recovery-checkpoint.json"));
  bench.hooked.hook = async (operation, path) => {
    if (operation !== "read" || !path.endsWith(`${segmentStem(1, 0)}.log`)) return;
    maySwap.resolve();
    await cleaning;
  };
  await (await bench.takeOver(3, config)).relinquish();
  assert.equal((await cleaning).kind, "interrupted");
  await deposed.abandon();
  const next = await bench.takeOver(4, config);
  assert.deepEqual(await offsetsOf(next), [0, 1, 2]);
  await next.relinquish();
});

storageTest("A leader that is deposed during a swap sends consumers to the next leader", async (bench) => {
  const log = await bench.takeOver(1, { ...compacting, segmentBytes: 2000 });
  await put(log, "a", "b", "a");
  await log.roll();
  bench.hooked.hook = async (operation, path) => {
    if (operation === "rename" && path.endsWith(".log")) await Fence.revoke(realDisk, bench.folder, LEADER_ROLE);
  };
  await log.clean(options);
  assert.deepEqual(
    await log.read({ offset: 0, maxBytes: 10_000, minOneBatch: true, limit: "highWatermark" }),
    { kind: "refused", errorCode: ErrorCode.NOT_LEADER_OR_FOLLOWER },
  );
  await log.abandon();
});
