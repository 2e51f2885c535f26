import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { logFileName } from "../../../../lib/partition_state.ts";
import { batchOfBytes, failing, numbers, offsetsOf, produce, storageTest } from "../support.ts";

const config = { segmentBytes: 1_000 };

storageTest(
  "Deleting records raises the log start offset, frees whole segments and survives a restart",
  async (bench) => {
    const log = await bench.takeOver(1, config);
    for (let i = 0; i < 10; i++) await produce(log, batchOfBytes(400));
    assert.deepEqual(await log.deleteRecords(5), { errorCode: 0, lowWatermark: 5 });
    assert.deepEqual(log.segmentBaseOffsets(), [5, 6, 8]);
    assert.deepEqual(await offsetsOf(log), numbers(5, 5));
    await bench.kill(log);
    const again = await bench.takeOver(2, config);
    assert.equal(again.logStartOffset, 5);
    assert.deepEqual(await offsetsOf(again), numbers(5, 5));
    await again.relinquish();
  },
);

storageTest("DeleteRecords at or below the log start offset, or out of range, changes nothing", async (bench) => {
  const log = await bench.takeOver(1, config);
  for (let i = 0; i < 4; i++) await produce(log, batchOfBytes(400));
  await log.deleteRecords(2);
  const before = bench.names();
  for (const offset of [0, 1, 2]) assert.deepEqual(await log.deleteRecords(offset), { errorCode: 0, lowWatermark: 2 });
  for (const offset of [-2, 5, 1_000]) {
    assert.equal((await log.deleteRecords(offset)).errorCode, ErrorCode.OFFSET_OUT_OF_RANGE);
  }
  assert.deepEqual([log.logStartOffset, bench.names()], [2, before]);
  await log.relinquish();
});

storageTest("Deleting up to the high watermark frees the active segment too; offsets continue", async (bench) => {
  const log = await bench.takeOver(1);
  for (let i = 0; i < 3; i++) await produce(log, batchOfBytes(400));
  for (let i = 0; i < 3; i++) assert.deepEqual(await log.deleteRecords(-1), { errorCode: 0, lowWatermark: 3 });
  assert.equal(log.sizeBytes, 0);
  assert.deepEqual(bench.names().filter((name) => name.endsWith("log")), ["00000001-00000000000000000003.log"]);
  assert.equal((await produce(log, batchOfBytes(400))).baseOffset, 3);
  await bench.kill(log);
  const again = await bench.takeOver(2);
  assert.deepEqual([again.logStartOffset, await offsetsOf(again)], [3, [3]]);
  await again.relinquish();
});

storageTest("A log that was emptied is empty at the same offset after a restart", async (bench) => {
  const log = await bench.takeOver(1);
  for (let i = 0; i < 3; i++) await produce(log, batchOfBytes(400));
  await log.deleteRecords(3);
  await bench.kill(log);
  const again = await bench.takeOver(2);
  assert.deepEqual([again.logStartOffset, again.highWatermark], [3, 3]);
  await again.relinquish();
});

storageTest("The new log start offset is durable before any file is removed", async (bench) => {
  const log = await bench.takeOver(1, config);
  for (let i = 0; i < 10; i++) await produce(log, batchOfBytes(400));
  const before = bench.hooked.operations.length;
  await log.deleteRecords(6);
  const operations = bench.hooked.operations.slice(before);
  const renamed = operations.indexOf("rename manifest.json");
  assert.match(operations[renamed + 1], /^syncFolder/);
  assert.ok(operations.findIndex((operation) => operation.startsWith("remove")) > renamed + 1);
  await log.relinquish();
});

