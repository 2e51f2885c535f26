/** Segments that go missing, and are put back after other leaders have served the log without them. */

import assert from "node:assert/strict";
import { readFileSync, truncateSync, writeFileSync } from "node:fs";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { contains } from "../../../../lib/base/offset_range.ts";
import { GIVEN_UP_NAME, logFileName, segmentStem } from "../../../../lib/partition_state.ts";
import type { PartitionLog } from "../../../../lib/storage/partition_log.ts";
import { batchOf, type Bench, endMarker, numbers, offsetsOf, produce, read, storageTest } from "../support.ts";

const BASE_OFFSETS = [0, 2, 4];
const endings = {
  "a clean stop": (log: PartitionLog) => log.relinquish(),
  "a crash": (log: PartitionLog) => log.abandon(),
};

/** Writes three segments with two records each. */
async function threeSegments(bench: Bench): Promise<PartitionLog> {
  const log = await bench.takeOver(1);
  for (const baseOffset of BASE_OFFSETS) {
    if (baseOffset > 0) await log.roll();
    for (const _ of numbers(0, 2)) await produce(log, batchOf(1));
  }
  return log;
}

/** Damages the .log files with these base offsets. Returns a function that puts them back. */
function lose(bench: Bench, baseOffsets: readonly number[], harm: (path: string) => void = Deno.removeSync) {
  const paths = baseOffsets.map((baseOffset) => bench.path(logFileName(1, baseOffset)));
  const copies = paths.map((path) => readFileSync(path));
  for (const path of paths) harm(path);
  return () => paths.forEach((path, at) => writeFileSync(path, copies[at]));
}

const subsets = numbers(1, 7).map((bits) => BASE_OFFSETS.filter((_, at) => bits & 1 << at));

for (const [ending, end] of Object.entries(endings)) {
  storageTest(`Any segments that are lost after ${ending} are reported, and are served if put back`, async (bench) => {
    for (const [subset, laterEnd] of subsets.flatMap((one) => Object.values(endings).map((to) => [one, to] as const))) {
      bench.clear();
      await end(await threeSegments(bench));
      const putBack = lose(bench, subset);
      const newer: number[] = [];
      for (const epoch of [2, 3]) {
        const log = await bench.takeOver(epoch);
        const isReported = (offset: number) => log.lostOffsets.some((range) => contains(range, offset));
        assert.deepEqual(numbers(0, 6).filter(isReported), subset.flatMap((offset) => numbers(offset, 2)));
        newer.push((await produce(log, batchOf(1))).baseOffset);
        await laterEnd(log);
      }
      putBack();
      for (const epoch of [4, 5]) {
        const log = await bench.takeOver(epoch);
        const found = [await offsetsOf(log), log.lostOffsets, log.undecidedOffsets];
        assert.deepEqual(found, [[...numbers(0, 6), ...newer], [], []], `segments ${subset}`);
        await laterEnd(log);
      }
    }
  });

  storageTest(`Segments that are put back one by one after ${ending} all return`, async (bench) => {
    for (const order of [[0, 2, 4], [0, 4, 2], [2, 0, 4], [2, 4, 0], [4, 0, 2], [4, 2, 0]]) {
      bench.clear();
      await end(await threeSegments(bench));
      let epoch = 2;
      for (const putBack of order.map((baseOffset) => lose(bench, [baseOffset]))) {
        const log = await bench.takeOver(epoch++);
        assert.notDeepEqual(log.lostOffsets, [], `order ${order}`);
        await log.relinquish();
        putBack();
      }
      const log = await bench.takeOver(epoch);
      assert.deepEqual([await offsetsOf(log), log.lostOffsets], [numbers(0, 6), []], `order ${order}`);
      await log.relinquish();
    }
  });
}

storageTest("A segment that was truncated is served again if it is overwritten with a good copy", async (bench) => {
  for (const baseOffset of BASE_OFFSETS) {
    bench.clear();
    await (await threeSegments(bench)).relinquish();
    const putBack = lose(bench, [baseOffset], (path) => truncateSync(path, 20));
    const damaged = await bench.takeOver(2);
    await produce(damaged, batchOf(1));
    await assert.rejects(offsetsOf(damaged));
    await damaged.relinquish();
    putBack();
    const log = await bench.takeOver(3);
    assert.deepEqual([await offsetsOf(log), log.lostOffsets], [numbers(0, 7), []], `segment ${baseOffset}`);
    await log.relinquish();
  }
});

