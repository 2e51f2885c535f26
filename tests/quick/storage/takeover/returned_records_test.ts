/** Segments that go missing, and are put back after other leaders have served the log without them. */

import assert from "node:assert/strict";
import { readFileSync, truncateSync, writeFileSync } from "node:fs";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { contains } from "../../../../lib/base/offset_range.ts";
import { logFileName } from "../../../../lib/partition_state.ts";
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
