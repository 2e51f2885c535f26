/**
 * Transactions while the machine stops at every disk call in turn, and at calls that a seed chooses, several times in a
 * row. The rules stand in `transaction_world.ts`.
 */

import assert from "node:assert/strict";
import { TransactionWorld } from "../../../quick/coordinator/simulation/transactions/transaction_world.ts";
import { forEachSeed } from "../../../support/seeds.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";

const SEEDS = 150;

const clients = [
  { id: "old", protocol: 1 },
  { id: "new", protocol: 2 },
  { id: "newer", protocol: 2 },
] as const;

/** Starts after a crash; the machine may stop again at some call of that, too. */
async function restarted(world: TransactionWorld): Promise<void> {
  await world.crash();
  await world.start();
}

async function runSeed(seed: number): Promise<void> {
  const random = new SeededRandom(seed);
  const world = new TransactionWorld(random, clients);
  await world.start();
  for (let crashes = random.between(1, 4); crashes > 0; crashes--) {
    world.disk.crashAfter(world.disk.operations + random.between(1, 250));
    if (!world.disk.crashed) await world.work(random.between(1, 6));
    await world.crash();
    // The next start may be cut short as well.
    if (random.chance(0.3)) {
      world.disk.crashAfter(random.between(1, 120));
      await world.start();
      await world.crash();
    }
    await world.start();
  }
  await world.finish();
  await world.check();
}

Deno.test("Transactions are atomic and eventually complete under random faults", async () => {
  await forEachSeed(SEEDS, runSeed);
});

for (const protocol of [1, 2] as const) {
  Deno.test(`Transactions v${protocol} are atomic and complete after a crash at any disk call`, async () => {
    for (let call = 1;; call++) {
      const world = new TransactionWorld(new SeededRandom(7), [{ id: "only", protocol }]);
      await world.start();
      world.disk.crashAfter(world.disk.operations + call);
      await world.work(3);
      if (!world.disk.crashed) return assert.ok(call > 20, `three transactions took only ${call - 1} disk calls`);
      await restarted(world);
      await world.finish();
      await world.check();
    }
  });
}
