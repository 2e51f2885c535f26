import assert from "node:assert/strict";
import { dirtyRangeOf, groupsOf, type PlannedSegment } from "../../../../lib/storage/compaction/cleaner_plan.ts";

/** Segments of ten offsets each, with these sizes and epochs. */
function segments(...sizes: readonly (number | readonly [bytes: number, epoch: number])[]): PlannedSegment[] {
  return sizes.map((size, i) => {
    const [sizeBytes, epoch] = typeof size === "number" ? [size, 1] : size;
    return { epoch, baseOffset: i * 10, endOffset: i * 10 + 10, sizeBytes };
  });
}

function grouped(from: PlannedSegment[], segmentBytes: number): number[][] {
  return groupsOf(from, segmentBytes).map((group) => group.map(({ sizeBytes }) => sizeBytes));
}

Deno.test("Adjacent segments are merged up to the size limit", () => {
  assert.deepEqual(grouped(segments(10, 20, 30, 40, 90, 200, 5, 5), 100), [[10, 20, 30, 40], [90], [200], [5, 5]]);
  assert.deepEqual(grouped([], 100), []);
});

Deno.test("Compaction groups segments by leader epoch if epochs may not be merged", () => {
  assert.deepEqual(grouped(segments([10, 1], [10, 1], [10, 2], [10, 2]), 100), [[10, 10], [10, 10]]);
});

Deno.test("Compaction does not merge segments that together span more than 2^31 - 1 offsets", () => {
  const [first, second] = segments(1, 1);
  const far = { ...second, endOffset: 0x8000_0000 };
  assert.equal(groupsOf([first, far], 100).length, 2);
  assert.equal(groupsOf([first, { ...far, endOffset: 0x7fff_ffff }], 100).length, 1);
});

Deno.test("A very large number of tiny segments is split into several groups", () => {
  assert.ok(groupsOf(segments(...Array<number>(500).fill(1)), 1_000_000).length > 5);
});

Deno.test("A segment is clean when compaction has covered all of it", () => {
  const all = segments(10, 20, 30, 40);
  assert.deepEqual(dirtyRangeOf(all, 0), { cleanBytes: 0, dirtyBytes: 100, ratio: 1 });
  assert.deepEqual(dirtyRangeOf(all, 20), { cleanBytes: 30, dirtyBytes: 70, ratio: 0.7 });
  assert.deepEqual(dirtyRangeOf(all, 25), { cleanBytes: 30, dirtyBytes: 70, ratio: 0.7 });
  assert.deepEqual(dirtyRangeOf(all, 40), { cleanBytes: 100, dirtyBytes: 0, ratio: 0 });
  assert.deepEqual(dirtyRangeOf([], 0), { cleanBytes: 0, dirtyBytes: 0, ratio: 0 });
});