storageTest("Nothing is deleted if the new log start offset cannot be made durable", async (bench) => {
  const log = await bench.takeOver(1, config);
  for (let i = 0; i < 10; i++) await produce(log, batchOfBytes(400));
  bench.hooked.hook = failing("rename", /manifest/, "no-space");
  assert.equal((await log.deleteRecords(6)).errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
  assert.deepEqual(await offsetsOf(log), numbers(0, 10));
  bench.hooked.hook = () => {};
  assert.equal((await log.deleteRecords(6)).errorCode, 0);
  await log.relinquish();
});

storageTest("A takeover removes segments that a crash left below the log start offset", async (bench) => {
  const log = await bench.takeOver(1, config);
  for (let i = 0; i < 10; i++) await produce(log, batchOfBytes(400));
  bench.hooked.hook = failing("remove", /\.log$/);
  await log.deleteRecords(6);
  bench.hooked.hook = () => {};
  await bench.kill(log);
  const again = await bench.takeOver(2, config);
  await again.tidy();
  assert.deepEqual(bench.names().filter((name) => /0000[0-5]\.log/.test(name)), []);
  assert.deepEqual(await offsetsOf(again), numbers(6, 4));
  await again.relinquish();
});

storageTest("Producing continues while records are deleted", async (bench) => {
  const log = await bench.takeOver(1, config);
  for (let i = 0; i < 5; i++) await produce(log, batchOfBytes(400));
  const deleted = log.deleteRecords(-1);
  const produced = [1, 2, 3].map(() => produce(log, batchOfBytes(400)));
  assert.equal((await deleted).lowWatermark, 5);
  assert.deepEqual((await Promise.all(produced)).map((outcome) => outcome.baseOffset), [5, 6, 7]);
  assert.deepEqual(await offsetsOf(log), [5, 6, 7]);
  await log.relinquish();
});

storageTest("Segments are kept until a producer snapshot covers their records", async (bench) => {
  const log = await bench.takeOver(1, config);
  const batch = (baseSequence: number) => batchOfBytes(400, { producerId: 7, producerEpoch: 0, baseSequence });
  bench.hooked.hook = failing("rename", /producer-state/);
  for (let i = 0; i < 6; i++) await produce(log, batch(i));
  const logs = () => bench.names().filter((name) => name.endsWith(".log")).length;
  assert.deepEqual(await log.deleteRecords(4), { errorCode: 0, lowWatermark: 4 });
  assert.equal(logs(), 3);
  bench.hooked.hook = () => {};
  assert.deepEqual(await log.deleteRecords(5), { errorCode: 0, lowWatermark: 5 });
  assert.equal(logs(), 1);
  await bench.kill(log);
  const again = await bench.takeOver(2, config);
  assert.deepEqual(
    [1, 2, 3, 4, 5].map((sequence) => again.append(batch(sequence), 5_000).kind),
    new Array(5).fill("duplicate"),
  );
  await again.relinquish();
});

storageTest(
  "The last stable offset rises to the log start offset when DeleteRecords cuts an open transaction",
  async (bench) => {
    const log = await bench.takeOver(1);
    await produce(log, batchOfBytes(10, { producerId: 7, producerEpoch: 0, baseSequence: 0, isTransactional: true }));
    await produce(log, batchOfBytes(10));
    await log.deleteRecords(-1);
    await produce(log, batchOfBytes(10));
    assert.deepEqual([log.logStartOffset, log.lastStableOffset, log.highWatermark], [2, 2, 3]);
    await log.relinquish();
  },
);

storageTest("DeleteRecords on a deposed leader fails and changes nothing", async (bench) => {
  const log = await bench.takeOver(1);
  await produce(log, batchOfBytes(10));
  const successor = await bench.takeOver(2);
  assert.equal((await log.deleteRecords(1)).errorCode, ErrorCode.NOT_LEADER_OR_FOLLOWER);
  assert.equal(log.stalled?.kind, "superseded");
  assert.deepEqual(bench.json("manifest.json"), {
    epoch: 2,
    fingerprintEpoch: 2,
    highWatermark: 1,
    logStartOffset: 0,
    segments: [logFileName(1, 0), logFileName(2, 1)],
  });
  await log.relinquish();
  await successor.relinquish();
});

storageTest("A queued deletion keeps the records that are produced meanwhile", async (bench) => {
  const log = await bench.takeOver(1, config);
  for (let i = 0; i < 4; i++) await produce(log, batchOfBytes(400));
  const removal = Promise.withResolvers<void>();
  bench.hooked.hook = (operation, path) =>
    operation === "remove" && path.endsWith(".log") ? removal.promise : undefined;
  const deletions = [2, -1, 6].map((offset) => log.deleteRecords(offset));
  for (let i = 0; i < 3; i++) await produce(log, batchOfBytes(10));
  removal.resolve();
  assert.deepEqual((await Promise.all(deletions)).map(({ lowWatermark }) => lowWatermark), [2, 4, -1]);
  assert.deepEqual(await offsetsOf(log), [4, 5, 6]);
  await log.relinquish();
});
