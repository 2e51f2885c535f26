/**
 * Runs schedules without stopping at a failure, and exits with 1 if any has failed.
 *
 *     deno run -A tests/slow/storage/simulation/repair/run_seeds.ts 0-24999    one line for each failing seed
 *     deno run -A tests/slow/storage/simulation/repair/run_seeds.ts 42         the trace of one seed
 */

import { runSchedule } from "./schedule.ts";

const range = /^(\d+)(?:-(\d+))?$/.exec(Deno.args.join(" "));
if (range === null || Number(range[2]) < Number(range[1])) {
  console.error("usage: run_seeds.ts SEED | FIRST-LAST");
  Deno.exit(2);
}
const first = Number(range[1]);
const count = Number(range[2] ?? first) - first + 1;
const printsTrace = range[2] === undefined;
const startMs = performance.now();
let failures = 0;
let seed = first;
addEventListener("unhandledrejection", () => console.log(`${seed} ends the run`));
addEventListener("error", () => console.log(`${seed} ends the run`));
for (; seed < first + count; seed++) {
  try {
    const trace = await runSchedule(seed);
    if (printsTrace) console.log(trace.join("\n"));
  } catch (error) {
    failures++;
    if (printsTrace) console.log((error as Error).cause);
    console.log(`${seed} ${String(error).replaceAll("\n", " ")}`);
  }
}
console.error(
  `${failures} of ${count} seeds failed, ${((performance.now() - startMs) / count).toFixed(1)} ms per seed`,
);
Deno.exit(failures > 0 ? 1 : 0);
