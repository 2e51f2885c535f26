import assert from "node:assert/strict";
import { HandleBudget } from "../../../../lib/storage/segment/handle_budget.ts";
import { SegmentFile } from "../../../../lib/storage/segment/segment_file.ts";
import { until } from "../../../support/processes/broker_process.ts";
import { type Bench, failing, storageTest } from "../support.ts";

const budgetOf = (maxOpen: number) => new HandleBudget(maxOpen);

function create(bench: Bench, budget: HandleBudget, name: string): SegmentFile {
  Deno.writeTextFileSync(bench.path(name), "");
  return new SegmentFile(bench.disk, budget, bench.path(name), "write");
}

storageTest("SegmentFile opens on first use and again after it was evicted", async (bench) => {
  const budget = budgetOf(10);
  Deno.writeFileSync(bench.path("a"), new Uint8Array([1, 2, 3]));
  const file = new SegmentFile(bench.disk, budget, bench.path("a"), "read");
  assert.deepEqual([file.isOpen, budget.open], [false, 0]);
  const into = new Uint8Array(3);
  assert.equal(await file.read(0, into), 3);
  assert.deepEqual([file.isOpen, budget.open, [...into]], [true, 1, [1, 2, 3]]);
  let evicted = 0;
  file.onEvicted(() => evicted++);
  file.closeIfIdle();
  assert.deepEqual([file.isOpen, budget.open, evicted], [false, 0, 1]);
  assert.equal(await file.read(1, into), 2);
  await file.close();
});

storageTest("SegmentFile is not evicted while it has unsynced writes or anything in flight", async (bench) => {
  const file = create(bench, budgetOf(10), "a");
  await file.write(0, new Uint8Array(10));
  assert.equal(file.evict(), false);
  const syncing = file.sync();
  assert.equal(file.evict(), false);
  await syncing;
  const reading = file.read(0, new Uint8Array(4));
  assert.equal(file.evict(), false);
  await reading;
  assert.equal(file.evict(), true);
  await file.close();
});

storageTest("SegmentFile stays unsynced after a failed sync", async (bench) => {
  const file = create(bench, budgetOf(10), "a");
  await file.write(0, new Uint8Array(10));
  bench.hooked.hook = failing("sync", /a$/);
  await assert.rejects(file.sync(), { name: "DiskError" });
  assert.equal(file.evict(), false);
  await file.close();
});

storageTest(
  "SegmentFile serializes asynchronous reads, and continues after a failed one",
  async (bench) => {
    const file = create(bench, budgetOf(10), "a");
    await file.write(0, Uint8Array.from({ length: 100 }, (_, i) => i));
    let fail = true;
    bench.hooked.hook = (operation) => {
      if (operation === "read" && fail) {
        fail = false;
        failing("read", /./)(operation, "a");
      }
    };
    const buffers = [10, 20, 30].map((position) => ({ position, into: new Uint8Array(1) }));
    const outcomes = await Promise.allSettled(buffers.map(({ position, into }) => file.read(position, into)));
    assert.deepEqual(outcomes.map((outcome) => outcome.status), ["rejected", "fulfilled", "fulfilled"]);
    assert.deepEqual(buffers.slice(1).map(({ into }) => into[0]), [20, 30]);
    await file.close();
  },
);

storageTest("A draining SegmentFile finishes pending reads and rejects new ones", async (bench) => {
  Deno.writeFileSync(bench.path("a"), new Uint8Array([7, 8, 9]));
  const file = new SegmentFile(bench.disk, budgetOf(10), bench.path("a"), "read");
  const buffers = [new Uint8Array(1), new Uint8Array(1)];
  const reads = buffers.map((into, i) => file.read(i, into));
  const drained = file.drain();
  await assert.rejects(file.read(0, new Uint8Array(1)), { name: "DiskError", kind: "closed" });
  await drained;
  assert.deepEqual(await Promise.all(reads), [1, 1]);
  assert.deepEqual(buffers.map((into) => into[0]), [7, 8]);
  await assert.rejects(file.read(0, new Uint8Array(1)), { name: "DiskError", kind: "closed" });
});

storageTest("A closed SegmentFile keeps no handle, even from an open in progress", async (bench) => {
  Deno.writeFileSync(bench.path("a"), new Uint8Array(3));
  const budget = budgetOf(10);
  const file = new SegmentFile(bench.disk, budget, bench.path("a"), "read");
  const reading = file.read(0, new Uint8Array(1));
  await file.close();
  await assert.rejects(reading, { name: "DiskError", kind: "closed" });
  assert.equal(budget.open, 0);
});

storageTest("Files over the handle budget are closed, the file being written last", async (bench) => {
  const budget = budgetOf(2);
  const files = ["a", "b", "c", "d"].map((name) => create(bench, budget, name));
  for (const file of files) await file.sync();
  assert.equal(budget.open, 2);
  await until(() => bench.registry.openCount === 2, "the others to be closed");
  await files[0].write(0, new Uint8Array(1));
  for (const file of files.slice(1)) await file.read(0, new Uint8Array(1));
  assert.equal(files[0].isOpen, true);
  await files[0].sync();
  for (const file of files) await file.close();
});

storageTest(
  "SegmentFile does not write to a successor's file that took its name while it was evicted",
  async (bench) => {
    Deno.writeTextFileSync(bench.path("a"), "");
    const file = new SegmentFile(await bench.fence(), budgetOf(10), bench.path("a"), "write");
    await file.sync();
    file.closeIfIdle();
    await bench.fence();
    Deno.writeFileSync(bench.path("b"), Uint8Array.of(1));
    Deno.renameSync(bench.path("b"), bench.path("a"));
    await assert.rejects(file.write(0, Uint8Array.of(2)), { kind: "stale" });
    await file.close();
    assert.deepEqual([...Deno.readFileSync(bench.path("a"))], [1]);
  },
);
