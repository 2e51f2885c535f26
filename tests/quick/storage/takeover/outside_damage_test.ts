/** Damage that leaves a partition's folder plausible: changed digits, flipped bits and removed files. */

import assert from "node:assert/strict";
import { logFileName } from "../../../../lib/partition_state.ts";
import { HEADER_BYTES } from "../../../../lib/protocol/records/batch.ts";
import { LossError, recordedLosses } from "../../../../lib/storage/repair/loss_report.ts";
import {
  batchOf,
  type Bench,
  damage,
  endMarker,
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

function change(bench: Bench, name: string, from: string, to: string): void {
  const text = Deno.readTextFileSync(bench.path(name));
  assert.ok(text.includes(from), text);
  Deno.writeTextFileSync(bench.path(name), text.replace(from, to));
}

storageTest("A corrupt log start offset in the manifest is ignored, and deletes no records", async (bench) => {
  const log = await bench.takeOver(1);
  for (let segment = 0; segment < 4; segment++) {
    await produce(log, batchOf(1));
    await log.roll();
  }
  await log.deleteRecords(1);
  await log.relinquish();
  change(bench, "manifest.json", '"logStartOffset":1', '"logStartOffset":3');
  const next = await bench.takeOver(2);
  assert.deepEqual(await offsetsOf(next, 1), [1, 2, 3]);
  assert.match(bench.messages.join(), /ignored damaged side file .*manifest.json.*wrong checksum/);
  await next.relinquish();
});

storageTest("A corrupt producer snapshot does not hold back the last stable offset", async (bench) => {
  const log = await bench.takeOver(1);
  await produce(log, batchOf(3, { producerId: 7, producerEpoch: 0, baseSequence: 0 }));
  await log.relinquish();
  change(bench, "producer-state.snapshot", '"transaction_first_offset":-1', '"transaction_first_offset":\r1');
  const next = await bench.takeOver(2);
  assert.equal(next.lastStableOffset, 3);
  await next.relinquish();
});

storageTest(
  "A lost last segment keeps its partition offline, and is served again if it is put back",
  async (bench) => {
    const log = await bench.takeOver(1);
    await produce(log, batchOf(3));
    await log.roll();
    await produce(log, batchOf(2));
    await log.roll();
    await produce(log, batchOf(1));
    await log.relinquish();
    const lost = bench.names().filter((name) => name.endsWith(".log")).slice(1).map((name) => bench.path(name));
    const contents = lost.map((path) => Deno.readFileSync(path));
    for (const path of lost) Deno.removeSync(path);
    const { message, losses } = await lossErrorOf(bench.takeOver(2));
    assert.deepEqual(losses.flatMap(({ offsets }) => offsets), [offsetRange(3, 5), offsetRange(5, 6)]);
    for (const baseOffset of [3, 5]) assert.ok(message.includes(`${logFileName(1, baseOffset)} is missing`), message);
    lost.forEach((path, at) => Deno.writeFileSync(path, contents[at]));
    const restored = await bench.takeOver(3);
    assert.deepEqual(await offsetsOf(restored), [0, 1, 2, 3, 4, 5]);
    await restored.relinquish();
  },
);

for (const [ending, endOffset] of [["a clean stop", 6], ["a crash", Infinity]] as const) {
  storageTest(`The loss of all segments after ${ending} is reported`, async (bench) => {
    const log = await bench.takeOver(1);
    await produce(log, batchOf(5));
    await log.roll();
    await produce(log, batchOf(1));
    await (ending === "a crash" ? bench.kill(log) : log.relinquish());
    for (const name of bench.names()) if (name.endsWith(".log")) Deno.removeSync(bench.path(name));
    assert.deepEqual(await offlineFor(bench.takeOver(2)), [offsetRange(0, endOffset)]);
    const next = await bench.takeOverAccepting(3);
    const { baseOffset } = await produce(next, batchOf(1));
    assert.deepEqual([baseOffset, await offsetsOf(next)], [ending === "a crash" ? 5 + 2 ** 31 : 6, [baseOffset]]);
    await next.relinquish();
  });
}

for (const [ending, epoch] of [["a clean stop", 2], ["a crash", 2], ["a clean stop", 1]] as const) {
  storageTest(
    `A segment that is lost right after a takeover with epoch ${epoch} after ${ending} is reported, and keeps its offsets`,
    async (bench) => {
      const first = await bench.takeOver(1);
      await produce(first, batchOf(20));
      await (ending === "a crash" ? bench.kill(first) : first.relinquish());
      const second = await bench.takeOver(epoch);
      await produce(second, batchOf(20));
      await bench.kill(second);
      Deno.removeSync(bench.path(logFileName(epoch, 20)));
      // Failed attempts must not hide that the leader has crashed.
      bench.hooked.hook = failing("readFile", /./);
      await assert.rejects(bench.takeOver(3));
      bench.hooked.hook = () => {};
      assert.deepEqual(await offlineFor(bench.takeOver(3)), [offsetRange(20, Infinity)]);
      const third = await bench.takeOverAccepting(3);
      assert.ok(third.logEndOffset >= 40);
      assert.deepEqual(await offsetsOf(third), numbers(0, 20));
      await third.relinquish();
    },
  );
}

storageTest("The loss of the oldest segment is reported before the log has a checkpoint", async (bench) => {
  for (const epoch of [1, 2]) {
    const log = await bench.takeOver(epoch);
    await produce(log, batchOf(20));
    await bench.kill(log);
  }
  Deno.removeSync(bench.path(logFileName(1, 0)));
  assert.deepEqual(await offlineFor(bench.takeOver(3)), [offsetRange(0, 20)]);
  const log = await bench.takeOverAccepting(4);
  assert.deepEqual(await offsetsOf(log), numbers(20, 20));
  await log.relinquish();
});

storageTest("A takeover asks for healing if the segment of the checkpoint is lost", async (bench) => {
  for (const epoch of [1, 2, 3]) {
    const log = await bench.takeOver(epoch);
    await produce(log, batchOf(20));
    await (epoch < 3 ? log.relinquish() : bench.kill(log));
  }
  Deno.removeSync(bench.path(logFileName(2, 20)));
  let isSuspect = false;
  const backup = { offsets: () => Promise.resolve({ firstOffset: 0, endOffset: 60 }) };
  await (await bench.takeOver(4, {}, { backup, onSuspect: () => isSuspect = true })).relinquish();
  assert.ok(isSuspect);
});

storageTest("No flipped bit in a header before the checkpoint hides an abort that follows a crash", async (bench) => {
  for (const position of numbers(0, HEADER_BYTES)) {
    bench.clear();
    const log = await bench.takeOver(1);
    for (const _ of numbers(0, 2)) await produce(log, batchOf(2));
    await log.checkpoint();
    await produce(log, batchOf(1, { producerId: 7, producerEpoch: 0, baseSequence: 0, isTransactional: true }));
    await produce(log, endMarker(7, "abort"));
    await log.abandon();
    damage(bench.path(logFileName(1, 0)), position);
    let next = await bench.takeOver(2, {}, { onSuspect() {} }).catch((error) => {
      assert.ok(error instanceof LossError, error);
      assert.deepEqual(error.losses.flatMap(({ offsets }) => offsets), [offsetRange(0, 2)], `byte ${position}`);
      return bench.takeOverAccepting(2);
    });
    await healWithoutBackup(next);
    if ((await recordedLosses(bench.disk, bench.folder)).some(({ isUnconfirmed }) => isUnconfirmed)) {
      await next.relinquish();
      next = await bench.takeOverAccepting(3);
    }
    const { abortedTransactions, release } = await read(next, { offset: 4, limit: "lastStableOffset" });
    release();
    assert.deepEqual(abortedTransactions, [{ producerId: 7, firstOffset: 4 }], `byte ${position}`);
    await next.relinquish();
  }
});
