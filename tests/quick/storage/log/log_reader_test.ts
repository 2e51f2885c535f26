import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { baseOffset, sizeInBytes } from "../../../../lib/protocol/records/batch.ts";
import { createResources } from "../../../../lib/storage/log/resources.ts";
import { drainEventLoop } from "../../../support/event_loop.ts";
import {
  append,
  batchOf,
  batchOfBytes,
  type Bench,
  damage,
  failing,
  numbers,
  offsetsOf,
  produce,
  rangesOf,
  read,
  storageTest,
} from "../support.ts";

/** Bytes that reads asked for since the last call. */
function readCounter(bench: Bench): () => number {
  let before = 0;
  return () => {
    const since = bench.hooked.bytesAsked - before;
    before = bench.hooked.bytesAsked;
    return since;
  };
}

for (const how of ["recent", "cold"] as const) {
  /** A log of 40 batches in several segments; cold: nothing of it counts as recent. */
  const filled = async (bench: Bench) => {
    const resources = createResources({ tailBytes: how === "cold" ? 0 : 1 << 30 });
    const log = await bench.takeOver(1, { segmentBytes: 8_000 }, { resources });
    for (let i = 0; i < 40; i++) await produce(log, batchOfBytes(700));
    return log;
  };

  storageTest(`A ${how} read is ${how === "recent" ? "synchronous" : "asynchronous"}`, async (bench) => {
    const log = await filled(bench);
    const outcome = log.read({ offset: 20, maxBytes: 5_000, minOneBatch: true, limit: "highWatermark" });
    assert.equal(outcome instanceof Promise, how === "cold");
    const settled = await outcome;
    assert.ok(settled.kind === "batches" && baseOffset(settled.bytes) === 20);
    await log.relinquish();
  });

  storageTest(`A ${how} read of any offset begins with its batch, in order, without a gap`, async (bench) => {
    const log = await filled(bench);
    for (let offset = 0; offset < 40; offset++) {
      const { bytes, release } = await read(log, { offset, maxBytes: 2_000 });
      assert.equal(baseOffset(bytes), offset);
      release();
    }
    assert.deepEqual(await offsetsOf(log), numbers(0, 40));
    await log.relinquish();
  });

  storageTest(`A ${how} read exceeds its size limit only for the first batch`, async (bench) => {
    const log = await filled(bench);
    const size = sizeInBytes((await read(log)).bytes);
    const lengthOf = async (maxBytes: number, minOneBatch: boolean) => {
      return (await read(log, { offset: 1, maxBytes, minOneBatch })).bytes.byteLength;
    };
    assert.equal(await lengthOf(3 * size, true), 3 * size);
    assert.equal(await lengthOf(3 * size - 1, true), 2 * size);
    assert.equal(await lengthOf(1, true), size);
    assert.equal(await lengthOf(0, true), size);
    assert.equal(await lengthOf(size - 1, false), 0);
    assert.equal(await lengthOf(size, false), size);
    await log.relinquish();
  });

  storageTest(`A ${how} first batch is returned whole, even far above the size limit`, async (bench) => {
    const resources = createResources({ tailBytes: how === "cold" ? 0 : 1 << 30 });
    const log = await bench.takeOver(1, {}, { resources });
    await produce(log, batchOf(1));
    await produce(log, batchOfBytes(900_000));
    await produce(log, batchOf(1));
    const { bytes } = await read(log, { offset: 1, maxBytes: 10 });
    assert.deepEqual(rangesOf(bytes), [[1, 1]]);
    assert.ok(bytes.byteLength > 900_000);
    await log.relinquish();
  });
}

storageTest("A read at an offset inside a batch returns that batch", async (bench) => {
  const log = await bench.takeOver(1);
  await produce(log, batchOf(10));
  await produce(log, batchOf(10));
  assert.deepEqual(rangesOf((await read(log, { offset: 17 })).bytes), [[10, 19]]);
  await log.relinquish();
});

