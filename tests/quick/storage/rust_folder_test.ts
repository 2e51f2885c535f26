/** A data folder that the Rust implementation wrote is served as it is. */

import assert from "node:assert/strict";
import { LockingTopicStore } from "../../support/brokers/cluster_state.ts";
import { RUST_PRODUCER_ID, writeRustFolder } from "../../support/volumes/rust_folder.ts";
import { batchOf, Bench, consume, numbers, produce, storageTest } from "./support.ts";

const producer = { producerId: RUST_PRODUCER_ID, producerEpoch: 0 };

for (const without of ["nothing", "producer-state.snapshot", "recovery-checkpoint.json", "manifest.json"]) {
  storageTest(`A data folder of the Rust implementation is served (with ${without} missing)`, async (bench) => {
    await writeRustFolder(bench.path("data"));
    const store = new LockingTopicStore({
      disk: bench.disk,
      dataFolder: bench.path("data"),
      clock: bench.clock,
    });
    assert.deepEqual((await store.scan()).map(({ name, partitions }) => [name, partitions]), [["t1", [0, 1]]]);
    if (without !== "nothing") Deno.removeSync(bench.path(`data/t1/0/${without}`));

    const full = new Bench(bench.path("data/t1/0"));
    const log = await full.takeOver(1);
    assert.deepEqual([log.report.tornTail, log.lostOffsets], [null, []]);
    assert.deepEqual([log.logStartOffset, log.highWatermark, log.lastStableOffset], [0, 500, 500]);
    const records = await consume(log);
    assert.deepEqual(records, numbers(0, 500).map((offset) => ({ offset, value: `${offset + 1}` })));
    const resend = log.append(batchOf(500, { ...producer, baseSequence: 0 }), 5_000);
    assert.equal(resend.kind === "duplicate" && resend.baseOffset, 0);
    assert.equal((await produce(log, batchOf(1, { ...producer, baseSequence: 500 }))).baseOffset, 500);
    assert.equal((await log.offsetForTimestamp(0))?.offset, 0);
    assert.deepEqual(log.endOffsetForEpoch(0), { epoch: 0, endOffset: 500 });
    await log.relinquish();
    full.assertClosed();

    const empty = new Bench(bench.path("data/t1/1"));
    const other = await empty.takeOver(1);
    assert.deepEqual([other.logStartOffset, other.highWatermark, await consume(other)], [0, 0, []]);
    await other.relinquish();
    empty.assertClosed();
  });
}
