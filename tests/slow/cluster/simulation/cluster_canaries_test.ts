/** The schedules of `cluster_schedule.ts` can be replayed, and they catch brokers that are broken on purpose. */

import assert from "node:assert/strict";
import { runSchedule } from "../../../quick/cluster/simulation/cluster_schedule.ts";
import type { Flaws } from "../../../quick/cluster/simulation/cluster_world.ts";
import { isFullSize, sized } from "../../../support/full_size.ts";

Deno.test("The cluster simulation is deterministic for a seed", async () => {
  // Names of temporary files and owner folders count on through all of this process's life.
  const run = async (seed: number) => {
    const { log, ...outcome } = await runSchedule(seed);
    return { ...outcome, log: log.join("\n").replace(/\btest-\w+|-\w+\.tmp|(?<=\.start\d+)-\w+/g, "") };
  };
  for (const seed of [1, 3, 14, 15]) assert.deepEqual(await run(seed), await run(seed));
});

const flawed: Readonly<Record<string, Flaws>> = {
  "whose clocks stand still while they are paused": { clocksStop: true },
  "that acknowledge without a session": { acknowledgesWithoutSession: true },
};

// The search may take many seeds. `failover_test.ts` catches the same flaws with a fixed schedule.
for (const [flaw, flaws] of Object.entries(isFullSize ? flawed : {})) {
  Deno.test(sized(`The cluster simulation detects brokers ${flaw}`), async () => {
    let violations = 0;
    for (let seed = 0; seed < 1000 && violations === 0; seed++) {
      const { failure } = await runSchedule(seed, flaws);
      if (failure?.name === "Violation") violations++;
      else if (failure !== null) throw failure;
    }
    assert.ok(violations > 0, "nothing was noticed");
  });
}
