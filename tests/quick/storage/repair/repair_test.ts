/**
 * What a repair, or a file that is put back, must not make worse. `tests/slow/storage/simulation/repair/` searches for
 * more.
 */

import assert from "node:assert/strict";
import { appendFileSync, existsSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { logFileName, segmentStem } from "../../../../lib/partition_state.ts";
import { nextOffset } from "../../../../lib/protocol/records/batch.ts";
import { inlineCleaner } from "../../../../lib/storage/compaction/cleaning_task.ts";
import { linkingFrom, writeLog } from "../../../../lib/storage/image/log_image.ts";
import type { PartitionLog } from "../../../../lib/storage/partition_log.ts";
import { acceptLosses, recordedLosses } from "../../../../lib/storage/repair/loss_report.ts";
import { WITHOUT_BACKUP } from "../../../../lib/storage/repair/repair.ts";
import { AbortedTransactions } from "../../../../lib/storage/segment/aborted_transactions.ts";
import { DiskError } from "../../../../lib/volume/disk/disk.ts";
import { temporaryFolder } from "../../../support/volumes/temporary_folder.ts";
import {
  acceptRecordedLosses,
  batchOf,
  Bench,
  damage,
  endMarker,
  errorAt,
  failing,
  healWithoutBackup,
  lossErrorOf,
  numbers,
  offlineFor,
  offsetRange,
  offsetsOf,
  produce,
  read,
  storageTest,
} from "../support.ts";

const CRC_POSITION = 17;
const healing = { onSuspect() {} };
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

/** Accepts the losses that an open log has recorded, and closes that log. */
async function giveUp(bench: Bench, log: PartitionLog): Promise<void> {
  await acceptRecordedLosses(bench.disk, bench.folder);
  await healWithoutBackup(log);
  assert.equal(log.stalled?.kind, "healed");
  await log.abandon();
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
  await giveUp(bench, log);
  bench.hooked.hook = () => {};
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
  await healWithoutBackup(log);
  const [loss] = await recordedLosses(bench.disk, bench.folder);
  await acceptLosses(bench.disk, bench.folder, [{ ...loss, offsets: [offsetRange(0, 1)] }]);
  await healWithoutBackup(log);
  assert.deepEqual([readFileSync(path), log.lostOffsets], [damaged, [offsetRange(0, 1), offsetRange(2, 3)]]);
  await giveUp(bench, log);
  const next = await bench.takeOver(3);
  assert.deepEqual([await offsetsOf(next), readFileSync(`${path}.cut-2`)], [[1, 3], damaged]);
  await next.relinquish();
});

storageTest("An unreadable file is given up only if a person has agreed, and its errors have stayed", async (bench) => {
  await (await write(await bench.takeOver(1), [batchOf(2)], [batchOf(2)])).relinquish();
  const path = bench.path(logFileName(1, 2));
  const bytes = readFileSync(path);
  const { ino } = statSync(path);
  const failToRead = async () => {
    // The file that a repair puts in its place can be read.
    bench.hooked.hook = (operation, at) => {
      if (operation === "read" && at === path && statSync(path).ino === ino) throw new DiskError("io", operation, at);
    };
    assert.deepEqual(await recordedLosses(bench.disk, bench.folder), []);
    const { mayPass, losses } = await lossErrorOf(bench.takeOver(1, {}, { healing: WITHOUT_BACKUP }));
    assert.deepEqual([mayPass, losses.map(({ problem }) => problem)], [true, [`${logFileName(1, 2)} cannot be read`]]);
  };
  await failToRead();
  bench.hooked.hook = () => {};
  const spared = await bench.takeOverAccepting(1);
  assert.deepEqual([await offsetsOf(spared), spared.logEndOffset], [numbers(0, 4), 4]);
  await spared.relinquish();

  rmSync(bench.path("producer-state.snapshot"));
  await failToRead();
  const log = await bench.takeOverAccepting(4);
  bench.hooked.hook = () => {};
  assert.deepEqual([await offsetsOf(log), log.logEndOffset, log.lostOffsets], [[0, 1], 4, []]);
  assert.deepEqual(readFileSync(`${path}.cut-4`), bytes);
  await log.relinquish();
});

