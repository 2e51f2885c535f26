/** Segments that go missing, and are put back before or after a person has accepted their loss. */

import assert from "node:assert/strict";
import { readFileSync, truncateSync, writeFileSync } from "node:fs";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { contains, type OffsetRange } from "../../../../lib/base/offset_range.ts";
import { ACCEPTED_LOSS_NAME, logFileName, LOSS_NAME, segmentStem } from "../../../../lib/partition_state.ts";
import type { PartitionLog } from "../../../../lib/storage/partition_log.ts";
import { LossError, recordedLosses } from "../../../../lib/storage/repair/loss_report.ts";
import { WITHOUT_BACKUP } from "../../../../lib/storage/repair/repair.ts";
import { fetchedRecords } from "../../../support/brokers/wire_broker.ts";
import {
  acceptRecordedLosses,
  batchOf,
  type Bench,
  endMarker,
  errorAt,
  healWithoutBackup,
  lossErrorOf,
  numbers,
  offlineFor,
  offsetRange,
  offsetsOf,
  produce,
  rangesOf,
  read,
  storageTest,
} from "../support.ts";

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

const offsetsIn = (ranges: readonly OffsetRange[]) =>
  numbers(0, 6).filter((offset) => ranges.some((range) => contains(range, offset)));

/** Resolves to the recorded offsets of the three segments that are lost, whether the partition is offline or not. */
async function reportedBy(bench: Bench, leaderEpoch: number): Promise<number[]> {
  await bench.takeOver(leaderEpoch).then(
    (log) => log.relinquish(),
    (error) => assert.ok(error instanceof LossError, error),
  );
  return offsetsIn((await recordedLosses(bench.disk, bench.folder)).flatMap(({ offsets }) => offsets));
}

/** Takes over after all files are back. Only a crashed leader's last segment has no evidence, and needs a person. */
async function takeOverReturned(bench: Bench, leaderEpoch: number, needsPerson: boolean): Promise<PartitionLog> {
  if (!needsPerson) return await bench.takeOver(leaderEpoch);
  const { losses } = await lossErrorOf(bench.takeOver(leaderEpoch));
  assert.deepEqual(losses.map(({ segment, isUnconfirmed }) => [segment, isUnconfirmed]), [[logFileName(1, 4), true]]);
  return await bench.takeOverAccepting(leaderEpoch);
}

