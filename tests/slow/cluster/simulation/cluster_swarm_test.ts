/** Many schedules of `cluster_schedule.ts`, each from its seed. */

import assert from "node:assert/strict";
import { runSchedule } from "../../../quick/cluster/simulation/cluster_schedule.ts";
import { forEachSeed, isReplay, seeds } from "../../../support/seeds.ts";

const SEEDS = 200;

// Schedules throw thousands of expected errors, and their stacks are costly.
if (!isReplay) Error.stackTraceLimit = 0;

Deno.test("Under random faults, brokers agree on one history that has all acknowledged records", async () => {
  let total = 0;
  await forEachSeed(SEEDS, async (seed) => {
    const { acknowledged, log, failure } = await runSchedule(seed);
    if (isReplay || failure !== null) console.log(log.join("\n"));
    if (failure !== null) throw failure;
    total += acknowledged;
  });
  assert.ok(isReplay || total > 5 * seeds(SEEDS).length, `only ${total} records were acknowledged`);
});
