/** Transaction indexes that are damaged, or very long. */

import assert from "node:assert/strict";
import { buildBatch } from "../../../../lib/protocol/records/record.ts";
import type { PartitionLog } from "../../../../lib/storage/partition_log.ts";
import { acceptLosses, recordedLosses } from "../../../../lib/storage/repair/loss_report.ts";
import { WITHOUT_BACKUP } from "../../../../lib/storage/repair/repair.ts";
import { clean, compacting, options } from "../compaction/support.ts";
import { append, type Bench, endMarker, produce, read, storageTest } from "../support.ts";

function data(producerId: number, baseSequence: number): Uint8Array {
  const producer = { producerId, producerEpoch: 0, baseSequence, isTransactional: true };
  return buildBatch({ timestamp: 1_000, records: [{ key: "k", value: "v" }], ...producer });
}

/** Writes a log with these segments, and returns a function that lists its files with a suffix. */
async function write(bench: Bench, segments: readonly Uint8Array[][]) {
  const log = await bench.takeOver(1);
  for (const [at, batches] of segments.entries()) {
    if (at > 0) await log.roll();
    for (const batch of batches) await produce(log, batch);
  }
  await log.relinquish();
  return (suffix: string) => bench.names().filter((name) => name.endsWith(suffix)).map((name) => bench.path(name));
}

/** Returns the producer IDs and first offsets of the aborted transactions in a read from `offset`. */
async function abortedAt(log: PartitionLog, offset: number): Promise<number[][]> {
  const { abortedTransactions } = await read(log, { offset, limit: "lastStableOffset" });
  return abortedTransactions.map(({ producerId, firstOffset }) => [producerId, firstOffset]);
}

const damages: Record<string, (bytes: Uint8Array) => Uint8Array> = {
  "emptied": () => new Uint8Array(0),
  "given another producer ID": (bytes) => bytes.with(9, bytes[9] ^ 1),
};

for (const [damage, damaged] of Object.entries(damages)) {
  storageTest(`A transaction index that was ${damage} is rebuilt from the log, and replaced`, async (bench) => {
    const files = await write(bench, [
      [data(7, 0), endMarker(7, "commit"), data(7, 1)],
      [data(8, 0), data(7, 2), endMarker(7, "abort"), endMarker(7, "abort")],
      [data(7, 3), endMarker(8, "abort"), data(8, 1), endMarker(7, "abort"), endMarker(8, "commit")],
    ]);
    const paths = files(".txnindex");
    const written = paths.map((path) => Deno.readFileSync(path));
    assert.equal(paths.length, 2, "a read loads the first, and the takeover the second");
    for (const [at, path] of paths.entries()) Deno.writeFileSync(path, damaged(written[at]));
    const log = await bench.takeOver(2);
    assert.deepEqual(await abortedAt(log, 0), [[7, 2]]);
    assert.deepEqual(await abortedAt(log, 7), [[8, 3], [7, 7]]);
    await log.relinquish();
    assert.deepEqual(paths.map((path) => Deno.readFileSync(path)), written);
  });
}

storageTest("A rebuild does not treat a transaction with a damaged commit marker as aborted", async (bench) => {
  const files = await write(bench, [
    [data(7, 0)],
    [endMarker(7, "commit")],
    [data(7, 1), endMarker(7, "abort")],
    [data(8, 0)],
  ]);
  const marker = Deno.readFileSync(files(".log")[1]);
  Deno.writeFileSync(files(".log")[1], marker.with(-1, marker.at(-1)! ^ 1));
  Deno.writeFileSync(files(".txnindex")[0], new Uint8Array(0));
  const damaged = await bench.takeOver(2, {}, { onSuspect() {} });
  const request = { offset: 2, maxBytes: 1000, minOneBatch: true, limit: "lastStableOffset" } as const;
  assert.equal((await damaged.read(request)).kind, "refused", "nothing is derived while the marker may come back");
  await damaged.heal(WITHOUT_BACKUP);
  await acceptLosses(bench.disk, bench.folder, await recordedLosses(bench.disk, bench.folder));
  await damaged.relinquish();
  const log = await bench.takeOver(3, {}, { healing: WITHOUT_BACKUP });
  assert.deepEqual(await abortedAt(log, 2), [[7, 2]]);
  await log.relinquish();
});

storageTest("A handover interrupts the rebuild of a transaction index", async (bench) => {
  const files = await write(bench, [0, 1, 2, 3, 4, 5].map((sequence) => [data(7, sequence), endMarker(7, "abort")]));
  const damaged = files(".txnindex")[4];
  Deno.writeFileSync(damaged, new Uint8Array(0));
  const log = await bench.takeOver(2, compacting);
  let leaving: Promise<unknown> | undefined;
  let reads = 0;
  bench.hooked.hook = (operation, path) => {
    if (path === damaged) leaving ??= log.relinquish();
    if (leaving && operation === "read" && path.endsWith(".log")) reads++;
  };
  assert.equal((await log.clean(options)).kind, "interrupted");
  await leaving;
  assert.equal(reads, 2, "the first segment is recognized, and scanned");
});

storageTest(
  "A segment with more aborted transactions than the limit of function arguments is compacted",
  async (bench) => {
    const log = await bench.takeOver(1, { ...compacting, segmentBytes: 1 << 30 });
    await produce(log, data(8, 0));
    await produce(log, endMarker(8, "commit"));
    await log.roll();
    for (let sequence = 0; sequence < 150_000; sequence++) {
      append(log, data(7, sequence));
      append(log, endMarker(7, "abort"));
    }
    await produce(log, data(8, 1));
    await clean(log);
    await log.relinquish();
  },
);

storageTest("When all transaction indexes are lost, one pass over the log rebuilds them", async (bench) => {
  const sequences = Array.from({ length: 40 }, (_, sequence) => sequence);
  const files = await write(bench, sequences.map((sequence) => [data(7, sequence), endMarker(7, "abort")]));
  for (const path of files(".txnindex")) Deno.removeSync(path);
  const log = await bench.takeOver(2);
  let reads = 0;
  bench.hooked.hook = (operation, path) => void (reads += Number(operation === "read" && path.endsWith(".log")));
  for (const sequence of sequences) assert.deepEqual(await abortedAt(log, 2 * sequence), [[7, 2 * sequence]]);
  assert.ok(reads <= 5 * sequences.length, `${reads} reads`);
  await log.relinquish();
});
