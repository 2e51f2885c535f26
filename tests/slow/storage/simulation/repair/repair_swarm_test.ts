/** Many schedules of loss and repair, each from its seed, held against the rules of `model.ts`. */

import assert from "node:assert/strict";
import { DiskError } from "../../../../../lib/volume/disk/disk.ts";
import { forEachSeed, isReplay } from "../../../../support/seeds.ts";
import { SeededRandom } from "../../../../support/simulation/seeded_random.ts";
import { withOverrides } from "../../../../support/volumes/intercept.ts";
import { type Rule, Violation } from "./model.ts";
import { runSchedule } from "./schedule.ts";
import { type Flaws, World } from "./world.ts";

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

Deno.test("The simulation of repairs is deterministic for a seed", async () => {
  const traceOf = (seed: number) => runSchedule(seed).catch((error) => error.cause);
  for (let seed = 0; seed < 20; seed++) assert.deepEqual(await traceOf(seed), await traceOf(seed));
});

Deno.test("The simulation of repairs reaches the work that kaas may refuse for a damaged log", async () => {
  const wanted = new Set([
    "backup succeeded",
    "segment healed",
    "tiering removed",
    "undelete succeeded",
    "clone succeeded",
    "erasure succeeded",
  ]);
  for (let seed = 0; seed < SEEDS && wanted.size > 0; seed++) {
    const trace = await runSchedule(seed).then((lines) => lines.join("\n"), (error) => error.cause);
    for (const text of wanted) if (trace.includes(text)) wanted.delete(text);
  }
  assert.deepEqual([...wanted], []);
});

Deno.test("Health recovers without a request when the cause of a failed takeover has gone", async () => {
  const world = new World(new SeededRandom(1), {}, false, {});
  await world.start();
  await world.log();
  world.kill();
  const untilMs = world.clock.monotonicMs() + 3000;
  world.faults = [{
    file: null,
    operations: ["open"],
    kind: "permission",
    probability: 1,
    victims: ["broker"],
    untilMs,
  }];
  await world.start();
  assert.match(world.problems.join(), /cannot be opened/);
  await world.pass(8000);
  assert.deepEqual(world.problems, []);
  world.kill();
});

const isCopy = (path: string) => path.includes(".cut-");
const isRequest = (path: string) => /(given-up|loss-accepted)\.json$/.test(path);

const canaries: Readonly<Partial<Record<Rule, readonly [string, Flaws]>>> = {
  truth: ["lists no aborted transactions", { listsNoAborts: true }],
  preservation: ["keeps no copy of what it replaces", {
    wrapDisk: (disk) =>
      withOverrides(disk, {
        link: async (from, to) => await (isCopy(to) ? (await disk.open(to, "create")).close() : disk.link(from, to)),
        rename: (from, to) => isCopy(to) ? disk.remove(from) : disk.rename(from, to),
      }),
  }],
  honesty: ["always calls itself healthy", { hidesProblems: true }],
  recovery: ["ignores kaas repair", {
    wrapDisk: (disk) =>
      withOverrides(disk, {
        readFile: (path) =>
          isRequest(path) ? Promise.reject(new DiskError("not-found", "read", path)) : disk.readFile(path),
      }),
  }],
};

for (const [rule, [flaw, flaws]] of Object.entries(canaries)) {
  Deno.test(`The simulation of repairs detects a broker that ${flaw}`, async () => {
    for (let seed = 0; seed < CANARY_SEEDS; seed++) {
      const error = await runSchedule(seed, flaws).catch((error) => error);
      if (!(error instanceof Violation && error.rule === rule)) continue;
      // The flaw must be the cause.
      if (await runSchedule(seed).then(() => true, () => false)) return;
    }
    assert.fail(`no violation of ${rule} in ${CANARY_SEEDS} schedules`);
  });
}
