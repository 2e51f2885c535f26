/** What deposed leaders still do while a later one serves. */

import assert from "node:assert/strict";
import { segmentStem } from "../../../../lib/partition_state.ts";
import { buildEndTransactionMarker } from "../../../../lib/protocol/records/control.ts";
import type { PartitionLog } from "../../../../lib/storage/partition_log.ts";
import { AbortedTransactions } from "../../../../lib/storage/segment/aborted_transactions.ts";
import { batchOf, Bench, offsetsOf, produce, storageTest } from "../support.ts";

storageTest("A deposed leader's resumed takeover hides no record that its successor has served", async (bench) => {
  const segment = bench.path(`${segmentStem(1, 0)}.log`);
  for (let call = 0, isPaused = true; isPaused; call++) {
    bench.clear();
    const first = await bench.takeOver(1);
    for (let count = 0; count < 2; count++) await produce(first, batchOf(1));
    await bench.kill(first);
    // The first leader's second write lands late.
    const written = Deno.readFileSync(segment);
    Deno.truncateSync(segment, written.length / 2);
    const slow = new Bench(bench.folder);
    const paused = Promise.withResolvers<boolean>();
    const resumed = Promise.withResolvers<void>();
    slow.hooked.hook = () => {
      if (slow.hooked.operations.length !== call + 1) return;
      paused.resolve(true);
      return resumed.promise;
    };
    const deposed = slow.takeOver(2).then((log) => log.abandon(), () => {});
    isPaused = await Promise.race([paused.promise, deposed.then(() => false)]);
    Deno.writeFileSync(segment, written);
    const successor = await bench.takeOver(3);
    await produce(successor, batchOf(1));
    const served = await offsetsOf(successor);
    resumed.resolve();
    await deposed;
    await successor.relinquish();
    const last = await bench.takeOver(4);
    assert.deepEqual(await offsetsOf(last), served, `paused at ${slow.hooked.operations[call]}`);
    await last.relinquish();
    assert.deepEqual(bench.names().filter((name) => name.endsWith(".tmp")), []);
  }
});

storageTest("A producer snapshot older than the first segment does not reopen a transaction", async (bench) => {
  const producer = { producerId: 7, producerEpoch: 0 };
  const log = await bench.takeOver(1);
  await produce(log, batchOf(1, { ...producer, isTransactional: true, baseSequence: 0 }));
  await log.roll();
  const outdated = Deno.readFileSync(bench.path("producer-state.snapshot"));
  await produce(log, buildEndTransactionMarker({ ...producer, result: "commit", coordinatorEpoch: 0 }, 1_000));
  await log.deleteRecords(-1);
  await produce(log, batchOf(1));
  await bench.kill(log);
  Deno.writeFileSync(bench.path("producer-state.snapshot"), outdated);
  const next = await bench.takeOver(2);
  assert.equal(next.lastStableOffset, 3);
  await next.relinquish();
});

storageTest("A takeover fails if the partition's listing is wrongly empty, and loses no record", async (bench) => {
  const log = await bench.takeOver(1);
  await produce(log, batchOf(2));
  await log.relinquish();
  const blind = new Bench(bench.folder);
  blind.hooked.list = () => Promise.resolve([]);
  for (const options of [{}, { handover: { syncedOffset: 2 } }]) {
    await assert.rejects(blind.takeOver(2, {}, options), { name: "DiskError" });
  }
  const again = await bench.takeOver(3);
  assert.deepEqual(await offsetsOf(again), [0, 1]);
  await again.relinquish();
});

storageTest("A deposed leader's late .txnindex write does not replace its successor's", async (bench) => {
  const abort = async (log: PartitionLog, producerId: number) => {
    await produce(log, batchOf(1, { producerId, producerEpoch: 0, baseSequence: 0, isTransactional: true }));
    await produce(
      log,
      buildEndTransactionMarker({ result: "abort", producerId, producerEpoch: 0, coordinatorEpoch: 0 }, 1000),
    );
  };
  const slow = new Bench(bench.folder);
  const deposed = await slow.takeOver(1);
  await abort(deposed, 7);
  const paused = Promise.withResolvers<void>();
  const resumed = Promise.withResolvers<void>();
  slow.hooked.hook = (operation, path) =>
    operation === "open-create" && path.includes(".txnindex.") ? (paused.resolve(), resumed.promise) : undefined;
  const checkpoint = deposed.checkpoint();
  await paused.promise;
  await abort(deposed, 8);
  await (await bench.takeOver(2)).relinquish();
  resumed.resolve();
  await checkpoint.catch(() => {});
  await deposed.abandon();
  const saved = AbortedTransactions.decode(Deno.readFileSync(bench.path(`${segmentStem(1, 0)}.txnindex`)))!;
  assert.deepEqual(Array.from(saved.entries(), ({ producerId }) => producerId), [7, 8]);
});

/** What a leader of epoch 2 does that ends with a manifest. It calls `begin` first. */
const manifestWriters: Record<string, (bench: Bench, begin: () => void) => Promise<unknown>> = {
  "a takeover": (bench, begin) => (begin(), bench.takeOver(2).then((log) => log.abandon())),
  async "a deletion of records"(bench, begin) {
    const log = await bench.takeOver(2);
    begin();
    await log.deleteRecords(1).finally(() => log.abandon());
  },
  async "a clean stop"(bench, begin) {
    const log = await bench.takeOver(2);
    await produce(log, batchOf(1));
    begin();
    await log.relinquish();
  },
};

for (const [what, write] of Object.entries(manifestWriters)) {
  storageTest(`Records that a successor has deleted stay deleted, wherever ${what} was paused`, async (bench) => {
    for (let call = 0, isPaused = true; isPaused; call++) {
      bench.clear();
      const first = await bench.takeOver(1);
      await produce(first, batchOf(5));
      await first.relinquish();
      const slow = new Bench(bench.folder);
      const paused = Promise.withResolvers<boolean>();
      const resumed = Promise.withResolvers<void>();
      let calls = 0;
      const pause = () => calls++ >= call ? (paused.resolve(true), resumed.promise) : undefined;
      const deposed = write(slow, () => slow.hooked.hook = pause).catch(() => {});
      isPaused = await Promise.race([paused.promise, deposed.then(() => false)]);
      const successor = await bench.takeOver(3);
      assert.equal((await successor.deleteRecords(3)).lowWatermark, 3);
      resumed.resolve();
      await deposed;
      await bench.kill(successor);
      const last = await bench.takeOver(4);
      assert.equal(last.logStartOffset, 3, `paused at call ${call}`);
      await last.relinquish();
    }
  });
}