for (const lost of [["manifest.json"], ["manifest.json", "recovery-checkpoint.json"]]) {
  storageTest(`The oldest segment returns although ${lost.join(" and ")} had no content meanwhile`, async (bench) => {
    await (await threeSegments(bench)).relinquish();
    const putBack = lose(bench, [0]);
    for (const name of lost) truncateSync(bench.path(name));
    const damaged = await bench.takeOver(2);
    assert.deepEqual(damaged.lostOffsets, [{ firstOffset: 0, endOffset: 2 }]);
    await damaged.relinquish();
    putBack();
    const log = await bench.takeOver(3);
    assert.deepEqual(await offsetsOf(log), numbers(0, 6));
    await log.relinquish();
  });
}

storageTest("Accepting the loss of the oldest segment keeps that segment if it has been put back", async (bench) => {
  await (await threeSegments(bench)).relinquish();
  const putBack = lose(bench, [0]);
  const log = await bench.takeOver(2, {}, { onSuspect() {} });
  putBack();
  log.suspect(0);
  const never = () => Promise.reject(new Error("there is no backup"));
  await log.heal({ givenUp: log.lostOffsets, backups: () => [], storedExtent: never, hasFreeSpace: never });
  await log.abandon();
  const next = await bench.takeOver(3);
  assert.deepEqual(await offsetsOf(next), numbers(0, 6));
  await next.relinquish();
});

storageTest("A request to give records up is dropped if they return first", async (bench) => {
  await (await threeSegments(bench)).relinquish();
  const putBack = lose(bench, [2]);
  await (await bench.takeOver(2)).relinquish();
  bench.writeJson(GIVEN_UP_NAME, { offsets: [{ firstOffset: 2, endOffset: 4 }] });
  putBack();
  const log = await bench.takeOver(3);
  await log.tidy();
  assert.equal(bench.names().includes(GIVEN_UP_NAME), false);
  await log.relinquish();
});

storageTest("A compacted log keeps its tombstones while its oldest segment is missing", async (bench) => {
  await (await threeSegments(bench)).relinquish();
  lose(bench, [0]);
  const log = await bench.takeOver(2, { compacts: true, minCleanableDirtyRatio: 0 });
  assert.equal((await log.cleanable()).isDue, false);
  await log.deleteRecords(2);
  assert.equal((await log.cleanable()).isDue, true);
  await log.relinquish();
});

storageTest(
  "Retention removes a loss at the end of an idle log, but not before the next segment is old",
  async (bench) => {
    await (await threeSegments(bench)).relinquish();
    lose(bench, [4]);
    const log = await bench.takeOver(2, { retentionMs: 3_600_000 });
    bench.clock.nowMs = Date.now();
    assert.equal((await log.enforceRetention()).logStartOffset, 4);
    bench.clock.nowMs += 7_200_000;
    assert.deepEqual([(await log.enforceRetention()).logStartOffset, log.lostOffsets], [6, []]);
    await log.relinquish();
  },
);

storageTest("Retention reports a segment that was removed from an open log", async (bench) => {
  await (await threeSegments(bench)).relinquish();
  let isSuspect = false;
  const log = await bench.takeOver(2, { retentionMs: 1 }, { onSuspect: () => isSuspect = true });
  await log.loadSegments();
  lose(bench, [0]);
  await log.enforceRetention();
  assert.ok(isSuspect);
  await log.relinquish();
});

storageTest("Aborted records are not served as committed if their marker is lost with its .txnindex", async (bench) => {
  const log = await bench.takeOver(1);
  const aborted = batchOf(2, { producerId: 7, producerEpoch: 0, baseSequence: 0, isTransactional: true });
  for (const batch of [aborted, endMarker(7, "abort"), batchOf(1)]) await produce(log, batch).then(() => log.roll());
  await log.relinquish();
  for (const name of bench.names()) if (name.startsWith(segmentStem(1, 2))) Deno.removeSync(bench.path(name));
  for (const epoch of [2, 3]) {
    const next = await bench.takeOver(epoch);
    await assert.rejects(read(next, { limit: "lastStableOffset" }));
    assert.deepEqual(next.undecidedOffsets, [{ firstOffset: 0, endOffset: 3 }]);
    await next.relinquish();
  }
});

