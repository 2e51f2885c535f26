/** Random lives of topics beside a model; see `life/model.ts`. */

import { forEachSeed, isReplay } from "../../support/seeds.ts";
import { Life } from "./life/life.ts";

const WEIGHTS = {
  write: 3,
  transact: 2,
  compact: 2,
  deleteRecords: 1,
  erase: 6,
  addPartition: 1,
  delete: 1,
  recreate: 2,
  undelete: 3,
  snapshot: 3,
  backUp: 2,
  clone: 2,
  restore: 5,
  rewind: 1,
  crash: 1,
  crashWhileErasing: 1,
  crashWhileReplacing: 3,
  switchBackups: 1,
  follow: 1,
  promote: 1,
  restoreCluster: 1,
  rollBack: 2,
  loseList: 1,
};
const CHOICES = Object.entries(WEIGHTS).flatMap(([step, weight]) => Array(weight).fill(step));
const STEPS = 16;

Deno.test("Clients, previews and receipts agree with the model after each step of a topic's life", () =>
  forEachSeed(6, async (seed) => {
    await using life = new Life(seed);
    await life.begin();
    const steps: string[] = [];
    try {
      while (steps.length < STEPS) {
        steps.push(life.random.pick(CHOICES));
        if (isReplay) console.log(`--- ${steps.at(-1)}`);
        await life[steps.at(-1)!]();
        await life.assertServed();
      }
    } catch (cause) {
      throw new Error(`after ${steps.join(", ")}: ${cause}`, { cause });
    }
  }));
