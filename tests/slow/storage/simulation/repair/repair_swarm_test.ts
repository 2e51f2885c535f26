/** Many schedules of loss and repair, each from its seed, held against the rules of `model.ts`. */

import assert from "node:assert/strict";
import { GIVEN_UP_NAME } from "../../../../../lib/partition_state.ts";
import { DiskError } from "../../../../../lib/volume/disk/disk.ts";
import { forEachSeed, isReplay } from "../../../../support/seeds.ts";
import { withOverrides } from "../../../../support/volumes/intercept.ts";
import { type Rule, Violation } from "./model.ts";
import { runSchedule } from "./schedule.ts";
import type { Flaws } from "./world.ts";

const SEEDS = 600;
/** A flaw that so many schedules do not show would stay unnoticed. */
const CANARY_SEEDS = 300;

Deno.test("No loss, and no attempt to repair it, makes things worse", async () => {
  await forEachSeed(SEEDS, async (seed) => {
    const trace = await runSchedule(seed).catch((error) => {
      console.error(error.cause);
      throw error;
    });
    if (isReplay) console.log(trace.join("\n"));
  });
});

Deno.test("Schedules that once broke a rule keep all of them", async () => {
  const seeds = [
    ...[205594, 206018, 410370, 416728, 418626, 419228, 7001358],
    ...[7010650, 7134016, 7134476, 7211254, 7312836, 7314549, 7403758, 9018457, 9026159, 11012848, 13004062],
  ];
  for (const seed of seeds) await runSchedule(seed);
});

Deno.test("The simulation of repairs is deterministic for a seed", async () => {
  for (const seed of [3, 14, 15]) assert.deepEqual(await runSchedule(seed), await runSchedule(seed));
});

const canaries: Readonly<Record<Rule, readonly [string, Flaws]>> = {
  truth: ["lists no aborted transactions", { listsNoAborts: true }],
  preservation: ["keeps no copy of what it replaces", {
    wrapDisk: (disk) => withOverrides(disk, { link: async (_, to) => await (await disk.open(to, "create")).close() }),
  }],
  honesty: ["always calls itself healthy", { hidesProblems: true }],
  recovery: ["ignores kaas repair", {
    wrapDisk: (disk) =>
      withOverrides(disk, {
        readFile: (path) =>
          path.endsWith(GIVEN_UP_NAME) ? Promise.reject(new DiskError("not-found", "read", path)) : disk.readFile(path),
      }),
  }],
};

for (const [rule, [flaw, flaws]] of Object.entries(canaries)) {
  Deno.test(`The simulation of repairs detects a broker that ${flaw}`, async () => {
    for (let seed = 0; seed < CANARY_SEEDS; seed++) {
      const error = await runSchedule(seed, flaws).catch((error) => error);
      if (error instanceof Violation && error.rule === rule) return;
    }
    assert.fail(`no violation of ${rule} in ${CANARY_SEEDS} schedules`);
  });
}
