/**
 * Runs the tests and ends with one line that says how many there were: `N passed, N failed` or
 * `N passed, N failed, N skipped`. Exits with 0 only if none failed and some passed. Failures are repeated above
 * that line, because a whole run prints thousands of lines.
 *
 *     deno task test                    everything
 *     deno task test tests/unit         what is under the given paths
 *     deno task test --filter WORD …    flags go to `deno test`
 *
 * Suites run in stages, with up to two lanes side by side. The cluster and client suites run alone, since their short
 * sessions must not wait for a core. The simulations need much CPU and no real time, so they run all the while at the
 * lowest priority.
 */

import { type Outcome, outcomeOf } from "./support/processes/test_output.ts";

/** The folders of each lane of each stage. */
const stages = [
  [["tests/unit", "tests/conformance"], ["tests/broker", "tests/binary", "tests/package", "tests/fuzz"]],
  [["tests/cluster"]],
  [["tests/kubernetes", "tests/metrics"], ["tests/authentication", "tests/console", "tests/oracle"]],
  [["tests/clients"]],
];
const background = ["tests/simulation"];

/** Tests start brokers, clients and compilers and talk to them: all rights but native libraries and remote code. */
const rights = ["read", "write", "net", "env", "run", "sys"].map((right) => `--allow-${right}`);

async function main(args: readonly string[]): Promise<number> {
  const paths = args.filter((arg) => arg.startsWith("tests/") || arg.startsWith("./tests/"));
  const flags = args.filter((arg) => !paths.includes(arg));
  const total = paths.length > 0 ? await runTests(paths, flags) : await runAll(flags);
  for (const failure of total.failures) console.log(`${failure}\n`);
  const skipped = total.skipped > 0 ? `, ${total.skipped} skipped` : "";
  console.log(`${total.passed} passed, ${total.failed} failed${skipped}`);
  return total.failed === 0 && total.passed > 0 ? 0 : 1;
}

async function runAll(flags: readonly string[]): Promise<Outcome> {
  const empty = [...stages.flat(2), ...background].filter((folder) => !hasTests(folder));
  const foreground = Array.fromAsync(stages, (lanes) => runStage(lanes, flags));
  const outcomes = [
    await runTests(background, flags, { shownAfter: foreground, yields: true }),
    ...(await foreground).flat(),
    ...empty.map((folder) => failure(`${folder} has no tests`)),
  ];
  const sum = (kind: "passed" | "failed" | "skipped") => outcomes.reduce((total, one) => total + one[kind], 0);
  const failures = outcomes.flatMap(({ failures }) => failures);
  return { passed: sum("passed"), failed: sum("failed"), skipped: sum("skipped"), failures };
}

/** Runs lanes side by side, and shows their output one after the other. */
function runStage(lanes: readonly string[][], flags: readonly string[]): Promise<Outcome[]> {
  const running: Promise<Outcome>[] = [];
  for (const [lane, paths] of lanes.entries()) {
    running.push(runTests(paths, flags, { lane, shownAfter: running.at(-1) }));
  }
  return Promise.all(running);
}

/**
 * Runs `deno test`, shows its output, and counts by its closing line. A run without one counts as failed.
 * Its output is held back until `shownAfter` resolves. If it `yields`, other work gets the CPU first.
 * Each `lane` has its own range of ports.
 */
async function runTests(
  paths: readonly string[],
  flags: readonly string[],
  { lane = 0, shownAfter, yields = false }: { lane?: number; shownAfter?: Promise<unknown>; yields?: boolean } = {},
): Promise<Outcome> {
  const priority = yields && Deno.build.os !== "windows" ? ["nice", "-n", "19"] : [];
  const [program, ...args] = [...priority, Deno.execPath(), "test", "--no-prompt", ...rights, ...flags, ...paths];
  const child = new Deno.Command(program, {
    args,
    env: { NO_COLOR: "1", KAAS_TEST_LANE: String(lane) },
    stdin: "null",
    stdout: "piped",
    stderr: "inherit",
  }).spawn();
  const [shown, counted] = child.stdout.tee();
  const output = new Response(counted).text();
  await shownAfter;
  await shown.pipeTo(Deno.stdout.writable, { preventClose: true });
  const { success, code } = await child.status;
  const outcome = outcomeOf(await output);
  if (outcome !== null && (success || outcome.failed > 0)) return outcome;
  return { ...failure(`deno test ${paths.join(" ")} exited with ${code}`), passed: outcome?.passed ?? 0 };
}

function failure(reason: string): Outcome {
  return { passed: 0, failed: 1, skipped: 0, failures: [reason] };
}

function hasTests(folder: string): boolean {
  try {
    for (const entry of Deno.readDirSync(folder)) {
      if (entry.isFile && entry.name.endsWith("_test.ts")) return true;
      if (entry.isDirectory && hasTests(`${folder}/${entry.name}`)) return true;
    }
    return false;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return false;
    throw error;
  }
}

if (import.meta.main) Deno.exit(await main(Deno.args));