storageTest("A crashed leader's last segment that is put back with a flaw loses only that batch", async (bench) => {
  await (await write(await bench.takeOver(1), [batchOf(5)])).relinquish();
  await (await write(await bench.takeOver(2), numbers(5, 10).map(() => batchOf(1)))).abandon();
  const bytes = remove(bench, logFileName(2, 5));
  assert.deepEqual(await offlineFor(bench.takeOver(3)), [offsetRange(5, Infinity)]);
  writeFileSync(bench.path(logFileName(2, 5)), bytes);
  damage(bench.path(logFileName(2, 5)), 3 * batchOf(1).length - 1);
  assert.deepEqual(await offlineFor(bench.takeOver(4)), [offsetRange(7, 8), offsetRange(15, Infinity)]);
  const log = await bench.takeOverAccepting(5);
  assert.deepEqual([log.lostOffsets, await offsetsOf(log)], [[], [...numbers(0, 7), ...numbers(8, 7)]]);
  await log.relinquish();
});

storageTest("A person confirms only the copy of a crashed leader's last segment that was shown", async (bench) => {
  await (await write(await bench.takeOver(1), [batchOf(1), batchOf(2)])).abandon();
  const path = bench.path(logFileName(1, 0));
  const bytes = remove(bench, logFileName(1, 0));
  await lossErrorOf(bench.takeOver(2));
  writeFileSync(path, bytes);
  assert.match((await lossErrorOf(bench.takeOver(2))).message, /has offsets 0 to 2, but nothing shows/);
  truncateSync(path, batchOf(1).length);
  assert.deepEqual(await offlineFor(bench.takeOverAccepting(2)), [offsetRange(1, Infinity)]);
});

storageTest("A fuller copy of a crashed leader's last segment is not taken for committed records", async (bench) => {
  const first = batchOf(1, { producerId: 8, producerEpoch: 0, baseSequence: 0, isTransactional: true });
  await (await write(await bench.takeOver(1), [first, transactional(2)])).abandon();
  const bytes = remove(bench, logFileName(1, 0));
  await lossErrorOf(bench.takeOver(2));
  writeFileSync(bench.path(logFileName(1, 0)), bytes.subarray(0, first.length));
  assert.deepEqual(await offlineFor(bench.takeOver(2)), [offsetRange(1, Infinity)]);
  const confirmed = await write(await bench.takeOverAccepting(3), [endMarker(7, "abort"), endMarker(8, "commit")]);
  const served = await offsetsOf(confirmed);
  assert.deepEqual(served, [0, 2 ** 31 + 1, 2 ** 31 + 2]);
  await confirmed.relinquish();
  writeFileSync(bench.path(logFileName(1, 0)), bytes);
  const log = await bench.takeOver(4, {}, healing);
  assert.notEqual(await errorAt(log, 1), ErrorCode.NONE);
  await healWithoutBackup(log);
  await log.abandon();
  const next = await bench.takeOver(5);
  assert.deepEqual([await offsetsOf(next), next.lostOffsets], [served, []]);
  await next.relinquish();
});

storageTest(
  "A segment that is put back during read errors is served once they end, with its aborted transactions",
  async (bench) => {
    await (await write(await bench.takeOver(1), [transactional(3), endMarker(7, "abort")], [batchOf(1)])).relinquish();
    const bytes = remove(bench, logFileName(1, 0));
    await (await bench.takeOver(2)).relinquish();
    writeFileSync(bench.path(logFileName(1, 0)), bytes);
    bench.hooked.hook = failing("read", /-0+\.log$/);
    const log = await bench.takeOver(3, {}, healing);
    await assert.rejects(healWithoutBackup(log), /io/);
    assert.notEqual(await errorAt(log, 0), ErrorCode.NONE);
    bench.hooked.hook = () => {};
    await healWithoutBackup(log);
    await log.abandon();
    const next = await bench.takeOver(4);
    const { abortedTransactions } = await read(next, { limit: "lastStableOffset" });
    assert.deepEqual(abortedTransactions, [{ producerId: 7, firstOffset: 0 }]);
    await next.relinquish();
  },
);

