/**
 * What a repair, or a file that is put back, must not make worse. `tests/slow/storage/simulation/repair/` searches for
 * more.
 */

import assert from "node:assert/strict";
import { appendFileSync, existsSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import type { OffsetRange } from "../../../../lib/base/offset_range.ts";
import { unreadableFiles } from "../../../../lib/broker/partitions/lost_records.ts";
import { logFileName, segmentStem } from "../../../../lib/partition_state.ts";
import { nextOffset } from "../../../../lib/protocol/records/batch.ts";
import { inlineCleaner } from "../../../../lib/storage/compaction/cleaning_task.ts";
import { linkingFrom, writeLog } from "../../../../lib/storage/image/log_image.ts";
import type { PartitionLog } from "../../../../lib/storage/partition_log.ts";
import { AbortedTransactions } from "../../../../lib/storage/segment/aborted_transactions.ts";
import { temporaryFolder } from "../../../support/volumes/temporary_folder.ts";
import {
  batchOf,
  Bench,
  damage,
  endMarker,
  failing,
  numbers,
  offsetsOf,
  produce,
  read,
  storageTest,
} from "../support.ts";

const healing = { onSuspect() {} };
const range = (firstOffset: number, endOffset: number) => ({ firstOffset, endOffset });
const transactional = (count: number) =>
  batchOf(count, { producerId: 7, producerEpoch: 0, baseSequence: 0, isTransactional: true });

/** Writes a segment for each list of batches. */
async function write(log: PartitionLog, ...segments: Uint8Array[][]): Promise<PartitionLog> {
  for (const [at, batches] of segments.entries()) {
    if (at > 0) await log.roll();
    for (const batch of batches) await produce(log, batch);
  }
  return log;
}

/** Removes a file, and returns its content. */
function remove(bench: Bench, name: string): Uint8Array {
  const bytes = readFileSync(bench.path(name));
  rmSync(bench.path(name));
  return bytes;
}

function heal(log: PartitionLog, givenUp: readonly OffsetRange[] = []): Promise<unknown> {
  log.suspect(0, log.logEndOffset);
  const storedExtent = () => Promise.resolve(undefined);
  return log.heal({ givenUp, backups: () => [], storedExtent, hasFreeSpace: () => Promise.resolve(true) });
}

async function errorAt(log: PartitionLog, offset: number): Promise<ErrorCode> {
  const outcome = await log.read({ offset, maxBytes: 1000, minOneBatch: true, limit: "lastStableOffset" });
  return outcome.kind === "refused" ? outcome.errorCode : ErrorCode.NONE;
}

function compact(log: PartitionLog): Promise<unknown> {
  const executor = inlineCleaner({ moved() {}, isDue: () => false, pause: () => Promise.resolve() });
  return log.clean({ dedupeBytes: 1 << 16, loadFactor: 0.9, ioBufferBytes: 4096, executor, mayChange: () => true });
}

const keyed = (key: string) => batchOf(0, { records: [{ key, value: key }] });

storageTest("Giving up a missing segment spares its neighbor, which cannot be read meanwhile", async (bench) => {
  await (await write(await bench.takeOver(1), [batchOf(5)], [batchOf(5)], [batchOf(5)])).relinquish();
  remove(bench, logFileName(1, 5));
  const log = await bench.takeOver(2, {}, healing);
  bench.hooked.hook = failing("read", /-0+\.log$/);
  await heal(log, [range(5, 10)]);
  bench.hooked.hook = () => {};
  await log.abandon();
  const next = await bench.takeOver(3);
  assert.deepEqual([await offsetsOf(next), next.lostOffsets], [[...numbers(0, 5), ...numbers(10, 5)], []]);
  await next.relinquish();
});

storageTest("A segment is rewritten only if all that it lacks is given up, and its file is kept", async (bench) => {
  await (await write(await bench.takeOver(1), [batchOf(1), batchOf(1), batchOf(1)], [batchOf(1)])).relinquish();
  const path = bench.path(logFileName(1, 0));
  for (const offset of [0, 2]) damage(path, (offset + 1) * batchOf(1).length - 1);
  const damaged = readFileSync(path);
  const log = await bench.takeOver(2, {}, healing);
  await heal(log, [range(0, 1)]);
  assert.deepEqual([readFileSync(path), log.lostOffsets], [damaged, [range(0, 1), range(2, 3)]]);
  await heal(log, log.lostOffsets);
  await log.abandon();
  const next = await bench.takeOver(3);
  assert.deepEqual([await offsetsOf(next), readFileSync(`${path}.cut-2`)], [[1, 3], damaged]);
  await next.relinquish();
});

storageTest(
  "An unreadable file is set aside only by a takeover that fails, after a person has agreed",
  async (bench) => {
    await (await write(await bench.takeOver(1), [batchOf(2)], [batchOf(2)])).relinquish();
    const giveUp = async () => {
      bench.hooked.hook = failing("read", /2\.log$/);
      assert.deepEqual(await unreadableFiles(bench.disk, bench.folder), []);
      await assert.rejects(bench.takeOver(3), /io/);
      for (const file of await unreadableFiles(bench.disk, bench.folder)) await file.giveUp();
    };
    await giveUp();
    bench.hooked.hook = () => {};
    const spared = await bench.takeOver(3);
    assert.deepEqual(await offsetsOf(spared), numbers(0, 4));
    await spared.relinquish();

    await giveUp();
    await assert.rejects(bench.takeOver(4), /io/);
    const log = await bench.takeOver(4);
    assert.deepEqual(log.lostOffsets, [range(2, 4)]);
    assert.ok(bench.names().includes(`${logFileName(1, 2)}.cut-4`));
    await log.relinquish();
  },
);

storageTest("A crashed leader's last segment that is put back with a flaw loses only that batch", async (bench) => {
  await (await write(await bench.takeOver(1), [batchOf(5)])).relinquish();
  await (await write(await bench.takeOver(2), numbers(5, 10).map(() => batchOf(1)))).abandon();
  const bytes = remove(bench, logFileName(2, 5));
  await (await bench.takeOver(3)).relinquish();
  writeFileSync(bench.path(logFileName(2, 5)), bytes);
  damage(bench.path(logFileName(2, 5)), 3 * batchOf(1).length - 1);
  const log = await bench.takeOver(4);
  assert.deepEqual([log.lostOffsets, await offsetsOf(log, 8)], [[range(7, 8)], numbers(8, 7)]);
  await log.relinquish();
});

storageTest("A fuller copy of a crashed leader's last segment is not taken for committed records", async (bench) => {
  const first = batchOf(1, { producerId: 8, producerEpoch: 0, baseSequence: 0, isTransactional: true });
  await (await write(await bench.takeOver(1), [first, transactional(2)])).abandon();
  const bytes = remove(bench, logFileName(1, 0));
  await (await write(await bench.takeOver(2), [endMarker(7, "abort"), endMarker(8, "commit")])).relinquish();
  writeFileSync(bench.path(logFileName(1, 0)), bytes.subarray(0, first.length));
  await (await bench.takeOver(3)).relinquish();
  writeFileSync(bench.path(logFileName(1, 0)), bytes);
  const log = await bench.takeOver(4);
  assert.equal(await errorAt(log, 1), ErrorCode.CORRUPT_MESSAGE);
  await log.relinquish();
});

storageTest("Records that return during read errors are served only after a takeover has read them", async (bench) => {
  await (await write(await bench.takeOver(1), [transactional(3), endMarker(7, "abort")], [batchOf(1)])).relinquish();
  const bytes = remove(bench, logFileName(1, 0));
  await (await bench.takeOver(2)).relinquish();
  writeFileSync(bench.path(logFileName(1, 0)), bytes);
  bench.hooked.hook = failing("read", /-0+\.log$/);
  const log = await bench.takeOver(3, {}, healing);
  await assert.rejects(heal(log), /io/);
  bench.hooked.hook = () => {};
  assert.notEqual(await errorAt(log, 0), ErrorCode.NONE);
  await heal(log);
  assert.equal(log.stalled?.kind, "healed");
  await log.abandon();
  const next = await bench.takeOver(4);
  const { abortedTransactions } = await read(next, { limit: "lastStableOffset" });
  assert.deepEqual(abortedTransactions, [{ producerId: 7, firstOffset: 0 }]);
  await next.relinquish();
});

storageTest("A compacted log notices a missing segment, and does not guess what its markers were", async (bench) => {
  const config = { compacts: true, minCleanableDirtyRatio: 0 };
  const first = await write(await bench.takeOver(1, config), [keyed("a"), keyed("b")], [keyed("a")], []);
  await compact(first);
  await (await write(first, [transactional(3)], [endMarker(7, "abort")], [keyed("c")])).relinquish();
  for (const name of bench.names()) if (name.startsWith(segmentStem(1, 6))) remove(bench, name);
  const log = await bench.takeOver(2, config, healing);
  assert.deepEqual(log.lostOffsets, [range(6, 7)]);
  assert.notEqual(await errorAt(log, 3), ErrorCode.NONE);
  await heal(log, log.lostOffsets);
  await log.abandon();
  const next = await bench.takeOver(3, config);
  assert.deepEqual([next.undecidedOffsets, await errorAt(next, 3)], [[range(3, 7)], ErrorCode.CORRUPT_MESSAGE]);
  await next.relinquish();
});

storageTest("A takeover notices a missing segment that is older than 256 others", async (bench) => {
  await (await write(await bench.takeOver(1), ...numbers(0, 260).map(() => [batchOf(1)]))).relinquish();
  for (const name of bench.names()) if (name.startsWith(segmentStem(1, 1))) remove(bench, name);
  const log = await bench.takeOver(2);
  assert.deepEqual(log.lostOffsets, [range(1, 2)]);
  await log.relinquish();
});

for (const ending of ["relinquish", "abandon"] as const) {
  storageTest(`A deposed leader's late write does not replace a record that is lost after ${ending}`, async (bench) => {
    await (await write(await bench.takeOver(1), [batchOf(5)])).abandon();
    await (await write(await bench.takeOver(2), [batchOf(1)]))[ending]();
    appendFileSync(bench.path(logFileName(1, 0)), batchOf(1, { baseOffset: 5, leaderEpoch: 1 }));
    remove(bench, logFileName(2, 5));
    for (const epoch of [3, 4]) {
      const log = await bench.takeOver(epoch);
      assert.deepEqual([log.lostOffsets[0]?.firstOffset, await errorAt(log, 5)], [5, ErrorCode.CORRUPT_MESSAGE]);
      await log.relinquish();
    }
  });
}

storageTest("A .txnindex from an earlier time is rebuilt", async (bench) => {
  const log = await write(await bench.takeOver(1), [transactional(1), endMarker(7, "abort")]);
  await log.checkpoint();
  const path = bench.path(`${segmentStem(1, 0)}.txnindex`);
  const older = readFileSync(path);
  const second = batchOf(1, { producerId: 8, producerEpoch: 0, baseSequence: 0, isTransactional: true });
  await (await write(log, [second, endMarker(8, "abort")], [batchOf(1)])).relinquish();
  writeFileSync(path, older);
  const next = await bench.takeOver(2);
  assert.equal((await read(next, { limit: "lastStableOffset" })).abortedTransactions.length, 2);
  await next.relinquish();
});

storageTest("Records are not served as committed if the rebuild of their .txnindex cannot read them", async (bench) => {
  await (await write(await bench.takeOver(1), [transactional(1), batchOf(1)], [endMarker(7, "abort")], []))
    .relinquish();
  truncateSync(bench.path(logFileName(1, 0)), transactional(1).length);
  remove(bench, `${segmentStem(1, 2)}.txnindex`);
  const log = await bench.takeOver(2, {}, healing);
  assert.notEqual(await errorAt(log, 1), ErrorCode.NONE);
  const failingRead = failing("read", /-0+\.log$/);
  bench.hooked.hook = (_, path) => {
    if (path.endsWith(".txnindex")) bench.hooked.hook = failingRead;
  };
  assert.notEqual(await errorAt(log, 0), ErrorCode.NONE);
  bench.hooked.hook = () => {};
  await log.abandon();
});

Deno.test("Indexes of aborted transactions whose offsets have the same sum differ in their checksums", () => {
  const entry = (firstOffset: number, lastOffset: number) => ({
    producerId: 7,
    firstOffset,
    lastOffset,
    lastStableOffset: 0,
  });
  const whole = AbortedTransactions.of([entry(1, 9), entry(0, 13)]);
  assert.notEqual(whole.checksum(), AbortedTransactions.of([entry(10, 13)]).checksum());
});

storageTest("Compaction keeps the end of a segment after which offsets were skipped", async (bench) => {
  const config = { compacts: true, minCleanableDirtyRatio: 0 };
  await (await write(await bench.takeOver(1, config), [keyed("a"), keyed("a")])).abandon();
  const bytes = remove(bench, logFileName(1, 0));
  await (await bench.takeOver(2, config)).relinquish();
  writeFileSync(bench.path(logFileName(1, 0)), bytes);
  const log = await write(await bench.takeOver(3, config), [keyed("b")]);
  await compact(log);
  assert.deepEqual(await offsetsOf(log), [1, 2 ** 31]);
  await log.relinquish();
});

storageTest("The return of a segment leaves a transaction decided whose marker was given up", async (bench) => {
  const other = batchOf(1, { producerId: 8, producerEpoch: 0, baseSequence: 0, isTransactional: true });
  const segments = [[transactional(2)], [endMarker(7, "commit")], [other, endMarker(8, "commit")], [batchOf(1)]];
  await (await write(await bench.takeOver(1), ...segments)).relinquish();
  remove(bench, logFileName(1, 2));
  const damaged = await bench.takeOver(2, {}, healing);
  await heal(damaged, damaged.lostOffsets);
  await damaged.abandon();
  const bytes = remove(bench, logFileName(1, 3));
  await (await bench.takeOver(3)).relinquish();
  writeFileSync(bench.path(logFileName(1, 3)), bytes);
  const log = await bench.takeOver(4);
  assert.deepEqual([log.lostOffsets, log.undecidedOffsets, log.lastStableOffset], [[], [], 6]);
  await log.relinquish();
});

storageTest("A copy of a log lacks its missing segment too, and knows what was aborted there", async (bench) => {
  await (await write(await bench.takeOver(1), [transactional(5)])).abandon();
  await (await write(await bench.takeOver(2), [endMarker(7, "abort")], [batchOf(1)])).relinquish();
  appendFileSync(bench.path(logFileName(1, 0)), batchOf(1, { baseOffset: 5, leaderEpoch: 1 }));
  remove(bench, logFileName(2, 5));
  const log = await bench.takeOver(3);
  using folder = temporaryFolder();
  {
    using cut = log.cut();
    const image = await cut.image(() => Promise.resolve());
    await writeLog(bench.disk, folder.path, image, { place: linkingFrom(bench.disk, bench.path("")) });
  }
  await log.relinquish();
  const copy = await new Bench(folder.path).takeOver(9);
  const { abortedTransactions } = await read(copy, { limit: "lastStableOffset" });
  assert.deepEqual([copy.lostOffsets, abortedTransactions], [[range(5, 6)], [{ producerId: 7, firstOffset: 0 }]]);
  await copy.relinquish();
});

storageTest("Retention spares a damaged segment that has lost its youngest records too", async (bench) => {
  const young = () => batchOf(1, { timestamp: bench.clock.wallMs() });
  await (await write(await bench.takeOver(1), [batchOf(1), batchOf(1), young()], [young()])).relinquish();
  const path = bench.path(logFileName(1, 0));
  damage(path, batchOf(1).length - 1);
  rmSync(bench.path(`${segmentStem(1, 0)}.timeindex`), { force: true });
  const log = await bench.takeOver(2, { retentionMs: 1000 }, healing);
  await heal(log);
  truncateSync(path, 2 * batchOf(1).length);
  await log.enforceRetention();
  assert.deepEqual([log.logStartOffset, log.lostOffsets], [0, [range(0, 1), range(2, 3)]]);
  await log.relinquish();
});

storageTest("A file that is put back after compaction has merged its segment hides nothing", async (bench) => {
  const config = { compacts: true, minCleanableDirtyRatio: 0 };
  const first = await write(await bench.takeOver(1, config), [keyed("a")], [keyed("b")], [keyed("c")], []);
  const path = bench.path(logFileName(1, 1));
  const bytes = readFileSync(path);
  await compact(first);
  await first.relinquish();
  assert.ok(!existsSync(path));
  writeFileSync(path, bytes);
  const log = await bench.takeOver(2, config, healing);
  assert.deepEqual([await offsetsOf(log), log.lostOffsets], [[0, 1, 2], []]);
  await log.relinquish();
  assert.deepEqual(readFileSync(`${path}.cut-2`), bytes);
});

storageTest("A read_committed consumer passes compacted offsets up to an undecided transaction", async (bench) => {
  const config = { compacts: true, minCleanableDirtyRatio: 0 };
  const producer = { producerId: 7, producerEpoch: 0, isTransactional: true };
  const aborted = [0, 1].map((baseSequence) => batchOf(0, { ...producer, baseSequence, records: [{ key: "t" }] }));
  const segments = [[keyed("a"), ...aborted, keyed("b")], [endMarker(7, "abort")], [keyed("c")], []];
  await (await write(await bench.takeOver(1, config), ...segments)).relinquish();
  const compacted = await bench.takeOver(2, { ...config, segmentBytes: 1 });
  await compact(compacted);
  await compacted.relinquish();
  for (const name of bench.names()) if (name.startsWith(segmentStem(1, 4))) remove(bench, name);
  const log = await bench.takeOver(3, config, healing);
  await heal(log);
  const { bytes } = await read(log, { offset: 1, limit: "lastStableOffset" });
  assert.deepEqual([bytes.length > 0 && nextOffset(bytes), await errorAt(log, 2)], [2, ErrorCode.CORRUPT_MESSAGE]);
  await log.relinquish();
});