for (const [ending, end] of Object.entries(endings)) {
  const hasCrashed = ending === "a crash";

  storageTest(`Any segments that are lost after ${ending} are reported, and are served if put back`, async (bench) => {
    for (const [subset, laterEnd] of subsets.flatMap((one) => Object.values(endings).map((to) => [one, to] as const))) {
      bench.clear();
      await end(await threeSegments(bench));
      const putBack = lose(bench, subset);
      const lost = subset.flatMap((offset) => numbers(offset, 2));
      const newer: number[] = [];
      for (const epoch of [2, 3]) {
        if (subset.includes(4)) {
          assert.deepEqual(offsetsIn(await offlineFor(bench.takeOver(epoch))), lost);
          continue;
        }
        const log = await bench.takeOver(epoch);
        assert.deepEqual([log.logStartOffset, offsetsIn(log.lostOffsets)], [0, lost]);
        for (const offset of lost) assert.equal(await errorAt(log, offset), ErrorCode.CORRUPT_MESSAGE);
        newer.push((await produce(log, batchOf(1))).baseOffset);
        await laterEnd(log);
      }
      putBack();
      for (const epoch of [4, 5]) {
        const log = await takeOverReturned(bench, epoch, epoch === 4 && hasCrashed && subset.includes(4));
        const found = [await offsetsOf(log), log.lostOffsets, log.undecidedOffsets, bench.names().includes(LOSS_NAME)];
        assert.deepEqual(found, [[...numbers(0, 6), ...newer], [], [], false], `segments ${subset}`);
        await laterEnd(log);
      }
    }
  });

  storageTest(`Segments that are put back one by one after ${ending} all return`, async (bench) => {
    for (const order of [[0, 2, 4], [0, 4, 2], [2, 0, 4], [2, 4, 0], [4, 0, 2], [4, 2, 0]]) {
      bench.clear();
      await end(await threeSegments(bench));
      for (const [at, putBack] of order.map((baseOffset) => lose(bench, [baseOffset])).entries()) {
        const lost = order.slice(at).sort().flatMap((offset) => numbers(offset, 2));
        assert.deepEqual(await reportedBy(bench, 2 + at), lost, `order ${order}`);
        putBack();
      }
      const log = await takeOverReturned(bench, 5, hasCrashed);
      assert.deepEqual([await offsetsOf(log), log.lostOffsets], [numbers(0, 6), []], `order ${order}`);
      await log.relinquish();
    }
  });

  storageTest(`Segments that are lost after ${ending} and given up do not return if put back`, async (bench) => {
    for (const subset of subsets) {
      bench.clear();
      await end(await threeSegments(bench));
      const putBack = lose(bench, subset);
      const lost = await reportedBy(bench, 2);
      const accepted = await bench.takeOverAccepting(3);
      const { baseOffset } = await produce(accepted, batchOf(1));
      const kept = [...numbers(0, 6).filter((offset) => !lost.includes(offset)), baseOffset];
      assert.deepEqual([await offsetsOf(accepted), baseOffset >= 6], [kept, true], `segments ${subset}`);
      await end(accepted);
      putBack();
      const log = await bench.takeOver(4, {}, { onSuspect() {} });
      for (const offset of lost) {
        if (await errorAt(log, offset) !== ErrorCode.NONE) continue;
        const returned = fetchedRecords((await read(log, { offset })).bytes).filter((one) => lost.includes(one.offset));
        assert.deepEqual(returned, [], `segments ${subset}`);
      }
      await healWithoutBackup(log);
      await log.abandon();
      const next = await bench.takeOver(5);
      assert.deepEqual([await offsetsOf(next), next.lostOffsets], [kept, []], `segments ${subset}`);
      await next.relinquish();
    }
  });
}

storageTest("A segment that was truncated is served again if it is overwritten with a good copy", async (bench) => {
  for (const baseOffset of BASE_OFFSETS) {
    bench.clear();
    await (await threeSegments(bench)).relinquish();
    const putBack = lose(bench, [baseOffset], (path) => truncateSync(path, 20));
    const isLast = baseOffset === 4;
    if (isLast) assert.deepEqual(await offlineFor(bench.takeOver(2)), [offsetRange(4, 6)]);
    else {
      const damaged = await bench.takeOver(2);
      await produce(damaged, batchOf(1));
      await assert.rejects(offsetsOf(damaged));
      await damaged.relinquish();
    }
    putBack();
    const log = await bench.takeOver(3);
    assert.deepEqual(
      [await offsetsOf(log), log.lostOffsets],
      [numbers(0, isLast ? 6 : 7), []],
      `segment ${baseOffset}`,
    );
    await log.relinquish();
  }
});

for (const lost of [["manifest.json"], ["manifest.json", "recovery-checkpoint.json"]]) {
  storageTest(`The oldest segment returns although ${lost.join(" and ")} had no content meanwhile`, async (bench) => {
    await (await threeSegments(bench)).relinquish();
    const putBack = lose(bench, [0]);
    for (const name of lost) truncateSync(bench.path(name));
    assert.deepEqual(await reportedBy(bench, 2), [0, 1]);
    putBack();
    // The fingerprint was in the checkpoint. Without it, a person has to confirm the file.
    const hasEvidence = !lost.includes("recovery-checkpoint.json");
    if (!hasEvidence) {
      assert.deepEqual(await reportedBy(bench, 3), []);
      assert.deepEqual((await recordedLosses(bench.disk, bench.folder)).map((one) => one.isUnconfirmed), [true]);
    }
    const log = await (hasEvidence ? bench.takeOver(4) : bench.takeOverAccepting(4));
    assert.deepEqual(await offsetsOf(log), numbers(0, 6));
    await log.relinquish();
  });
}

storageTest("Accepting the loss of the oldest segment keeps that segment if it has been put back", async (bench) => {
  await (await threeSegments(bench)).relinquish();
  const putBack = lose(bench, [0]);
  const log = await bench.takeOver(2, {}, { onSuspect() {} });
  putBack();
  await acceptRecordedLosses(bench.disk, bench.folder);
  await healWithoutBackup(log);
  await log.abandon();
  const next = await bench.takeOver(3);
  assert.deepEqual(await offsetsOf(next), numbers(0, 6));
  await next.relinquish();
});