storageTest("A read outside the log is rejected, and a read at its end is empty", async (bench) => {
  const log = await bench.takeOver(1);
  await produce(log, batchOf(5));
  await log.deleteRecords(2);
  for (const offset of [-1, 0, 1, 6, Number.MAX_SAFE_INTEGER, NaN]) {
    const outcome = await log.read({ offset, maxBytes: 100, minOneBatch: true, limit: "highWatermark" });
    assert.equal(outcome.kind === "refused" && outcome.errorCode, ErrorCode.OFFSET_OUT_OF_RANGE, `${offset}`);
  }
  assert.equal((await read(log, { offset: 5 })).bytes.byteLength, 0);
  assert.ok((await read(log, { offset: 2 })).bytes.byteLength > 0);
  await log.relinquish();
});

storageTest("A read returns only durable records", async (bench) => {
  const log = await bench.takeOver(1);
  await produce(log, batchOf(2));
  append(log, batchOf(3));
  assert.deepEqual(rangesOf((await read(log)).bytes), [[0, 1]]);
  await log.flush();
  assert.deepEqual(rangesOf((await read(log)).bytes), [[0, 1], [2, 4]]);
  await log.relinquish();
});

storageTest("A read scans at most one index interval more than it returns", async (bench) => {
  const log = await bench.takeOver(1);
  for (let i = 0; i < 2_000; i++) append(log, batchOfBytes(1_000));
  await log.flush();
  const taken = readCounter(bench);
  await log.relinquish();
  const again = await bench.takeOver(2);
  taken();
  const last = await read(again, { offset: 1_999, maxBytes: 1 });
  assert.deepEqual(rangesOf(last.bytes), [[1_999, 1_999]]);
  // The interval, the least that is read at a time, and the batch itself if it was cut.
  assert.ok(taken() <= 4_096 + 4_096 + 2_000);
  // The first read before the scanned end loads and checks the indexes.
  await read(again, { offset: 0, maxBytes: 1 });
  taken();
  const middle = await read(again, { offset: 777, maxBytes: 100_000 });
  assert.equal(baseOffset(middle.bytes), 777);
  assert.ok(taken() <= middle.bytes.byteLength + 4_096 + 2_000);
  await again.relinquish();
});

storageTest("A sequential read needs no index lookup", async (bench) => {
  const log = await bench.takeOver(1, { indexIntervalBytes: 1 << 30 });
  for (let i = 0; i < 500; i++) await produce(log, batchOf(1));
  const taken = readCounter(bench);
  await log.relinquish();
  const again = await bench.takeOver(2, { indexIntervalBytes: 1 << 30 });
  const first = await read(again, { offset: 400, maxBytes: 10 });
  taken();
  const next = await read(again, { offset: rangesOf(first.bytes)[0][1] + 1, maxBytes: 10 });
  assert.deepEqual(rangesOf(next.bytes), [[401, 401]]);
  assert.ok(taken() <= 4_096);
  await again.relinquish();
});

for (const harm of ["missing", "empty", "of another log", "full of junk", "cut"] as const) {
  storageTest(`An index that is ${harm} is rebuilt`, async (bench) => {
    const config = { segmentBytes: 60_000, indexIntervalBytes: 1_000 };
    const log = await bench.takeOver(1, config);
    for (let i = 0; i < 200; i++) append(log, batchOfBytes(400 + (i % 7) * 100, { timestamp: 1_000 + i }));
    await log.flush();
    await log.relinquish();
    for (const name of bench.names()) {
      if (!name.endsWith("index")) continue;
      const path = bench.path(name);
      const bytes = Deno.readFileSync(path);
      if (harm === "missing") Deno.removeSync(path);
      if (harm === "empty") Deno.truncateSync(path);
      if (harm === "cut") Deno.truncateSync(path, Math.floor(bytes.byteLength / 2) + 1);
      if (harm === "full of junk") Deno.writeFileSync(path, bytes.map((byte, i) => byte ^ (i * 37)));
      if (harm === "of another log" && name.endsWith(".index")) {
        const view = new DataView(bytes.buffer);
        for (let at = 4; at < bytes.byteLength; at += 8) view.setUint32(at, view.getUint32(at) - 13);
        Deno.writeFileSync(path, bytes);
      }
    }
    const again = await bench.takeOver(2, config);
    for (let offset = 199; offset >= 0; offset -= 3) {
      assert.equal(baseOffset((await read(again, { offset, maxBytes: 1_000 })).bytes), offset);
    }
    assert.deepEqual(await offsetsOf(again), numbers(0, 200));
    assert.deepEqual(await again.offsetForTimestamp(1_123), { offset: 123, timestamp: 1_123, leaderEpoch: 1 });
    await again.relinquish();
  });
}

