/** Side files that damage has changed, but that are still valid JSON. */

import assert from "node:assert/strict";
import { batchOf, type Bench, offsetsOf, produce, storageTest } from "../support.ts";

function change(bench: Bench, name: string, from: string, to: string): void {
  const text = Deno.readTextFileSync(bench.path(name));
  assert.ok(text.includes(from), text);
  Deno.writeTextFileSync(bench.path(name), text.replace(from, to));
}

storageTest("A changed log start offset in the manifest removes no records", async (bench) => {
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
  assert.match(bench.messages.join(), /manifest is damaged \(wrong checksum\)/);
  await next.relinquish();
});

storageTest("A changed producer snapshot opens no transaction", async (bench) => {
  const log = await bench.takeOver(1);
  await produce(log, batchOf(3, { producerId: 7, producerEpoch: 0, baseSequence: 0 }));
  await log.relinquish();
  change(bench, "producer-state.snapshot", '"transaction_first_offset":-1', '"transaction_first_offset":\r1');
  const next = await bench.takeOver(2);
  assert.equal(next.lastStableOffset, 3);
  await next.relinquish();
});
