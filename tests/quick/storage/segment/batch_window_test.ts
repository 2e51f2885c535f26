import assert from "node:assert/strict";
import { HEADER_BYTES, setBaseOffset } from "../../../../lib/protocol/records/batch.ts";
import { emptyBatch } from "../../../../lib/protocol/records/rewrite.ts";
import { findWindow, type Window, type WindowRequest } from "../../../../lib/storage/segment/batch_window.ts";
import { batchOf } from "../support.ts";

/** Batches of the given record counts, one after the other, and where each begins. */
function log(...counts: number[]): { bytes: Uint8Array; starts: number[] } {
  const parts: number[] = [];
  const starts: number[] = [];
  let offset = 0;
  for (const count of counts) {
    const batch = batchOf(count);
    setBaseOffset(batch, 0, offset);
    offset += count;
    starts.push(parts.length);
    parts.push(...batch);
  }
  return { bytes: new Uint8Array(parts), starts: [...starts, parts.length] };
}

const { bytes, starts } = log(2, 1, 3, 2);

function find(changes: Partial<WindowRequest>, length = bytes.byteLength, of = bytes): Window {
  const all = { offset: 0, finalOffset: 100, limitOffset: 100, maxBytes: 1 << 20 };
  const segment = { previousEnd: 0, endOffset: 8, isAtEnd: length === of.length };
  return findWindow(of, length, { ...all, ...segment, ...changes });
}

Deno.test("findWindow returns the batch that contains the offset, and the following batches", () => {
  assert.deepEqual(find({}), { kind: "batches", start: 0, end: starts[4], keptEnd: starts[4], nextOffset: 8 });
  for (const [offset, first] of [[1, 0], [2, 1], [3, 2], [5, 2], [6, 3], [7, 3]]) {
    assert.deepEqual(find({ offset }), {
      kind: "batches",
      start: starts[first],
      end: starts[4],
      keptEnd: starts[4],
      nextOffset: 8,
    });
  }
  assert.deepEqual(find({ offset: 8 }), { kind: "end", previousEnd: 8 });
});

Deno.test("findWindow omits batches without records, unless a consumer needs one to reach the end", () => {
  const batches = starts.slice(0, -1).map((start, at) => bytes.subarray(start, starts[at + 1]));
  for (let emptied = 0; emptied < 16; emptied++) {
    const isEmptied = (at: number) => (emptied >> at & 1) === 1;
    const stored = batches.map((batch, at) => isEmptied(at) ? emptyBatch(batch, 0) : batch);
    for (const finalOffset of [8, 100]) {
      const buffer = new Uint8Array(stored.flatMap((batch) => [...batch]));
      const found = find({ finalOffset }, buffer.length, buffer);
      const wanted = stored.filter((_, at) => !isEmptied(at) || (at === 3 && finalOffset === 8));
      const given = found.kind === "batches" ? buffer.subarray(found.start, found.keptEnd) : [];
      assert.deepEqual([...given], wanted.flatMap((batch) => [...batch]));
    }
  }
});

Deno.test("findWindow does not take a batch with a damaged count for an empty batch", () => {
  const damaged = bytes.slice();
  damaged.fill(0, starts[1] + HEADER_BYTES - 4, starts[1] + HEADER_BYTES);
  assert.deepEqual(find({}, bytes.length, damaged), {
    kind: "batches",
    start: 0,
    end: starts[1],
    keptEnd: starts[1],
    nextOffset: 2,
  });
  assert.deepEqual(find({ offset: 2 }, bytes.length, damaged), { kind: "corrupt", start: starts[1] });
});

Deno.test("findWindow stops before the first batch past the size limit or end offset", () => {
  const second = { kind: "batches", start: 0, end: starts[2], keptEnd: starts[2], nextOffset: 3 };
  assert.deepEqual(find({ maxBytes: starts[3] - 1 }), second);
  assert.deepEqual(find({}, starts[3] - 1), second);
  assert.deepEqual(find({ limitOffset: 3 }), second);
  assert.deepEqual(find({ maxBytes: 0 }), {
    kind: "batches",
    start: 0,
    end: starts[1],
    keptEnd: starts[1],
    nextOffset: 2,
  });
  assert.deepEqual(find({ offset: 3, limitOffset: 3 }), { kind: "limit" });
});

Deno.test("findWindow reports how many bytes of an incomplete first batch are missing", () => {
  const size = starts[1];
  assert.deepEqual(find({}, size - 1), { kind: "partial", previousEnd: 0, start: 0, bytes: size });
  assert.deepEqual(find({}, 60), { kind: "partial", previousEnd: 0, start: 0, bytes: 61 });
  assert.deepEqual(find({ offset: 2 }, size - 1), { kind: "partial", previousEnd: 0, start: 0, bytes: size });
  assert.deepEqual(find({ offset: 2 }, size + 3), { kind: "partial", previousEnd: 2, start: size, bytes: 61 });
});

Deno.test("findWindow stops at bytes that are not a batch", () => {
  const damaged = new Uint8Array(bytes);
  damaged[starts[2] + 16] = 7;
  assert.deepEqual(find({}, damaged.byteLength, damaged), {
    kind: "batches",
    start: 0,
    end: starts[2],
    keptEnd: starts[2],
    nextOffset: 3,
  });
  for (const offset of [3, 6]) {
    assert.deepEqual(find({ offset }, damaged.byteLength, damaged), { kind: "corrupt", start: starts[2] });
  }
});

Deno.test("findWindow ends before a batch with any flipped bit in its base offset", () => {
  for (const start of starts.slice(0, -1)) {
    for (let bit = 0; bit < 64; bit++) {
      const damaged = bytes.slice();
      damaged[start + (bit >> 3)] ^= 1 << (bit & 7);
      const window = find({}, damaged.length, damaged);
      assert.deepEqual([window.kind, window.end ?? 0], [start === 0 ? "corrupt" : "batches", start], `bit ${bit}`);
    }
  }
});

Deno.test("findWindow accepts a gap left by compaction, but no overlap next to one", () => {
  const compacted = bytes.slice(starts[1]);
  const { length } = compacted;
  assert.deepEqual(find({}, length, compacted), {
    kind: "batches",
    start: 0,
    end: length,
    keptEnd: length,
    nextOffset: 8,
  });
  setBaseOffset(compacted, 0, 6);
  assert.deepEqual(find({}, length, compacted), { kind: "corrupt", start: 0 });
});