storageTest("A request to give records up is dropped if they return first", async (bench) => {
  await (await threeSegments(bench)).relinquish();
  const putBack = lose(bench, [2]);
  await (await bench.takeOver(2)).relinquish();
  await acceptRecordedLosses(bench.disk, bench.folder);
  putBack();
  const log = await bench.takeOver(3);
  await log.tidy();
  assert.deepEqual(await offsetsOf(log), numbers(0, 6));
  await log.relinquish();
  lose(bench, [2]);
  const next = await bench.takeOver(4, {}, { healing: WITHOUT_BACKUP });
  assert.deepEqual([next.lostOffsets, bench.names().includes(ACCEPTED_LOSS_NAME)], [[offsetRange(2, 4)], false]);
  await next.relinquish();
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
    await (await bench.takeOver(2)).relinquish();
    lose(bench, [4]);
    const log = await bench.takeOver(3, { retentionMs: 3_600_000 });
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

storageTest(
  "Consumers get an error for oldest segments that were removed by hand, until that is accepted",
  async (bench) => {
    await (await threeSegments(bench)).relinquish();
    lose(bench, [0, 2]);
    const log = await bench.takeOver(2);
    assert.deepEqual(
      [log.logStartOffset, await errorAt(log, 0), await offsetsOf(log, 4)],
      [0, ErrorCode.CORRUPT_MESSAGE, [4, 5]],
    );
    await log.relinquish();
    const next = await bench.takeOverAccepting(3);
    assert.deepEqual([await offsetsOf(next), next.lostOffsets], [[4, 5], []]);
    await next.relinquish();
  },
);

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
      assert.notDeepEqual(await reportedBy(bench, 2), []);
      putBack();
      const next = await takeOverReturned(bench, 3, ending === "a crash" && subset.includes(4));
      const { abortedTransactions, release } = await read(next, { limit: "lastStableOffset" });
      release();
      assert.deepEqual(abortedTransactions?.map(({ producerId }) => producerId), [7], `segments ${subset}`);
      assert.deepEqual([next.lastStableOffset, next.undecidedOffsets], [next.logEndOffset, []], `segments ${subset}`);
      await next.relinquish();
    }
  });
}

storageTest(
  "Aborted records that were given up are not served if they are put back into an open log",
  async (bench) => {
    const first = await bench.takeOver(1);
    await produce(first, batchOf(1, { producerId: 7, producerEpoch: 0, baseSequence: 0, isTransactional: true }));
    await produce(first, endMarker(7, "abort"));
    await produce(first, batchOf(20));
    await first.roll();
    await first.relinquish();
    const putBack = lose(bench, [0], (path) => writeFileSync(path, readFileSync(path).fill(0, 0, 130)));
    Deno.removeSync(bench.path(`${segmentStem(1, 0)}.txnindex`));
    const damaged = await bench.takeOver(2, {}, { onSuspect() {} });
    await healWithoutBackup(damaged);
    await acceptRecordedLosses(bench.disk, bench.folder);
    await healWithoutBackup(damaged);
    await damaged.abandon();

    const log = await bench.takeOver(3, {}, { onSuspect() {} });
    (await read(log, { limit: "lastStableOffset" })).release();
    putBack();
    const outcome = await log.read({ offset: 0, maxBytes: 1000, minOneBatch: true, limit: "lastStableOffset" });
    if (outcome.kind === "batches") {
      const served = rangesOf(outcome.bytes);
      await log.abandon();
      assert.fail(`served ${JSON.stringify(served)}, with the aborts ${JSON.stringify(outcome.abortedTransactions)}`);
    }
    assert.equal(outcome.errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
    await log.heal(WITHOUT_BACKUP);
    await log.abandon();

    const next = await bench.takeOver(4);
    assert.deepEqual(
      [await offsetsOf(next), next.lostOffsets, await errorAt(next, 2)],
      [numbers(2, 20), [], ErrorCode.NONE],
    );
    await next.relinquish();
  },
);
