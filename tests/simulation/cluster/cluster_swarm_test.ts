/**
 * Many schedules of `cluster_schedule.ts`, on all cores. `KAAS_TEST_CLUSTER_SEEDS` sets how many seeds run,
 * `KAAS_TEST_SEED` runs one alone and prints its log.
 */

import assert from "node:assert/strict";
import { runSchedule } from "./cluster_schedule.ts";
import type { SeedOutcome } from "./cluster_worker.ts";
import type { Flaws } from "./cluster_world.ts";

const SEEDS = Number(Deno.env.get("KAAS_TEST_CLUSTER_SEEDS") ?? 10_000);
const ONE_SEED = Deno.env.get("KAAS_TEST_SEED");

if (ONE_SEED !== undefined) {
  Deno.test("A seed alone", async () => {
    const { log, failure } = await runSchedule(Number(ONE_SEED));
    console.log(log.join("\n"));
    if (failure !== null) throw failure;
  });
} else {
  Deno.test("Whatever happens to several brokers, there is one history, and it keeps what was acknowledged", async () => {
    const startedMs = performance.now();
    const outcomes = await runAll(SEEDS);
    const seconds = (performance.now() - startedMs) / 1000;
    const acknowledged = outcomes.reduce((sum, outcome) => sum + outcome.acknowledged, 0);
    const failures = outcomes.filter(({ failure }) => failure !== null).sort((a, b) => a.seed - b.seed);
    console.log(`${outcomes.length} seeds in ${seconds.toFixed(0)} s, ${acknowledged} records acknowledged`);
    for (const { seed, failure } of failures.slice(0, 3)) {
      console.error(`${failure}\n\nreproduce with KAAS_TEST_SEED=${seed}\n`);
    }
    assert.deepEqual(failures.map(({ seed }) => seed), [], "seeds that failed");
    assert.ok(acknowledged > 5 * outcomes.length, `only ${acknowledged} records were acknowledged`);
  });
}

Deno.test("A schedule of brokers is the same each time its seed is run", async () => {
  // Names of temporary files count on through all of this process's life.
  const run = async (seed: number) => {
    const { log, ...outcome } = await runSchedule(seed);
    return { ...outcome, log: log.join("\n").replace(/-\w+\.tmp/g, "") };
  };
  for (const seed of [1, 3, 14, 15]) assert.deepEqual(await run(seed), await run(seed));
});

const flawed: Readonly<Record<string, Flaws>> = {
  "whose clocks stand still while they are paused": { clocksStop: true },
  "that acknowledge without a session": { acknowledgesWithoutSession: true },
};

for (const [flaw, flaws] of Object.entries(flawed)) {
  Deno.test(`Brokers ${flaw} are caught`, async () => {
    let violations = 0;
    for (let seed = 0; seed < 1000 && violations === 0; seed++) {
      const { failure } = await runSchedule(seed, flaws);
      if (failure?.name === "Violation") violations++;
      else if (failure !== null) throw failure;
    }
    assert.ok(violations > 0, "nothing was noticed");
  });
}

/** Runs seeds from 0 on, each core's thread one after the other. A thread ends when there is none left for it. */
async function runAll(count: number): Promise<SeedOutcome[]> {
  const outcomes: SeedOutcome[] = [];
  let next = 0;
  const threads = Array.from({ length: Math.min(count, navigator.hardwareConcurrency) }, async () => {
    const worker = new Worker(new URL("./cluster_worker.ts", import.meta.url), { type: "module" });
    try {
      while (next < count) {
        const answer = Promise.withResolvers<SeedOutcome>();
        worker.onmessage = ({ data }) => answer.resolve(data);
        worker.onerror = (event) => {
          event.preventDefault();
          answer.reject(new Error(`a thread failed: ${event.message}`));
        };
        worker.postMessage(next++);
        outcomes.push(await answer.promise);
      }
    } finally {
      worker.terminate();
    }
  });
  await Promise.all(threads);
  return outcomes;
}
