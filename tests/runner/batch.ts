/**
 * Runs the test files of one folder in one process. Loading and compiling the broker takes longer than most files' tests.
 *
 * Invariant: a batch that fails is never reported as passed, even if each of its files passes alone.
 */

import { dirname } from "node:path/posix";
import { type Job, type JobOptions, type Result, runJob } from "./job.ts";

const BATCH_MODULE = `${import.meta.dirname}/batch_module.ts`;

/** The jobs must differ only in their files. Returns one result for all, unless their process ended early. */
export async function runBatch(jobs: readonly Job[], options: JobOptions): Promise<Result[]> {
  if (jobs.length === 1) return [await runJob(jobs[0], options)];
  const files = jobs.map(({ file }) => file);
  const name = `${commonFolder(files)}/ (${files.length} files)`;
  const together = await runJob({ ...jobs[0], file: name }, options, [BATCH_MODULE, "--", ...files]);
  if (together.hasTimedOut || (together.isComplete && !together.hasUncaughtError)) return [together];

  // A crash or an uncaught error names no file, and cancels the tests of the files that follow.
  const alone: Result[] = [];
  for (const job of jobs) alone.push(await runJob(job, options));
  if (alone.some(({ failed }) => failed > 0)) return alone;
  return [...alone, { ...together, passed: 0, failed: 1, skipped: 0, tests: [] }];
}

function commonFolder(files: readonly string[]): string {
  let folder = dirname(files[0]);
  while (!files.every((file) => file.startsWith(folder))) folder = dirname(folder);
  return folder;
}
