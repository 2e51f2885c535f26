/** Many schedules of `cluster_schedule.ts`, each from its seed. */

import assert from "node:assert/strict";
import { forEachSeed, isReplay, seeds } from "../../../support/seeds.ts";
import { runSchedule } from "./cluster_schedule.ts";

const SEEDS = 100;

// Schedules throw thousands of expected errors, and their stacks are costly.
if (!isReplay) Error.stackTraceLimit = 0;

Deno.test("Whatever happens to several brokers, there is one history, and it keeps what was acknowledged", async () => {
  let total = 0;
  await forEachSeed(SEEDS, async (seed) => {
    const { acknowledged, log, failure } = await runSchedule(seed);
    if (isReplay || failure !== null) console.log(log.join("\n"));
    if (failure !== null) throw failure;
    total += acknowledged;
  });
  assert.ok(isReplay || total > 5 * seeds(SEEDS).length, `only ${total} records were acknowledged`);
});