storageTest("Consumers go on after the oldest segments were removed by hand", async (bench) => {
  await (await threeSegments(bench)).relinquish();
  lose(bench, [0, 2]);
  const log = await bench.takeOver(2);
  const request = { offset: 0, maxBytes: 1000, minOneBatch: true, limit: "highWatermark" } as const;
  assert.deepEqual(await log.read(request), { kind: "refused", errorCode: ErrorCode.OFFSET_OUT_OF_RANGE });
  assert.deepEqual([log.logStartOffset, await offsetsOf(log)], [4, [4, 5]]);
  await log.relinquish();
});

storageTest("Records that DeleteRecords has deleted stay deleted if their segment is put back", async (bench) => {
  await (await threeSegments(bench)).relinquish();
  const putBack = lose(bench, [0, 2]);
  const log = await bench.takeOver(2);
  await log.deleteRecords(3);
  assert.deepEqual(log.lostOffsets, [{ firstOffset: 3, endOffset: 4 }]);
  await log.relinquish();
  putBack();
  const next = await bench.takeOver(3);
  assert.deepEqual([await offsetsOf(next), next.lostOffsets], [[3, 4, 5], []]);
  await next.relinquish();
});

for (const [ending, end] of Object.entries(endings)) {
  storageTest(`A transaction stays aborted if its segments are lost after ${ending}, and put back`, async (bench) => {
    for (const subset of subsets) {
      bench.clear();
      const log = await bench.takeOver(1);
      await produce(log, batchOf(2, { producerId: 7, producerEpoch: 0, baseSequence: 0, isTransactional: true }));
      await log.roll();
      await produce(log, batchOf(2));
      await log.roll();
      await produce(log, endMarker(7, "abort"));
      await end(log);
      const putBack = lose(bench, subset);
      await (await bench.takeOver(2)).relinquish();
      putBack();
      const next = await bench.takeOver(3);
      const { abortedTransactions, release } = await read(next, { limit: "lastStableOffset" });
      release();
      assert.deepEqual(abortedTransactions?.map(({ producerId }) => producerId), [7], `segments ${subset}`);
      assert.deepEqual([next.lastStableOffset, next.undecidedOffsets], [next.logEndOffset, []], `segments ${subset}`);
      await next.relinquish();
    }
  });
}

storageTest("Aborted records that were given up stay aborted if they are put back into an open log", async (bench) => {
  const first = await bench.takeOver(1);
  await produce(first, batchOf(1, { producerId: 7, producerEpoch: 0, baseSequence: 0, isTransactional: true }));
  await produce(first, endMarker(7, "abort"));
  await produce(first, batchOf(20));
  await first.roll();
  await first.relinquish();
  const putBack = lose(bench, [0], (path) => writeFileSync(path, readFileSync(path).fill(0, 0, 130)));
  Deno.removeSync(bench.path(`${segmentStem(1, 0)}.txnindex`));
  const healing = { backups: () => [], storedExtent: () => assert.fail(), hasFreeSpace: () => Promise.resolve(true) };
  const damaged = await bench.takeOver(2, {}, { onSuspect() {} });
  damaged.suspect(0);
  await damaged.heal({ ...healing, givenUp: [{ firstOffset: 0, endOffset: 2 }] });
  await damaged.abandon();

  const log = await bench.takeOver(3, {}, { onSuspect() {} });
  (await read(log, { limit: "lastStableOffset" })).release();
  putBack();
  const outcome = await log.read({ offset: 0, maxBytes: 1000, minOneBatch: true, limit: "lastStableOffset" });
  assert.deepEqual(outcome, { kind: "refused", errorCode: ErrorCode.KAFKA_STORAGE_ERROR });
  await log.heal(healing);
  await log.abandon();

  const next = await bench.takeOver(4);
  const { abortedTransactions, release } = await read(next, { limit: "lastStableOffset" });
  release();
  assert.deepEqual(abortedTransactions?.map(({ producerId }) => producerId), [7]);
  assert.deepEqual([await offsetsOf(next), next.lostOffsets], [numbers(0, 22), []]);
  await next.relinquish();
});
