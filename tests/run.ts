/**
 * Runs test files, alone or in batches, in several processes at a time. Prints a line per process, and then a summary
 * that ends with `N passed, N failed[, N skipped]`. Exits with 0 only if none failed and some passed.
 *
 *     tests/run.ts quick | ci | full | release | soak [PATH…] [FLAG…]
 *
 *     PATH         only the tests under this path; the output of a single file is shown as it comes
 *     --pauses     pause each test and its processes for two seconds, at random times
 *     --coverage   collect coverage in ./coverage, and report it at the end
 *     --jobs=N     how many processes run at a time
 *     --timeout=N  the time limit of each process in minutes, for a run with more seeds or longer fuzzing
 *     --minutes=N  `soak` starts another round of fresh seeds until this time is over, or a test fails; 60 by default.
 *                  With 60 or more, the hour of `long_use_test.ts` runs beside the rounds
 *
 * Other flags, such as `--filter WORD`, go to `deno test`.
 */

import { relative, sep } from "node:path";
import { pathToFileURL } from "node:url";
import { runBatch } from "./runner/batch.ts";
import type { Job, Result } from "./runner/job.ts";
import { batchesOf, LONG_USE, needsAllCores, planJobs, type Tier } from "./runner/plan.ts";
import { progressLine, summaryOf, totalOf } from "./runner/report.ts";

const cores = Math.min(navigator.hardwareConcurrency, 8);

/**
 * Tests in real time often wait, so more of them run than there are cores. The slower suites start clusters and JVMs,
 * which miss their deadlines when too many share a core.
 */
const EXTRA_JOBS: Record<Tier, number> = { quick: 2, soak: 2, ci: 1, full: 1, release: 0 };

const [tier, ...args] = Deno.args;
const paths = args.map(inRepository).filter(isTestPath);
const options = {
  flags: args.filter((arg) =>
    !isTestPath(inRepository(arg)) && !/^--(pauses|(jobs|minutes|timeout)=[\d.]+)$/.test(arg)
  ),
  pauses: args.includes("--pauses") || tier === "soak",
};
const hasCoverage = args.includes("--coverage");
// Each process would otherwise write a report of its own.
if (hasCoverage) options.flags.push("--coverage-raw-data-only");
const concurrency = numberOf("--jobs") ?? cores + EXTRA_JOBS[tier as Tier];
const results: Result[] = [];

await (tier === "soak" ? soak(numberOf("--minutes") ?? 60) : runJobs(plan()));
if (hasCoverage) reportCoverage();
console.log(`\n${summaryOf(results, performance.now() / 1000)}`);
Deno.exit(totalOf(results, "failed") === 0 && totalOf(results, "passed") > 0 ? 0 : 1);

function plan(): Job[] {
  return planJobs(tier as Tier, paths).map((job) => ({
    ...job,
    limitMinutes: numberOf("--timeout") ?? job.limitMinutes,
  }));
}

async function soak(minutes: number): Promise<void> {
  const hour = plan().filter(({ file }) => file === LONG_USE && (minutes >= 60 || paths.includes(file)));
  const runningHour = hour.length > 0 && runJobs(hour);
  do {
    const round = plan().filter(({ file }) => file !== LONG_USE);
    if (round.length === 0) break;
    await runJobs(round);
  } while (performance.now() < minutes * 60_000 && totalOf(results, "failed") === 0);
  await runningHour;
}

/** Prints a table, and writes the pages in coverage/html. */
function reportCoverage(): void {
  for (const format of [[], ["--html"]]) {
    const args = ["coverage", `--include=^${pathToFileURL(Deno.cwd())}/(lib|cli)/`, ...format];
    const { success } = new Deno.Command(Deno.execPath(), { args, stdout: "inherit", stderr: "inherit" }).outputSync();
    if (!success) throw new Error("deno coverage failed");
  }
}

/** Returns a path as the runner spells it on every system: relative, and with slashes. */
function inRepository(path: string): string {
  return relative(".", path).replaceAll(sep, "/");
}

function isTestPath(path: string): boolean {
  return path.split("/")[0] === "tests";
}

function numberOf(flag: string): number | undefined {
  const arg = args.find((arg) => arg.startsWith(`${flag}=`));
  return arg === undefined ? undefined : Number(arg.slice(flag.length + 1));
}

async function runJobs(jobs: readonly Job[]): Promise<void> {
  const showsOutput = jobs.length === 1;
  let filesDone = 0;
  const work = async (queue: Job[][]) => {
    for (let batch = queue.shift(); batch !== undefined; batch = queue.shift()) {
      const batchResults = await runBatch(batch, { ...options, showsOutput });
      filesDone += batch.length;
      for (const result of batchResults) {
        results.push(result);
        if (result.failed > 0 && !showsOutput) console.log(result.output);
        console.log(progressLine(result, filesDone, jobs.length));
      }
    }
  };
  console.log(`Running ${jobs.length} test file${jobs.length === 1 ? "" : "s"}, the longest first`);
  const runQueue = (name: ReturnType<typeof queueOf>, processes: number) => {
    const queue = batchesOf(jobs.filter((job) => queueOf(job) === name));
    return Promise.all(Array.from({ length: processes }, () => work(queue)));
  };
  await Promise.all([runQueue("in real time", concurrency), runQueue("simulated", Math.min(cores, concurrency))]);
  await runQueue("alone", 1);
}

function queueOf({ file, isBackground }: Job) {
  if (tier === "release" && needsAllCores(file)) return "alone";
  return isBackground ? "simulated" : "in real time";
}
