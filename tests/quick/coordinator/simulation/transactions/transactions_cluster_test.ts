/**
 * Transactions over several brokers that are killed and whose duties move, from seeds. The rules stand in
 * `transaction_rules.ts`.
 */

import assert from "node:assert/strict";
import { forEachSeed } from "../../../../support/seeds.ts";
import { SeededRandom } from "../../../../support/simulation/seeded_random.ts";
import { TransactionCluster } from "./transaction_cluster.ts";

const SEEDS = 10;
const NODES = 3;

const clients = [
  { id: "old", protocol: 1 },
  { id: "elder", protocol: 1 },
  { id: "new", protocol: 2 },
  { id: "newer", protocol: 2 },
] as const;

async function runSeed(seed: number): Promise<TransactionCluster> {
  const random = new SeededRandom(seed);
  const cluster = new TransactionCluster(random, clients, NODES);
  await cluster.start();
  await cluster.work(random.between(5, 15), async () => {
    if (random.chance(0.1)) cluster.clock.jumpWall(random.pick([-30, -3, 3, 30]) * 3_600_000);
    if (random.chance(0.7)) return await cluster.move();
    const id = random.below(NODES);
    if (random.chance(0.3)) await cluster.depose(id);
    else cluster.kill(id);
    await cluster.restart(id);
  });
  await cluster.finish();
  await cluster.check();
  return cluster;
}

Deno.test("Transactions across brokers stay atomic and complete when brokers die and leaders move", async () => {
  let committed = 0;
  let asked = 0;
  await forEachSeed(SEEDS, async (seed) => {
    const { attempts } = await runSeed(seed);
    committed += attempts.filter((one) => one.asked === "commit" && one.acknowledged).length;
    asked += attempts.filter((one) => one.asked === "commit").length;
  });
  assert.ok(committed > asked / 4, `only ${committed} of ${asked} commits were acknowledged`);
});
