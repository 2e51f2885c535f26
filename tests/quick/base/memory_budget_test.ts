/** The memory limits of clients. */

import assert from "node:assert/strict";
import { FairCache, runAsClient } from "../../../lib/base/client.ts";
import { MemoryPool, MemoryReservation } from "../../../lib/base/memory_budget.ts";

Deno.test("MemoryPool admits a client up to seven eighths of what the other clients have left", () => {
  const pool = new MemoryPool(1024);
  for (const client of "abc") while (pool.admits(client, 1)) pool.charge(client, 1);
  assert.deepEqual([...pool.held.values(), pool.shortages], [896, 112, 14, 3]);
});

Deno.test("MemoryPool admits a client's oversized reservations one at a time, and still admits other clients", () => {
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

Deno.test("MemoryReservation charges its growth to the client that resizes it", () => {
  const pool = new MemoryPool(1000);
  const reservation = new MemoryReservation(pool);
  reservation.resize(10, "a");
  reservation.resize(100, "b");
  assert.deepEqual(Object.fromEntries(pool.held), { a: 10, b: 90 });
  reservation.resize(5);
  assert.deepEqual(Object.fromEntries(pool.held), { a: 5 });
});

Deno.test("FairCache evicts only the entries of the client that floods it", async () => {
  const cache = new FairCache<number>(10);
  await runAsClient("modest", () => Promise.resolve().then(() => cache.set("kept", 1)));
  for (let key = 0; key < 100; key++) cache.set(`${key}`, key);
  assert.deepEqual([cache.size, cache.get("kept"), cache.get("90"), cache.get("91")], [10, 1, undefined, 91]);
});

Deno.test("MemoryPool still admits a client's small items when it refuses its large ones", () => {
  const pool = new MemoryPool(1024);
  while (pool.admitsBriefly("a", 64)) pool.charge("a", 64);
  assert.ok(pool.admitsBriefly("a", 16));
});
