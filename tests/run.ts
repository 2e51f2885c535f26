/**
 * Runs test files, alone or in batches, in several processes at a time. Prints a line per process, and then a summary
 * that ends with `N passed, N failed[, N skipped]`. Exits with 0 only if none failed and some passed.
 *
 *     tests/run.ts quick | full | soak [PATH…] [FLAG…]
 *
 *     PATH        only the tests under this path; the output of a single file is shown as it comes
 *     --rest      leave out what `quick` runs
 *     --pauses    pause each test and its processes for two seconds, at random times
 *     --jobs=N    how many processes run at a time
 *
 * Other flags, such as `--filter WORD`, go to `deno test`.
 */

import { relative } from "node:path";
import { runBatch } from "./runner/batch.ts";
import type { Job, Result } from "./runner/job.ts";
import { batchesOf, planJobs, type Tier } from "./runner/plan.ts";
import { progressLine, summaryOf, totalOf } from "./runner/report.ts";

const cores = Math.min(navigator.hardwareConcurrency, 8);

const [tier, ...args] = Deno.args;
const paths = args.map((arg) => relative(".", arg)).filter(isTestPath);
const options = {
  flags: args.filter((arg) => !isTestPath(relative(".", arg)) && !/^--(rest|pauses|jobs=\d+)$/.test(arg)),
  pauses: args.includes("--pauses") || tier === "soak",
};
// Tests in real time often wait, so more of them run than there are cores.
const concurrency = Number(args.find((arg) => arg.startsWith("--jobs="))?.split("=")[1] ?? cores + 2);
const jobs = planJobs(args.includes("--rest") ? "rest" : tier as Tier, paths);
const results: Result[] = [];
let filesDone = 0;

console.log(`Running ${jobs.length} test file${jobs.length === 1 ? "" : "s"}, the longest first`);
await Promise.all([
  runQueue(batchesOf(jobs.filter((job) => !job.isBackground)), concurrency),
  runQueue(batchesOf(jobs.filter((job) => job.isBackground)), Math.min(cores, concurrency)),
]);
console.log(`\n${summaryOf(results, performance.now() / 1000)}`);
Deno.exit(totalOf(results, "failed") === 0 && totalOf(results, "passed") > 0 ? 0 : 1);

function isTestPath(path: string): boolean {
  return path.split("/")[0] === "tests";
}

async function runQueue(queue: Job[][], workers: number): Promise<void> {
  const showsOutput = jobs.length === 1;
  await Promise.all(Array.from({ length: workers }, async () => {
    for (let batch = queue.shift(); batch !== undefined; batch = queue.shift()) {
      const batchResults = await runBatch(batch, { ...options, showsOutput });
      filesDone += batch.length;
      for (const result of batchResults) {
        results.push(result);
        if (result.failed > 0 && !showsOutput) console.log(result.output);
        console.log(progressLine(result, filesDone, jobs.length));
      }
    }
  }));
}
