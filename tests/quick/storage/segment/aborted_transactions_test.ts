import assert from "node:assert/strict";
import { AbortedTransactions } from "../../../../lib/storage/segment/aborted_transactions.ts";

function transaction(firstOffset: number, lastOffset: number, lastStableOffset = lastOffset + 1, producerId = 7) {
  return { producerId, firstOffset, lastOffset, lastStableOffset };
}

function collect(index: AbortedTransactions, from: number, end: number): [number[], boolean] {
  const found: { firstOffset: number }[] = [];
  const done = index.collect(from, end, found as never);
  return [found.map((range) => range.firstOffset), done];
}

function sample(): AbortedTransactions {
  const index = new AbortedTransactions();
  // The second began first and was still open when the first was aborted.
  for (const entry of [transaction(5, 8, 3), transaction(3, 10), transaction(20, 25)]) index.add(entry);
  return index;
}

Deno.test("AbortedTransactions returns the transactions that overlap a range, and whether the search is complete", () => {
  assert.deepEqual(collect(sample(), 0, 3), [[], true]);
  assert.deepEqual(collect(sample(), 0, 4), [[3], true]);
  assert.deepEqual(collect(sample(), 6, 9), [[5, 3], true]);
  assert.deepEqual(collect(sample(), 9, 15), [[3], true]);
  assert.deepEqual(collect(sample(), 11, 20), [[], true]);
  assert.deepEqual(collect(sample(), 25, 30), [[20], false]);
});

Deno.test("AbortedTransactions ignores a duplicate marker", () => {
  const index = sample();
  index.add(transaction(20, 25));
  assert.equal(index.count, 3);
});

Deno.test("AbortedTransactions round-trips through its file format", () => {
  const bytes = sample().encode();
  assert.equal(bytes.byteLength, 3 * 34 + 4);
  assert.deepEqual(AbortedTransactions.decode(bytes)?.entries(), sample().entries());
  assert.equal(AbortedTransactions.decode(new AbortedTransactions().encode())?.count, 0);
});

Deno.test("AbortedTransactions detects a corrupt, truncated or empty file", () => {
  const bytes = sample().encode();
  const flipped = Array.from(bytes, (byte, at) => bytes.with(at, byte ^ 1));
  const cut = Array.from(bytes, (_, length) => bytes.subarray(0, length));
  const blank = [0, 34, bytes.length].map((length) => new Uint8Array(length));
  for (const file of [...flipped, ...blank, ...cut]) {
    assert.equal(AbortedTransactions.decode(file), null);
  }
});

Deno.test("AbortedTransactions forgets markers at or past a truncation", () => {
  const index = sample();
  index.truncate(10);
  assert.equal(index.count, 1);
});
