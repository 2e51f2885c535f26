/** Many schedules of one partition's life, each from its seed, held against the rules of `storage_history.ts`. */

import assert from "node:assert/strict";
import { forEachSeed, isReplay, seeds } from "../../../support/seeds.ts";
import { runSchedule } from "./storage_schedule.ts";

const SEEDS = 200;

Deno.test("Acknowledged batches survive random fault schedules", async () => {
  let total = 0;
  await forEachSeed(SEEDS, async (seed) => {
    total += (await runSchedule(seed, { failed: console.error })).acknowledgedBatches;
  });
  assert.ok(isReplay || total > seeds(SEEDS).length, `only ${total} batches were acknowledged`);
});
