import assert from "node:assert/strict";
import { Compression } from "../../../../lib/protocol/records/batch.ts";
import { buildBatch } from "../../../../lib/protocol/records/record.ts";
import { createResources } from "../../../../lib/storage/log/resources.ts";
import { TimeIndex } from "../../../../lib/storage/segment/time_index.ts";
import { append, batchOf, batchOfBytes, produce, storageTest } from "../support.ts";

function timed(timestamps: number[], compression: Compression = Compression.none): Uint8Array {
  return buildBatch({ compression, records: timestamps.map((timestamp) => ({ timestamp, value: "value" })) });
}

for (const [name, codec] of Object.entries(Compression)) {
  storageTest(`A lookup by time searches inside a ${name} batch`, async (bench) => {
    const log = await bench.takeOver(1);
    await produce(log, timed([100, 200, 300, 400], codec));
    assert.deepEqual(await log.offsetForTimestamp(250), { offset: 2, timestamp: 300, leaderEpoch: 1 });
    assert.deepEqual(await log.offsetForTimestamp(400), { offset: 3, timestamp: 400, leaderEpoch: 1 });
    assert.equal(await log.offsetForTimestamp(401), null);
    await log.relinquish();
  });
}

storageTest("A lookup finds the first record in offset order at or after the time", async (bench) => {
  const log = await bench.takeOver(1);
  await produce(log, timed([1000]));
  await produce(log, timed([2000]));
  assert.deepEqual(await log.offsetForTimestamp(1500), { offset: 1, timestamp: 2000, leaderEpoch: 1 });
  assert.deepEqual(await log.offsetForTimestamp(0), { offset: 0, timestamp: 1000, leaderEpoch: 1 });
  assert.equal(await log.offsetForTimestamp(2001), null);
  await log.relinquish();
});

storageTest("A lookup by time finds the first match among unordered timestamps", async (bench) => {
  const config = { segmentBytes: 3_000, indexIntervalBytes: 500 };
  const timestamps = Array.from({ length: 100 }, (_, i) => 10_000 + ((i * 37) % 50) * 100 + i * 20);
  const expected = (from: number) => {
    const offset = timestamps.findIndex((timestamp) => timestamp >= from);
    return offset < 0 ? null : { offset, timestamp: timestamps[offset], leaderEpoch: 1 };
  };
  let log = await bench.takeOver(1, config);
  for (const timestamp of timestamps) append(log, batchOfBytes(200, { timestamp }));
  await log.flush();
  for (let round = 0; round < 2; round++) {
    for (let from = 9_900; from < 18_000; from += 130) {
      assert.deepEqual(await log.offsetForTimestamp(from), expected(from));
    }
    const newest = Math.max(...timestamps);
    const offset = timestamps.indexOf(newest);
    assert.deepEqual(await log.maxTimestamp(), { offset, timestamp: newest, leaderEpoch: 1 });
    await log.relinquish();
    log = await bench.takeOver(2, config);
  }
  await log.relinquish();
});

storageTest("Lookups ignore records that are not durable or are below the log start offset", async (bench) => {
  const log = await bench.takeOver(1);
  await produce(log, timed([100, 200, 300]));
  append(log, timed([900]));
  assert.equal(await log.offsetForTimestamp(500), null);
  await log.flush();
  assert.equal((await log.offsetForTimestamp(500))?.offset, 3);
  await log.deleteRecords(2);
  assert.equal((await log.offsetForTimestamp(0))?.offset, 2);
  await log.relinquish();
});

storageTest("A max-timestamp lookup finds nothing in a log without records or timestamps", async (bench) => {
  const log = await bench.takeOver(1);
  assert.equal(await log.maxTimestamp(), null);
  await produce(log, batchOf(2, { timestamp: -1 }));
  assert.equal(await log.maxTimestamp(), null);
  assert.equal(await log.offsetForTimestamp(0), null);
  await log.relinquish();
});

storageTest("With LogAppendTime, lookups use the append time", async (bench) => {
  const log = await bench.takeOver(1, { messageTimestampType: "LogAppendTime" });
  await produce(log, timed([1, 2]), 5_000);
  await produce(log, timed([1, 2]), 6_000);
  assert.deepEqual(await log.offsetForTimestamp(5_500), { offset: 2, timestamp: 6_000, leaderEpoch: 1 });
  await log.relinquish();
});

storageTest("A lookup by time ignores a small segment's wrong time index, also after eviction", async (bench) => {
  const config = { indexIntervalBytes: 1 };
  const former = await bench.takeOver(1, config);
  for (let second = 0; second < 10; second++) await produce(former, timed([second * 1000]));
  await former.roll();
  await former.relinquish();
  const wrong = new TimeIndex();
  wrong.add(1, 8);
  wrong.add(99_000, 9);
  Deno.writeFileSync(bench.path(bench.names().find((name) => name.endsWith(".timeindex"))!), wrong.encode(0));

  const resources = createResources();
  const log = await bench.takeOver(2, config, { resources });
  assert.equal((await log.offsetForTimestamp(3000))?.offset, 3);
  resources.handles.shrinkTo(0);
  assert.equal((await log.offsetForTimestamp(3000))?.offset, 3);
  await log.relinquish();
});
