import assert from "node:assert/strict";
import { endOffsetForEpoch, epochOfOffset, withMergedEpochs } from "../../../../lib/storage/log/epochs.ts";

const segments = [
  { epoch: 1, baseOffset: 0 },
  { epoch: 1, baseOffset: 2 },
  { epoch: 3, baseOffset: 3 },
  { epoch: 4, baseOffset: 9 },
];
const end = { startOffset: 0, endOffset: 12 };

Deno.test("endOffsetForEpoch returns the end of the epoch, or of the closest earlier epoch", () => {
  assert.deepEqual(endOffsetForEpoch(segments, end, 1), { epoch: 1, endOffset: 3 });
  assert.deepEqual(endOffsetForEpoch(segments, end, 2), { epoch: 1, endOffset: 3 });
  assert.deepEqual(endOffsetForEpoch(segments, end, 3), { epoch: 3, endOffset: 9 });
  assert.deepEqual(endOffsetForEpoch(segments, end, 4), { epoch: 4, endOffset: 12 });
});

Deno.test("endOffsetForEpoch treats future and negative epochs as unknown", () => {
  for (const epoch of [5, 1000, -1]) {
    assert.deepEqual(endOffsetForEpoch(segments, end, epoch), { epoch: -1, endOffset: -1 });
  }
});

Deno.test("endOffsetForEpoch returns the log start offset for a deleted epoch", () => {
  const left = [{ epoch: 5, baseOffset: 40 }, { epoch: 6, baseOffset: 60 }];
  assert.deepEqual(endOffsetForEpoch(left, { startOffset: 45, endOffset: 70 }, 3), { epoch: 3, endOffset: 45 });
});

Deno.test("epochOfOffset returns the epoch of the segment that holds the offset", () => {
  assert.deepEqual([0, 2, 3, 8, 9, 12].map((offset) => epochOfOffset(segments, offset)), [1, 1, 3, 3, 4, 4]);
});

Deno.test("withMergedEpochs omits the epochs that retention or a restore has taken from the log", () => {
  const starts = (...pairs: number[][]) => pairs.map(([epoch, baseOffset]) => ({ epoch, baseOffset }));
  assert.deepEqual(
    withMergedEpochs(starts([2, 10], [8, 30], [8, 50]), starts([2, 5], [3, 20], [4, 30], [5, 40], [6, 60])),
    starts([2, 10], [3, 20], [8, 30], [8, 50]),
  );
});
