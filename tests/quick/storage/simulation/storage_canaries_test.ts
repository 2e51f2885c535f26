/** The schedules of `storage_schedule.ts` can be replayed, and they catch brokers that are broken on purpose. */

import assert from "node:assert/strict";
import { WithoutFence, WithoutFileSync, WithoutFolderSync } from "../../../support/simulation/flawed_disk.ts";
import { runSchedule } from "./storage_schedule.ts";
import type { Flaws } from "./storage_world.ts";

/** A flaw that so many schedules do not show would stay unnoticed. */
const CANARY_SEEDS = 300;

Deno.test("The storage simulation is deterministic for a seed", async () => {
  for (const seed of [3, 14, 15]) assert.deepEqual(await runSchedule(seed), await runSchedule(seed));
});

const flawed: Readonly<Record<string, Flaws>> = {
  "that does not sync folders": { wrapDisk: (disk) => new WithoutFolderSync(disk) },
  "that does not sync files": { wrapDisk: (disk) => new WithoutFileSync(disk) },
  "that acknowledges before the sync": { acknowledgesBeforeSync: true },
  "that acknowledges after its session": { acknowledgesAfterSession: true },
  "that does not fence": { wrapDisk: (disk) => new WithoutFence(disk) },
};

for (const [flaw, flaws] of Object.entries(flawed)) {
  Deno.test(`The storage simulation detects a broker ${flaw}`, async () => {
    let violations = 0;
    for (let seed = 0; seed < CANARY_SEEDS && violations === 0; seed++) {
      await runSchedule(seed, { flaws }).catch((error) => {
        if (error.name === "Violation") violations++;
      });
    }
    assert.ok(violations > 0, `nothing was noticed in ${CANARY_SEEDS} schedules`);
  });
}