storageTest("A compacted log notices a missing segment, and does not guess what its markers were", async (bench) => {
  const config = { compacts: true, minCleanableDirtyRatio: 0 };
  const first = await write(await bench.takeOver(1, config), [keyed("a"), keyed("b")], [keyed("a")], []);
  await compact(first);
  await (await write(first, [transactional(3)], [endMarker(7, "abort")], [keyed("c")])).relinquish();
  for (const name of bench.names()) if (name.startsWith(segmentStem(1, 6))) remove(bench, name);
  const log = await bench.takeOver(2, config, healing);
  assert.deepEqual(log.lostOffsets, [offsetRange(6, 7)]);
  assert.notEqual(await errorAt(log, 3), ErrorCode.NONE);
  await giveUp(bench, log);
  const next = await bench.takeOver(3, config, healing);
  assert.notEqual(await errorAt(next, 3), ErrorCode.NONE);
  await next.heal(WITHOUT_BACKUP);
  assert.deepEqual([next.undecidedOffsets, await errorAt(next, 3)], [[offsetRange(3, 7)], ErrorCode.CORRUPT_MESSAGE]);
  await next.relinquish();
});

storageTest("A takeover notices a missing segment that is older than 256 others", async (bench) => {
  await (await write(await bench.takeOver(1), ...numbers(0, 260).map(() => [batchOf(1)]))).relinquish();
  for (const name of bench.names()) if (name.startsWith(segmentStem(1, 1))) remove(bench, name);
  const log = await bench.takeOver(2);
  assert.deepEqual(log.lostOffsets, [offsetRange(1, 2)]);
  await log.relinquish();
});

