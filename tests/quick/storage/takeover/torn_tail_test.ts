/** A takeover truncates a torn tail, and that never removes a record, whoever crashes or is paused meanwhile. */

import assert from "node:assert/strict";
import { appendFileSync, linkSync, readFileSync, statSync } from "node:fs";
import { logFileName } from "../../../../lib/partition_state.ts";
import { DiskError } from "../../../../lib/volume/disk/disk.ts";
import { append, batchOf, Bench, damage, failing, numbers, offsetsOf, produce, storageTest } from "../support.ts";

const SEGMENT = logFileName(1, 0);
const BATCH_BYTES = batchOf(1).length;
const VALID_BYTES = 3 * BATCH_BYTES;

/** Leaves three acknowledged records, and after them a write of three more whose first batch is damaged. */
async function tornLog(bench: Bench): Promise<Uint8Array> {
  bench.clear();
  const log = await bench.takeOver(1);
  await produce(log, batchOf(1));
  await produce(log, batchOf(1));
  await produce(log, batchOf(1));
  for (const _ of numbers(0, 3)) append(log, batchOf(1));
  await log.flush();
  await bench.kill(log);
  damage(bench.path(SEGMENT), VALID_BYTES + BATCH_BYTES - 1);
  return readFileSync(bench.path(SEGMENT)).subarray(VALID_BYTES);
}

function sizeOf(bench: Bench): number {
  return statSync(bench.path(SEGMENT)).size;
}

function savedTails(bench: Bench): Uint8Array[] {
  return bench.names().filter((name) => /\.cut-\w+$/.test(name)).map((name) => readFileSync(bench.path(name)));
}

storageTest("A takeover saves a torn tail that has valid batches, and then truncates the segment", async (bench) => {
  const tail = await tornLog(bench);
  const log = await bench.takeOver(2);
  assert.deepEqual([await offsetsOf(log), sizeOf(bench), savedTails(bench)], [[0, 1, 2], VALID_BYTES, [tail]]);
  await log.relinquish();
});

storageTest("A takeover saves the valid batches that a corrupt length makes part of a torn batch", async (bench) => {
  await tornLog(bench);
  const LENGTH_BYTE = 10;
  damage(bench.path(SEGMENT), VALID_BYTES + LENGTH_BYTE);
  const tail = readFileSync(bench.path(SEGMENT)).subarray(VALID_BYTES);
  const log = await bench.takeOver(2);
  assert.deepEqual([await offsetsOf(log), savedTails(bench)], [[0, 1, 2], [tail]]);
  await log.relinquish();
});

storageTest("A crash at any call of a takeover loses neither a record nor the torn tail's bytes", async (bench) => {
  for (let call = 0, hasCrashed = true; hasCrashed; call++) {
    const tail = await tornLog(bench);
    const dying = new Bench(bench.folder);
    dying.hooked.hook = (operation, path) => {
      if (dying.hooked.operations.length > call) throw new DiskError("io", operation, path);
    };
    await dying.takeOver(2).then((log) => log.abandon(), () => {});
    hasCrashed = dying.hooked.operations.length > call;
    if (sizeOf(bench) === VALID_BYTES) assert.deepEqual(savedTails(bench), [tail], `crash at call ${call}`);
    const log = await bench.takeOver(3);
    await produce(log, batchOf(1));
    assert.deepEqual([await offsetsOf(log), log.lostOffsets], [[0, 1, 2, 3], []], `crash at call ${call}`);
    await log.relinquish();
  }
});

storageTest("A paused leader's write past the truncated end is not served", async (bench) => {
  const slow = new Bench(bench.folder);
  const deposed = await slow.takeOver(1);
  await produce(deposed, batchOf(3));
  const paused = Promise.withResolvers<void>();
  const resumed = Promise.withResolvers<void>();
  slow.hooked.hook = (operation) => operation === "write" ? (paused.resolve(), resumed.promise) : undefined;
  const late = deposed.durable(append(deposed, batchOf(5)).ticket);
  await paused.promise;
  appendFileSync(bench.path(SEGMENT), batchOf(5).subarray(0, 40));
  const successor = await bench.takeOver(2);
  assert.equal(sizeOf(bench), batchOf(3).length);
  await produce(successor, batchOf(1));
  resumed.resolve();
  await late;
  await deposed.abandon();
  await bench.kill(successor);
  const last = await bench.takeOver(3);
  assert.deepEqual([await offsetsOf(last), last.lostOffsets], [[0, 1, 2, 3], []]);
  await last.relinquish();
});

storageTest("A successor that is paused at any call truncates no record that a later one has served", async (bench) => {
  for (let call = 0, isPaused = true; isPaused; call++) {
    await tornLog(bench);
    const slow = new Bench(bench.folder);
    const paused = Promise.withResolvers<boolean>();
    const resumed = Promise.withResolvers<void>();
    slow.hooked.hook = () => slow.hooked.operations.length > call ? (paused.resolve(true), resumed.promise) : undefined;
    const deposed = slow.takeOver(2).then((log) => log.abandon(), () => {});
    isPaused = await Promise.race([paused.promise, deposed.then(() => false)]);
    // The missing part of the first leader's write lands late, so the next takeover may find six records.
    if (sizeOf(bench) > VALID_BYTES) damage(bench.path(SEGMENT), VALID_BYTES + BATCH_BYTES - 1);
    const successor = await bench.takeOver(3);
    await produce(successor, batchOf(1));
    const served = await offsetsOf(successor);
    resumed.resolve();
    await deposed;
    await successor.relinquish();
    const last = await bench.takeOver(4);
    assert.deepEqual([await offsetsOf(last), last.lostOffsets], [served, []], `paused at call ${call}`);
    await last.relinquish();
  }
});

storageTest("A file that a snapshot shares keeps the valid batches after its damage", async (bench) => {
  await tornLog(bench);
  linkSync(bench.path(SEGMENT), bench.path("snapshot"));
  await (await bench.takeOver(2)).relinquish();
  assert.equal(sizeOf(bench), 6 * BATCH_BYTES);
});

storageTest("A truncation that fails does not fail the takeover", async (bench) => {
  await tornLog(bench);
  bench.hooked.hook = failing("truncate", /./);
  const log = await bench.takeOver(2);
  await produce(log, batchOf(1));
  assert.deepEqual(await offsetsOf(log), [0, 1, 2, 3]);
  assert.match(bench.messages.join(), /torn tail could not be truncated/);
  await log.relinquish();
});
