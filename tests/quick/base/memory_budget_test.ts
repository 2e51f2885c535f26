/** The memory limits of clients. */

import assert from "node:assert/strict";
import { FairCache, runAsClient } from "../../../lib/base/client.ts";
import { MemoryPool, MemoryReservation } from "../../../lib/base/memory_budget.ts";

Deno.test("Each greedy client gets seven eighths of what the others have left", () => {
  const pool = new MemoryPool(1024);
  for (const client of "abc") while (pool.admits(client, 1)) pool.charge(client, 1);
  assert.deepEqual([...pool.held.values(), pool.shortages], [896, 112, 14, 3]);
});

Deno.test("An item larger than its pool is admitted alone, and leaves room for other clients", () => {
  const pool = new MemoryPool(1000);
  const granted: number[] = [];
  const reservations = [0, 1, 2, 3].map(() => new MemoryReservation(pool));
  assert.deepEqual(reservations.map((one, at) => one.reserve(5000, "a", () => granted.push(at))), [
    true,
    false,
    false,
    false,
  ]);
  assert.ok(pool.admits("b", 100));
  reservations[1].release();
  reservations[0].release();
  assert.deepEqual([granted, pool.usedBytes], [[2], 5000]);
});

Deno.test("Whoever makes a shared thing grow pays for the growth", () => {
  const pool = new MemoryPool(1000);
  const reservation = new MemoryReservation(pool);
  reservation.resize(10, "a");
  reservation.resize(100, "b");
  assert.deepEqual(Object.fromEntries(pool.held), { a: 10, b: 90 });
  reservation.resize(5);
  assert.deepEqual(Object.fromEntries(pool.held), { a: 5 });
});

Deno.test("A flood of entries displaces only those of its own client", async () => {
  const cache = new FairCache<number>(10);
  await runAsClient("modest", () => Promise.resolve().then(() => cache.set("kept", 1)));
  for (let key = 0; key < 100; key++) cache.set(`${key}`, key);
  assert.deepEqual([cache.size, cache.get("kept"), cache.get("90"), cache.get("91")], [10, 1, undefined, 91]);
});

Deno.test("Large items leave room for the smaller items of their client", () => {
  const pool = new MemoryPool(1024);
  while (pool.admitsBriefly("a", 64)) pool.charge("a", 64);
  assert.ok(pool.admitsBriefly("a", 16));
});