storageTest("A disk read error fails only that read", async (bench) => {
  const log = await bench.takeOver(1, {}, { resources: createResources({ tailBytes: 0 }) });
  await produce(log, batchOf(3));
  bench.hooked.hook = failing("read", /\.log$/);
  const outcome = await log.read({ offset: 0, maxBytes: 100, minOneBatch: true, limit: "highWatermark" });
  assert.equal(outcome.kind === "refused" && outcome.errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
  assert.equal(log.stalled, null);
  bench.hooked.hook = () => {};
  assert.equal((await produce(log, batchOf(1))).baseOffset, 3);
  assert.equal((await offsetsOf(log)).length, 4);
  await log.relinquish();
});

storageTest("Read buffers are released and reused", async (bench) => {
  const resources = createResources({ readBufferBytes: 1 << 20 });
  const log = await bench.takeOver(1, {}, { resources });
  for (let i = 0; i < 30; i++) await produce(log, batchOfBytes(1_000));
  await offsetsOf(log);
  assert.equal(resources.buffers.lentBytes, 0);
  const kept = resources.buffers.freeBytes;
  await offsetsOf(log);
  assert.equal(resources.buffers.freeBytes, kept);
  for (const offset of [30, 31, -1]) {
    await log.read({ offset, maxBytes: 10, minOneBatch: true, limit: "highWatermark" });
  }
  assert.equal(resources.buffers.lentBytes, 0);
  await log.relinquish();
});

storageTest("Open handles are bounded across segments, and evicted segments stay readable", async (bench) => {
  const resources = createResources({ maxOpenHandles: 3, tailBytes: 0 });
  const log = await bench.takeOver(1, { segmentBytes: 1_000 }, { resources });
  for (let i = 0; i < 20; i++) await produce(log, batchOfBytes(700));
  for (let round = 0; round < 3; round++) {
    for (let offset = 0; offset < 20; offset += 2) {
      assert.equal(baseOffset((await read(log, { offset, maxBytes: 1 })).bytes), offset);
      assert.ok(resources.handles.open <= 3, `${resources.handles.open}`);
    }
  }
  await log.relinquish();
});

storageTest("Concurrent readers each get the requested records", async (bench) => {
  const log = await bench.takeOver(1, { segmentBytes: 5_000 }, { resources: createResources({ tailBytes: 0 }) });
  for (let i = 0; i < 30; i++) await produce(log, batchOfBytes(700));
  const firsts = await Promise.all(
    numbers(0, 30).map(async (offset) => {
      const { bytes } = await read(log, { offset, maxBytes: 3_000 });
      return baseOffset(bytes);
    }),
  );
  assert.deepEqual(firsts, numbers(0, 30));
  await log.relinquish();
});

storageTest("Reads during a segment removal finish or fail as out of range", async (bench) => {
  const log = await bench.takeOver(1, { segmentBytes: 1_000 }, { resources: createResources({ tailBytes: 0 }) });
  for (let i = 0; i < 30; i++) await produce(log, batchOfBytes(700));
  const reads = numbers(0, 30).map((offset) => {
    return log.read({ offset, maxBytes: 1_000, minOneBatch: true, limit: "highWatermark" });
  });
  const deleted = log.deleteRecords(25);
  for (const [offset, outcome] of (await Promise.all(reads)).entries()) {
    if (outcome.kind === "batches") assert.equal(baseOffset(outcome.bytes), offset);
    else assert.deepEqual([outcome.errorCode, offset < 25], [ErrorCode.OFFSET_OUT_OF_RANGE, true], `${offset}`);
  }
  assert.deepEqual(await deleted, { errorCode: 0, lowWatermark: 25 });
  assert.deepEqual(await offsetsOf(log), numbers(25, 5));
  await log.relinquish();
});

storageTest("A gap between segments is reported, and the records around it stay readable", async (bench) => {
  const log = await bench.takeOver(1, { segmentBytes: 1_000 });
  for (let i = 0; i < 6; i++) await produce(log, batchOfBytes(400));
  await log.relinquish();
  const [, second] = bench.names().filter((name) => name.endsWith(".log"));
  for (const suffix of ["log", "index", "timeindex"]) {
    Deno.removeSync(bench.path(second.replace(/log$/, suffix)));
  }
  const again = await bench.takeOver(2);
  assert.deepEqual(rangesOf((await read(again)).bytes), [[0, 0], [1, 1]]);
  for (const offset of [2, 3]) {
    const outcome = await again.read({ offset, maxBytes: 1, minOneBatch: true, limit: "highWatermark" });
    assert.deepEqual(outcome, { kind: "refused", errorCode: ErrorCode.CORRUPT_MESSAGE });
  }
  assert.match(bench.messages.at(-1)!, /^synced records are lost.*0002.log is missing/);
  assert.deepEqual(await offsetsOf(again, 4), [4, 5]);
  await again.relinquish();
});

/** A log of 12 large batches that are not in memory, and a function that consumes one of them. */
async function backlog(bench: Bench) {
  const resources = createResources({ tailBytes: 0, readBufferBytes: 512 * 1024 });
  const log = await bench.takeOver(1, {}, { resources });
  for (let i = 0; i < 12; i++) await produce(log, batchOfBytes(100_000));
  const consume = async (offset: number) => {
    const { bytes, release } = await read(log, { offset, maxBytes: 120_000 });
    assert.deepEqual([baseOffset(bytes), sizeInBytes(bytes)], [offset, bytes.length]);
    release();
    await drainEventLoop();
  };
  return { log, buffers: resources.buffers, consume };
}

storageTest("A sequential consumer is served by read-ahead", async (bench) => {
  const { log, buffers, consume } = await backlog(bench);
  await consume(0);
  assert.equal(buffers.lentBytes, 0, "a single read is no reason");
  await consume(1);
  bench.hooked.hook = failing("read", /\.log$/);
  await consume(2);
  // The read-ahead of offset 3 has failed.
  bench.hooked.hook = () => {};
  for (let offset = 3; offset < 12; offset++) await consume(offset);
  assert.equal(buffers.lentBytes, 0);
  await log.relinquish();
});

storageTest("Unused read-ahead is bounded and expires", async (bench) => {
  const { log, buffers, consume } = await backlog(bench);
  for (const offset of [0, 1, 3, 4, 6, 7, 8]) await consume(offset);
  assert.equal(buffers.lentBytes, 256 * 1024);
  bench.clock.advance(5000);
  await consume(9);
  assert.equal(buffers.lentBytes, 0);
  await log.relinquish();
});

storageTest("Releasing a read after its log was closed starts no read-ahead", async (bench) => {
  const { log, buffers, consume } = await backlog(bench);
  await consume(0);
  const { release } = await read(log, { offset: 1, maxBytes: 120_000 });
  await log.relinquish();
  release();
  assert.equal(buffers.lentBytes, 0);
});

storageTest(
  "A segment that rolls during a cold read is not removed or replaced before that read ends",
  async (bench) => {
    const log = await bench.takeOver(1, {}, { resources: createResources({ tailBytes: 0 }) });
    await produce(log, batchOf(2));
    const opening = Promise.withResolvers<void>();
    bench.hooked.hook = (operation) => operation === "open-read" ? opening.promise : undefined;
    const reading = log.read({ offset: 0, maxBytes: 5_000, minOneBatch: true, limit: "highWatermark" });
    const deleting = log.deleteRecords(-1);
    await bench.hooked.settled();
    await Promise.race([deleting, new Promise((resolve) => setTimeout(resolve, 200))]);
    assert.equal(bench.names().filter((name) => name.endsWith(".log")).length, 2);
    opening.resolve();
    await Promise.all([reading, deleting]);
    await log.relinquish();
  },
);

storageTest("A lookup by time during the roll of a reopened segment does not break later lookups", async (bench) => {
  const first = await bench.takeOver(1);
  await produce(first, batchOfBytes(100, { timestamp: 1_000 }));
  await first.relinquish();
  const log = await bench.takeOver(1, { segmentBytes: 1_000 });
  const writing = Promise.withResolvers<void>();
  bench.hooked.hook = (operation, path) => operation === "write" && path.endsWith(".log") ? writing.promise : undefined;
  const appended = [produce(log, batchOfBytes(100, { timestamp: 1_000 }))];
  await bench.hooked.settled();
  appended.push(produce(log, batchOfBytes(100, { timestamp: 3_000 })), produce(log, batchOfBytes(900)));
  const lookup = log.offsetForTimestamp(2_000);
  await bench.hooked.settled();
  writing.resolve();
  await Promise.all([lookup, ...appended]);
  assert.equal((await log.offsetForTimestamp(2_000))?.offset, 2);
  await log.relinquish();
});

storageTest("A read needs little memory however sparse the index is", async (bench) => {
  const config = { indexIntervalBytes: 2 ** 31 - 1 };
  let log = await bench.takeOver(1, config);
  for (let count = 0; count < 100; count++) await produce(log, batchOfBytes(100_000));
  await log.relinquish();
  log = await bench.takeOver(2, config);
  for (const offset of [0, 50, 98]) {
    const { bytes, release } = await read(log, { offset, maxBytes: 150_000, minOneBatch: false });
    assert.deepEqual(rangesOf(bytes), [[offset, offset]]);
    assert.ok(bytes.buffer.byteLength <= 2 ** 21, `${bytes.buffer.byteLength} bytes`);
    release();
  }
  await log.relinquish();
});

storageTest("A reopened active segment accepts appends after an index rebuild and a handle eviction", async (bench) => {
  const config = { indexIntervalBytes: 1 };
  let log = await bench.takeOver(1, config);
  for (let count = 0; count < 10; count++) await produce(log, batchOfBytes(8000));
  await log.relinquish();
  const path = bench.path(bench.names().find((name) => name.endsWith(".index"))!);
  const index = Deno.readFileSync(path);
  index[2 * 8 + 7] ^= 1;
  Deno.writeFileSync(path, index);
  const resources = createResources({});
  log = await bench.takeOver(1, config, { resources });
  for (const offset of numbers(0, 10).reverse()) assert.equal(baseOffset((await read(log, { offset })).bytes), offset);
  resources.handles.shrinkTo(0);
  assert.equal((await produce(log, batchOfBytes(400))).baseOffset, 10);
  await log.relinquish();
});

storageTest("Only a consumer's read of a sealed segment opens it with the isSealed cache hint", async (bench) => {
  const takeOver = (epoch: number) => bench.takeOver(epoch, {}, { resources: createResources({ tailBytes: 0 }) });
  const cached: boolean[] = [];
  const open = bench.hooked.open.bind(bench.hooked);
  bench.hooked.open = (path, mode, hints) => {
    if (mode === "read" && path.endsWith(".log")) cached.push(hints?.isSealed ?? false);
    return open(path, mode, hints);
  };
  const opensOf = async (work: () => Promise<unknown>) => {
    cached.length = 0;
    await work();
    return cached;
  };

  let log = await takeOver(1);
  await produce(log, batchOfBytes(700));
  assert.deepEqual(await opensOf(() => offsetsOf(log)), [false]);
  await log.relinquish();

  log = await takeOver(2);
  assert.deepEqual(await opensOf(() => offsetsOf(log)), [true]);
  await log.relinquish();

  log = await takeOver(3);
  assert.deepEqual(await opensOf(() => log.enforceRetention()), [false]);
  await log.relinquish();
});

storageTest("A consumer that reads on never gets a batch with a wrong CRC", async (bench) => {
  const log = await bench.takeOver(1, { segmentBytes: 50_000 });
  for (let i = 0; i < 10; i++) await produce(log, batchOfBytes(10_000));
  await log.relinquish();
  damage(bench.path(bench.names().find((name) => name.endsWith(".log"))), 25_000);
  const again = await bench.takeOver(2);
  for (const offset of [0, 1]) assert.equal(baseOffset((await read(again, { offset, maxBytes: 1 })).bytes), offset);
  const outcome = await again.read({ offset: 2, maxBytes: 1, minOneBatch: true, limit: "highWatermark" });
  assert.equal(outcome.kind, "refused");
  await again.relinquish();
});
