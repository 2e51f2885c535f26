/** Runs one test file with `deno test`. */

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
}

export interface Result extends Outcome {
  /** For a batch, its folder and the number of its files. */
  readonly file: string;
  readonly seconds: number;
  readonly output: string;
}

export interface JobOptions {
  /** For `deno test`. */
  readonly flags: readonly string[];
  readonly pauses: boolean;
  readonly showsOutput: boolean;
}

/** Tests start brokers, clients and compilers and talk to them: all rights but native libraries and remote code. */
const rights = Object.keys(denoJson.test.permissions).map((right) => `--allow-${right}`);

/** A file that prints nothing for this long is killed, so that the run ends and names the file. */
const HUNG_MINUTES = 15;

/**
 * Never rejects because of the tests: a process that crashes or hangs counts as one failed test.
 * @param target the module for `deno test`, with its arguments
 */
export async function runJob(
  { file, environment, isBackground, checksLeaks }: Job,
  options: JobOptions,
  target = [file],
): Promise<Result> {
  const startMs = performance.now();
  const id = crypto.randomUUID();
  const [program, ...args] = [
    ...isBackground && Deno.build.os !== "windows" ? ["nice", "-n", "19"] : [],
    // `deno task check` checks the types.
    ...[Deno.execPath(), "test", "--no-check", "--no-prompt", ...rights],
    ...checksLeaks ? ["--sanitize-resources"] : [],
    ...options.flags.filter((flag) => flag !== "--no-check"),
    ...target,
  ];
  const env = { ...environment, NO_COLOR: "1", KAAS_TEST_JOB: id };
  const child = new Deno.Command(program, { args, env, stdin: "null", stdout: "piped", stderr: "piped" }).spawn();

  let isHung = false;
  const watchdog = isBackground || options.showsOutput ? undefined : setTimeout(() => {
    isHung = true;
    killAll(child, id);
  }, HUNG_MINUTES * 60_000);
  const read = async (stream: ReadableStream<BufferSource>) => {
    let text = "";
    for await (const chunk of stream.pipeThrough(new TextDecoderStream())) {
      text += chunk;
      watchdog?.refresh();
      if (options.showsOutput) process.stdout.write(chunk);
    }
    return text;
  };
  const [stdout, stderr, { success, code }] = await Promise.all([
    read(child.stdout),
    read(child.stderr),
    child.status,
    options.pauses && !isBackground && pauseAtRandom(child, id),
  ]);
  clearTimeout(watchdog);

  const output = stdout + stderr;
  const result = { ...outcomeOf(output), file, output, seconds: (performance.now() - startMs) / 1000 };
  if (result.isComplete && (success || result.failed > 0)) return result;
  const reason = isHung ? `printed nothing for ${HUNG_MINUTES} minutes` : `exited with ${code}`;
  return { ...result, failed: 1, failures: [[`${file} ${reason}`, ...output.trim().split("\n").slice(-5)].join("\n")] };
}
