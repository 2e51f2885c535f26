import assert from "node:assert/strict";
import { SegmentIndexes } from "../../../../lib/storage/segment/segment_indexes.ts";
import { type Bench, failing, storageTest } from "../support.ts";

const end = { offset: 1_000, position: 100_000 };

function segmentOf(bench: Bench) {
  return { baseOffset: 100, indexPath: bench.path("s.index"), timeIndexPath: bench.path("s.timeindex") };
}

/** Ten batches of 1,000 bytes and one record, whose time stamps are 5000, 4000, 7000, 6000, 9000 … */
function fill(indexes: SegmentIndexes, from = 0, count = 10): void {
  for (let i = from; i < from + count; i++) indexes.add(i * 1_000, 100 + i, 5_000 + i * 1_000 - (i % 2) * 2_000, 2_500);
}

function picture(indexes: SegmentIndexes): unknown {
  const { offsets, times, maxTimestamp } = indexes;
  return [[...offsets.encode()], [...times.encode()], maxTimestamp];
}

storageTest("Indexes get an entry at the first batch that is one interval after the previous entry", async (bench) => {
  const indexes = SegmentIndexes.empty(segmentOf(bench));
  fill(indexes);
  assert.deepEqual([0, 1, 2].map((i) => indexes.offsets.positionAt(i)), [3_000, 6_000, 9_000]);
  assert.deepEqual([0, 1, 2].map((i) => indexes.offsets.relativeOffsetAt(i)), [3, 6, 9]);
  assert.deepEqual(
    [indexes.times.count, indexes.times.lastTimestamp, indexes.times.lastRelativeOffset],
    [3, 13_000, 8],
  );
  await indexes.save(await bench.fence());
  assert.deepEqual(picture(await SegmentIndexes.load(bench.disk, segmentOf(bench), end)), picture(indexes));
});

storageTest("Sealing a segment adds its max timestamp to the time index, once", (bench) => {
  const indexes = SegmentIndexes.empty(segmentOf(bench));
  indexes.add(0, 100, 5_000, 2_500);
  assert.equal(indexes.times.count, 0);
  indexes.seal();
  indexes.seal();
  assert.deepEqual([indexes.times.count, indexes.times.lastTimestamp], [1, 5_000]);
  return Promise.resolve();
});

storageTest(
  "Saving indexes leaves the previous file unchanged, and loading resumes at the last entry",
  async (bench) => {
    const whole = SegmentIndexes.empty(segmentOf(bench));
    fill(whole, 0, 20);
    const first = SegmentIndexes.empty(segmentOf(bench));
    fill(first, 0, 10);
    await first.save(await bench.fence());
    const loaded = await SegmentIndexes.load(bench.disk, segmentOf(bench), end);
    // The batches behind the last entry are met again, as a scan does.
    fill(loaded, 9, 11);
    Deno.linkSync(bench.path("s.index"), bench.path("link"));
    await loaded.save(await bench.fence());
    assert.deepEqual(Deno.readFileSync(bench.path("link")), first.encode().offsets);
    assert.deepEqual(picture(await SegmentIndexes.load(bench.disk, segmentOf(bench), end)), picture(whole));
  },
);

storageTest("Saving a truncated segment's indexes drops the entries past its end", async (bench) => {
  const indexes = SegmentIndexes.empty(segmentOf(bench));
  fill(indexes, 0, 20);
  await indexes.save(await bench.fence());
  const cut = await SegmentIndexes.load(bench.disk, segmentOf(bench), { offset: 107, position: 7_000 });
  assert.equal(cut.offsets.count, 2);
  await cut.save(await bench.fence());
  assert.equal(Deno.statSync(bench.path("s.index")).size, 16);
  indexes.truncate(107, 7_000);
  await indexes.save(await bench.fence());
  assert.equal(Deno.statSync(bench.path("s.index")).size, 16);
});

storageTest("Saving a segment's indexes succeeds after an earlier save failed on a full disk", async (bench) => {
  const indexes = SegmentIndexes.empty(segmentOf(bench));
  fill(indexes);
  bench.hooked.hook = failing("write", /timeindex/, "no-space");
  await assert.rejects(indexes.save(await bench.fence()), { name: "DiskError" });
  bench.hooked.hook = () => {};
  await indexes.save(await bench.fence());
  assert.deepEqual(picture(await SegmentIndexes.load(bench.disk, segmentOf(bench), end)), picture(indexes));
  for (const name of ["index", "timeindex"]) assert.ok(bench.hooked.operations.join().includes(`sync .s.${name}.`));
});

storageTest("Missing index files are treated as empty", async (bench) => {
  const loaded = await SegmentIndexes.load(bench.disk, segmentOf(bench), end);
  assert.deepEqual([loaded.offsets.count, loaded.times.count, loaded.maxTimestamp], [0, 0, -1]);
});
