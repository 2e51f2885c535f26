import assert from "node:assert/strict";
import { LastRecords } from "../../../../lib/storage/compaction/last_records.ts";

/** Offsets on both sides of where one piece of bits ends and the next begins. */
const EDGE = 3 * 65_536;

Deno.test("A batch need not be decoded if all or none of its records are the last of their keys", () => {
  for (const first of [100, EDGE - 50, EDGE - 1, EDGE]) {
    for (const count of [1, 2, 31, 32, 33, 100]) {
      const records = new LastRecords(100, 1 << 20);
      const last = first + count - 1;
      assert.equal(records.verdictOn(first, last, count), "none");
      for (let offset = first; offset <= last; offset++) {
        assert.equal(records.verdictOn(first, last, count), offset === first ? "none" : "inspect");
        records.add(offset);
      }
      assert.equal(records.verdictOn(first, last, count), "all");
      records.add(last + 1);
      assert.equal(records.verdictOn(first, last, count), "all", "what is behind it does not count");
      records.delete(last);
      assert.deepEqual([records.has(first), records.has(last)], [count > 1, false]);
      assert.equal(records.verdictOn(first, last, count), count === 1 ? "none" : "inspect");
    }
  }
});

Deno.test("A compacted batch can have fewer records than offsets", () => {
  const records = new LastRecords(0, 1 << 20);
  for (const offset of [10, 17, 19]) records.add(offset);
  assert.equal(records.verdictOn(10, 19, 3), "all");
  assert.equal(records.verdictOn(10, 19, 4), "inspect");
});

Deno.test("LastRecords keeps a batch marked for decoding after the marked offset is deleted", () => {
  const records = new LastRecords(0, 1 << 20);
  records.add(5);
  records.markForInspection(5);
  records.delete(5);
  assert.equal(records.verdictOn(4, 6, 3), "inspect");
  assert.equal(records.verdictOn(6, 8, 3), "none");
});

Deno.test("LastRecords requires decoding a batch that begins before its range, or spans too many offsets", () => {
  const records = new LastRecords(100, 1 << 20);
  assert.equal(records.verdictOn(99, 101, 3), "inspect");
  assert.equal(records.verdictOn(100, 2 ** 31, 1), "inspect");
});

Deno.test("The bitmap's memory is bounded", () => {
  const records = new LastRecords(0, 1);
  assert.deepEqual([0, 70_000, 140_000, 5].map((offset) => records.add(offset)), [true, true, false, true]);
  assert.equal(records.markForInspection(140_000), false);
});
