/** After a crash without a checkpoint, recovery tells damage to synced records from an unfinished write. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import type { OffsetRange } from "../../../../lib/base/offset_range.ts";
import { segmentStem } from "../../../../lib/partition_state.ts";
import { leaderEpoch, setBaseOffset, setLeaderEpoch } from "../../../../lib/protocol/records/batch.ts";
import { buildEndTransactionMarker } from "../../../../lib/protocol/records/control.ts";
import { buildBatch } from "../../../../lib/protocol/records/record.ts";
import { defaultLogConfig } from "../../../../lib/storage/log/log_config.ts";
import { PartitionLog } from "../../../../lib/storage/partition_log.ts";
import { WITHOUT_BACKUP } from "../../../../lib/storage/repair/repair.ts";
import { replaceFiles } from "../../../../lib/volume/disk/atomic_replace.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { takeOverFolder } from "../../../support/take_over.ts";
import { noSession } from "../../../support/volumes/no_session.ts";
import {
  acceptRecordedLosses,
  append,
  batchOf,
  batchOfBytes,
  numbers,
  offlineFor,
  offsetRange,
  offsetsOf,
  produce,
  rangesOf,
  read,
} from "../support.ts";

const PATH = `/p/${segmentStem(1, 0)}.log`;
const SECTOR_BYTES = 512;

function takeOver(disk: SimulatedDisk, leaderEpoch: number): Promise<PartitionLog> {
  const options = { barrier: noSession, config: defaultLogConfig, healing: WITHOUT_BACKUP };
  return takeOverFolder(disk, "/p", { ...options, leaderEpoch, clock: new SimulatedClock() });
}

/**
 * Writes each list of batches in one commit, crashes, changes the file, and takes the log over twice.
 * @param lost the offsets for which the partition must stay offline, until their loss is accepted
 */
async function recovered(
  commits: readonly Uint8Array[][],
  change: (file: Uint8Array) => Uint8Array,
  lost?: OffsetRange,
): Promise<PartitionLog> {
  const disk = new SimulatedDisk({ random: new SeededRandom(1), syncTurns: 1 });
  await disk.makeFolder("/p");
  const log = await takeOver(disk, 1);
  for (const batches of commits) {
    for (const batch of batches) append(log, batch);
    await log.flush();
  }
  await log.abandon();
  const bytes = change(await disk.readFile(PATH));
  await replaceFiles(disk, [{ path: PATH, bytes }]);
  if (lost) {
    for (const epoch of [2, 3]) assert.deepEqual(await offlineFor(takeOver(disk, epoch)), [lost]);
    assert.deepEqual(await disk.readFile(PATH), bytes, "nothing is cut off without a person");
    await acceptRecordedLosses(disk, "/p");
  }
  const successor = await takeOver(disk, 4);
  const { sizeBytes } = successor;
  await successor.abandon();
  const next = await takeOver(disk, 5);
  if (!lost) {
    assert.deepEqual(await disk.readFile(PATH), bytes.subarray(0, sizeBytes), "the file ends where the log does");
  }
  return next;
}

Deno.test("Whichever byte of a synced batch changes, later records keep their offsets", async () => {
  const { length } = batchOf(1);
  for (const perCommit of [1, 4]) {
    const commits = numbers(0, 12 / perCommit).map(() => numbers(0, perCommit).map(() => batchOf(1)));
    for (const at of numbers(5 * length, length)) {
      // The checksum does not cover the leader epoch.
      const isHarmless = at % length >= 12 && at % length < 16;
      const lost = isHarmless ? undefined : offsetRange(5, 6);
      const log = await recovered(commits, (file) => file.with(at, file[at] ^ 0x10), lost);
      const kept = numbers(0, 12).filter((offset) => isHarmless || offset !== 5);
      assert.deepEqual([log.logEndOffset, await offsetsOf(log)], [12, kept], `byte ${at % length}`);
    }
  }
});

Deno.test("A batch that recovery found damaged is not served, even by a later leader", async () => {
  const { length } = batchOf(1);
  const at = 3 * length - 2;
  const commits = numbers(0, 5).map(() => [batchOf(1)]);
  const log = await recovered(commits, (file) => file.with(at, file[at] ^ 0x10), offsetRange(2, 3));
  assert.deepEqual([await offsetsOf(log), await offsetsOf(log, 2)], [[0, 1, 3, 4], [3, 4]]);
});

