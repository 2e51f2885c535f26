/** Runs one test file with `deno test`. */

import { setTimeout as sleep } from "node:timers/promises";
import denoJson from "../../deno.json" with { type: "json" };
import { killAll, pauseAtRandom } from "./signals.ts";
import { type Outcome, outcomeOf } from "./test_output.ts";

export interface Job {
  readonly file: string;
  readonly environment: Readonly<Record<string, string>>;
  /** A simulation needs much CPU and no real time, so it runs at the lowest priority and is never paused. */
  readonly isBackground: boolean;
  /** Whether a test fails if it leaves a file, socket or timer open. */
  readonly checksLeaks?: boolean;
  /** Runs only the tests whose names contain this text or `/pattern/`, unless the command line has a filter of its own. */
  readonly filter?: string;
  /** After this time, the job and all its processes are killed. */
  readonly limitMinutes: number;
}

export interface Result extends Outcome {
  /** For a batch, its folder and the number of its files. */
  readonly file: string;
  readonly seconds: number;
  readonly output: string;
  readonly hasTimedOut: boolean;
}

export interface JobOptions {
  /** For `deno test`. */
  readonly flags: readonly string[];
  readonly pauses: boolean;
  readonly showsOutput: boolean;
}

/** Tests start brokers, clients and compilers and talk to them: all rights but native libraries and remote code. */
const rights = Object.keys(denoJson.test.permissions).map((right) => `--allow-${right}`);

const MAX_TIMER_MS = 2 ** 31 - 1;

/**
 * Never rejects because of the tests: a process that crashes or hangs counts as one failed test.
 * @param target the module for `deno test`, with its arguments
 */
export async function runJob(
  { file, environment, isBackground, checksLeaks, filter, limitMinutes }: Job,
  options: JobOptions,
  target = [file],
): Promise<Result> {
  const startMs = performance.now();
  const id = crypto.randomUUID();
  const usesFilter = filter !== undefined && !options.flags.some((flag) => flag.startsWith("--filter"));
  const [program, ...args] = [
    ...isBackground && Deno.build.os !== "windows" ? ["nice", "-n", "19"] : [],
    // `deno task check` checks the types.
    ...[Deno.execPath(), "test", "--no-check", "--no-prompt", ...rights],
    ...checksLeaks ? ["--sanitize-resources"] : [],
    ...usesFilter ? [`--filter=${filter}`] : [],
    ...options.flags.filter((flag) => flag !== "--no-check"),
    ...target,
  ];
  const env = { ...environment, NO_COLOR: "1", KAAS_TEST_JOB: id };
  const killer = new AbortController();
  const child = new Deno.Command(program, {
    args,
    env,
    signal: killer.signal,
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
  }).spawn();

  const printed = { stdout: "", stderr: "" };
  const read = async (stream: keyof typeof printed) => {
    for await (const chunk of child[stream].pipeThrough(new TextDecoderStream())) {
      printed[stream] += chunk;
      if (options.showsOutput) process.stdout.write(chunk);
    }
  };
  const ending = Promise.all([
    // A process that the test has left behind would keep the pipes open, and take CPU time from later jobs.
    child.status.finally(() => killAll(id)),
    read("stdout"),
    read("stderr"),
    options.pauses && !isBackground && pauseAtRandom(child, id),
  ]);
  const [status] = await Promise.race([
    ending,
    sleep(Math.min(limitMinutes * 60_000, MAX_TIMER_MS), [null], { ref: false }),
  ]);
  const hasTimedOut = status === null;
  if (hasTimedOut) {
    // Nothing waits for these processes, because even SIGKILL may not end one that is inside a hung file system.
    killer.abort();
    killAll(id);
  }

  const output = `${printed.stdout}\n${printed.stderr}`;
  const result = { ...outcomeOf(output), file, output, hasTimedOut, seconds: (performance.now() - startMs) / 1000 };
  if (usesFilter && result.isComplete && result.passed + result.failed === 0) {
    return { ...result, failed: 1, failures: [`${file} ran no test whose name contains "${filter}"`] };
  }
  if (!hasTimedOut && result.isComplete && (status.success || result.failed > 0)) return result;
  const reason = hasTimedOut ? `timed out after ${limitMinutes} minutes` : `exited with ${status.code}`;
  const place = result.running.length > 0 ? `in "${result.running.join(" ... ")}"` : "outside its tests";
  const failure = [`${file} ${reason} ${place}; no later test ran`, ...output.trim().split("\n").slice(-5)].join("\n");
  return { ...result, failed: result.failed + 1, failures: [...result.failures, failure] };
}
