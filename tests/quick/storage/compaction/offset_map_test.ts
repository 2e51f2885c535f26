import assert from "node:assert/strict";
import { MAP_FULL, OffsetMap } from "../../../../lib/storage/compaction/offset_map.ts";

const encoder = new TextEncoder();
const noPace = { moved: () => {}, isDue: () => false, pause: () => Promise.resolve() };

function table(maxBytes: number, loadFactor = 0.9): OffsetMap {
  return new OffsetMap({ maxBytes, loadFactor, secret: [0x1234567, 0x89abcdef] });
}

async function put(keys: OffsetMap, key: string, offset: number): Promise<boolean> {
  if (keys.isCrowded) await keys.grow(noPace);
  const bytes = encoder.encode(`<${key}>`);
  return keys.put(bytes, 1, bytes.length - 2, offset) !== MAP_FULL;
}

function get(keys: OffsetMap, key: string): number {
  const bytes = encoder.encode(`[[${key}]]`);
  return keys.get(bytes, 2, bytes.length - 4);
}

Deno.test("OffsetMap returns the latest offset for keys of any length, and -1 for unknown keys", async () => {
  const keys = table(1 << 20);
  const names = Array.from({ length: 5_000 }, (_, i) => "k".repeat(i % 40) + i);
  for (const [i, name] of names.entries()) assert.ok(await put(keys, name, i));
  for (const [i, name] of names.entries()) if (i % 3 === 0) await put(keys, name, 10_000 + i);
  assert.equal(keys.size, 5_000);
  for (const [i, name] of names.entries()) assert.equal(get(keys, name), i % 3 === 0 ? 10_000 + i : i);
  assert.deepEqual([get(keys, ""), get(keys, "unknown")], [-1, -1]);
  await put(keys, "", 7);
  assert.equal(get(keys, ""), 7);
});

Deno.test("OffsetMap never lowers an offset, and returns the previous one", () => {
  const keys = table(10_000);
  const a = encoder.encode("a");
  assert.deepEqual([9, 3, 12].map((offset) => keys.put(a, 0, 1, offset)), [-1, 9, 9]);
  assert.equal(get(keys, "a"), 12);
});

Deno.test("A full OffsetMap rejects new keys, still finds existing ones, and stays within its size", async () => {
  for (const maxBytes of [1, 1_024, 100_000]) {
    const keys = table(maxBytes);
    let taken = 0;
    while (await put(keys, `key ${taken}`, taken)) taken++;
    assert.ok(taken >= 1 && taken === keys.size);
    assert.ok(keys.bytes * 1.5 <= Math.max(maxBytes, 72), `${keys.bytes} bytes of ${maxBytes}`);
    assert.ok(taken * 24 >= maxBytes * 0.55 || maxBytes < 100, `${taken} keys in ${maxBytes} bytes`);
    assert.equal(await put(keys, "key 0", 1_000_000), true);
    assert.deepEqual([get(keys, "key 0"), get(keys, `key ${taken}`)], [1_000_000, -1]);
  }
});

Deno.test("A load factor of 1 still leaves a free slot, so that every search ends", async () => {
  const keys = table(2_000, 1);
  for (let i = 0; i < 200; i++) await put(keys, `key ${i}`, i);
  assert.equal(get(keys, "not there"), -1);
});

Deno.test("OffsetMap yields to the event loop while it grows", async () => {
  const keys = table(10_000_000);
  let rests = 0;
  const pace = { moved: () => {}, isDue: () => true, pause: () => Promise.resolve(void rests++) };
  for (let i = 0; i < 30_000; i++) {
    if (keys.isCrowded) await keys.grow(pace);
    const bytes = encoder.encode(`key ${i}`);
    keys.put(bytes, 0, bytes.length, i);
  }
  assert.ok(rests > 5, `${rests} rests`);
  assert.equal(get(keys, "key 29999"), 29_999);
});