for (const ending of ["relinquish", "abandon"] as const) {
  storageTest(`A deposed leader's late write does not replace a record that is lost after ${ending}`, async (bench) => {
    await (await write(await bench.takeOver(1), [batchOf(5)])).abandon();
    await (await write(await bench.takeOver(2), [batchOf(1)]))[ending]();
    appendFileSync(bench.path(logFileName(1, 0)), batchOf(1, { baseOffset: 5, leaderEpoch: 1 }));
    remove(bench, logFileName(2, 5));
    const lost = offsetRange(5, ending === "relinquish" ? 6 : Infinity);
    for (const epoch of [3, 4]) assert.deepEqual(await offlineFor(bench.takeOver(epoch)), [lost]);
    const log = await bench.takeOverAccepting(5);
    assert.deepEqual([await offsetsOf(log), log.logEndOffset >= 6], [numbers(0, 5), true]);
    await log.relinquish();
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
  await lossErrorOf(bench.takeOver(2, config));
  writeFileSync(bench.path(logFileName(1, 0)), bytes);
  await lossErrorOf(bench.takeOver(2, config));
  const log = await write(await bench.takeOverAccepting(3, config), [keyed("b")]);
  await compact(log);
  assert.deepEqual(await offsetsOf(log), [1, 2 + 2 ** 31]);
  await log.relinquish();
});

storageTest("The return of a segment leaves a transaction decided whose marker was given up", async (bench) => {
  const other = batchOf(1, { producerId: 8, producerEpoch: 0, baseSequence: 0, isTransactional: true });
  const segments = [[transactional(2)], [endMarker(7, "commit")], [other, endMarker(8, "commit")], [batchOf(1)]];
  await (await write(await bench.takeOver(1), ...segments)).relinquish();
  remove(bench, logFileName(1, 2));
  await giveUp(bench, await bench.takeOver(2, {}, healing));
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
  assert.deepEqual([copy.lostOffsets, abortedTransactions], [[offsetRange(5, 6)], [{ producerId: 7, firstOffset: 0 }]]);
  await copy.relinquish();
});

storageTest(
  "The markers that end the transactions of a copy are on record before its first takeover",
  async (bench) => {
    const log = await write(await bench.takeOver(1), [transactional(5)]);
    using folder = temporaryFolder();
    {
      using cut = log.cut();
      await writeLog(bench.disk, folder.path, await cut.image(() => Promise.resolve()), {
        place: linkingFrom(bench.disk, bench.path("")),
        detachment: { committing: new Set(), epochAfter: () => 2, nowMs: 1 },
      });
    }
    await log.relinquish();
    const copy = new Bench(folder.path);
    const bytes = remove(copy, logFileName(2, 5));
    remove(copy, "manifest.json");
    assert.deepEqual(await offlineFor(copy.takeOver(3)), [offsetRange(5, 6)]);
    writeFileSync(copy.path(logFileName(2, 5)), bytes);
    const whole = await copy.takeOver(4);
    const { abortedTransactions } = await read(whole, { limit: "lastStableOffset" });
    assert.deepEqual([whole.lastStableOffset, abortedTransactions], [6, [{ producerId: 7, firstOffset: 0 }]]);
    await whole.relinquish();
  },
);

storageTest(
  "An unreadable last segment has an unknown end, if no side file of this program is there",
  async (bench) => {
    writeFileSync(bench.path(logFileName(1, 0)), batchOf(5, { leaderEpoch: 1 }));
    bench.hooked.hook = failing("read", /-0+\.log$/);
    assert.deepEqual(await offlineFor(bench.takeOver(2)), [offsetRange(0, Infinity)]);
    bench.hooked.hook = () => {};
    const log = await bench.takeOver(3);
    assert.deepEqual(await offsetsOf(log), numbers(0, 5));
    await log.relinquish();
  },
);

storageTest(
  "A segment with a damaged batch header is served once a person confirms it, although its ends are right",
  async (bench) => {
    await (await write(await bench.takeOver(1), ["a", "b", "c"].map(keyed), [batchOf(1)])).relinquish();
    damage(bench.path(logFileName(1, 0)), keyed("a").length + CRC_POSITION);
    const log = await bench.takeOver(2, {}, healing);
    assert.notEqual(await errorAt(log, 0), ErrorCode.NONE);
    await healWithoutBackup(log);
    const [{ offsets, isUnconfirmed }] = await recordedLosses(bench.disk, bench.folder);
    assert.deepEqual([offsets, isUnconfirmed], [[offsetRange(1, 2)], true]);
    assert.equal(await errorAt(log, 0), ErrorCode.CORRUPT_MESSAGE);
    await giveUp(bench, log);
    const next = await bench.takeOver(3);
    assert.deepEqual(await offsetsOf(next), [0, 2, 3]);
    await next.relinquish();
  },
);

storageTest(
  "The headers of a segment show whose file it is, however many of its records are damaged",
  async (bench) => {
    await (await write(await bench.takeOver(1), ["a", "b", "c"].map(keyed), [batchOf(1)])).relinquish();
    for (const batches of [1, 3]) damage(bench.path(logFileName(1, 0)), batches * keyed("a").length - 1);
    const log = await bench.takeOver(2, {}, healing);
    await healWithoutBackup(log);
    const [{ offsets, isUnconfirmed }] = await recordedLosses(bench.disk, bench.folder);
    assert.deepEqual([offsets, isUnconfirmed], [[offsetRange(0, 1), offsetRange(2, 3)], false]);
    assert.equal(await errorAt(log, 1), ErrorCode.NONE);
    await log.relinquish();
  },
);

storageTest("Retention spares a damaged segment that has lost its youngest records too", async (bench) => {
  const young = () => batchOf(1, { timestamp: bench.clock.wallMs() });
  await (await write(await bench.takeOver(1), [batchOf(1), batchOf(1), young()], [young()])).relinquish();
  const path = bench.path(logFileName(1, 0));
  damage(path, batchOf(1).length - 1);
  rmSync(bench.path(`${segmentStem(1, 0)}.timeindex`), { force: true });
  const log = await bench.takeOver(2, { retentionMs: 1000 }, healing);
  await healWithoutBackup(log);
  truncateSync(path, 2 * batchOf(1).length);
  await log.enforceRetention();
  await healWithoutBackup(log);
  assert.deepEqual([log.logStartOffset, log.lostOffsets], [0, [offsetRange(0, 3)]]);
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
  await healWithoutBackup(log);
  const { bytes } = await read(log, { offset: 1, limit: "lastStableOffset" });
  assert.deepEqual([bytes.length > 0 && nextOffset(bytes), await errorAt(log, 2)], [2, ErrorCode.CORRUPT_MESSAGE]);
  await log.relinquish();
});