Deno.test("Log recovery keeps the synced batches that follow a zeroed sector", async () => {
  const commits = numbers(0, 4).map(() => [batchOfBytes(600)]);
  const log = await recovered(commits, (file) => file.fill(0, SECTOR_BYTES, 2 * SECTOR_BYTES), offsetRange(0, 2));
  assert.deepEqual(await offsetsOf(log), [2, 3]);
});

Deno.test("Log recovery truncates a torn last write before its first missing sector", async () => {
  const commits = [[batchOfBytes(200)], numbers(0, 10).map(() => batchOfBytes(200))];
  const { length } = commits[0][0];
  for (const subset of numbers(1, 63)) {
    const lost = numbers(0, 6).filter((sector) => subset & 1 << sector).map((sector) => sector * SECTOR_BYTES);
    const log = await recovered(
      commits,
      (file) => lost.reduce((bytes, at) => bytes.fill(0, Math.max(at, length), at + SECTOR_BYTES), file),
    );
    const whole = Math.max(1, Math.floor(lost[0] / length));
    assert.deepEqual([log.logEndOffset, await offsetsOf(log)], [whole, numbers(0, whole)], `${lost}`);
  }
});

Deno.test("Log recovery truncates a torn write even if a record's value looks like a later batch", async () => {
  const forged = batchOf(1);
  setBaseOffset(forged, 0, 2);
  setLeaderEpoch(forged, 0, 1);
  const carrier = buildBatch({ timestamp: 1, records: [{ value: forged }, { value: "the end" }] });
  const log = await recovered([[batchOf(1)], [carrier]], (file) => file.slice(0, -3));
  assert.equal(log.logEndOffset, 1);
});

Deno.test("Fetched batches have their leader epoch without the flag bit that kaas stores in that field", async () => {
  const { bytes } = await read(await recovered([[batchOf(1), batchOf(1)]], (file) => file));
  assert.deepEqual([leaderEpoch(bytes), leaderEpoch(bytes, bytes.length / 2)], [1, 1]);
});

Deno.test("A transaction with a damaged marker does not get the outcome of its producer's next transaction", async () => {
  const producer = { producerId: 7, producerEpoch: 0, coordinatorEpoch: 0 };
  const transaction = (baseSequence: number, result: "abort" | "commit") => [
    buildBatch({ ...producer, baseSequence, isTransactional: true, records: [{ value: result }] }),
    buildEndTransactionMarker({ ...producer, result }, 0),
  ];
  const batches = [batchOf(1), ...transaction(0, "abort"), ...transaction(1, "commit")];
  const at = batches[0].length + batches[1].length + 75;
  const log = await recovered(
    batches.map((batch) => [batch]),
    (file) => file.with(at, file[at] ^ 0x10),
    offsetRange(2, 3),
  );
  const committed = async (offset: number) => {
    const outcome = await log.read({ offset, maxBytes: 1 << 20, minOneBatch: true, limit: "lastStableOffset" });
    return outcome.kind === "refused" ? outcome.errorCode : rangesOf(outcome.bytes);
  };
  assert.deepEqual(await Array.fromAsync([0, 1, 3], committed), [[[0, 0]], ErrorCode.CORRUPT_MESSAGE, [
    [3, 3],
    [4, 4],
  ]]);
});

Deno.test("The loss of a dead leader's segment is reported, and its offsets are not used again", async () => {
  for (const leaders of [1, 2]) {
    const disk = new SimulatedDisk({ random: new SeededRandom(1), syncTurns: 1 });
    await disk.makeFolder("/p");
    for (const epoch of numbers(0, leaders)) {
      const log = await takeOver(disk, epoch);
      for (const _ of numbers(0, 20)) await produce(log, batchOf(1));
      await log.abandon();
    }
    const path = `/p/${segmentStem(leaders - 1, (leaders - 1) * 20)}.log`;
    await disk.remove(path);
    const kept = numbers(0, (leaders - 1) * 20);
    assert.deepEqual(await offlineFor(takeOver(disk, leaders)), [offsetRange(kept.length, Infinity)]);
    await acceptRecordedLosses(disk, "/p");
    const log = await takeOver(disk, leaders);
    const { baseOffset } = await produce(log, batchOf(1));
    assert.ok(baseOffset >= leaders * 20);
    await log.relinquish();
    assert.deepEqual(await offsetsOf(await takeOver(disk, leaders + 1)), [...kept, baseOffset]);
  }
});
