/**
 * Runs the tests and ends with one line that says how many there were: `N passed, N failed` or
 * `N passed, N failed, N skipped`. Exits with 0 only if none failed and some passed.
 *
 *     deno task test                    everything
 *     deno task test tests/unit         what is under the given paths
 *     deno task test --filter WORD …    flags go to `deno test`
 *
 * Test files come in groups: those that need nothing but files and loopback sockets run together, so that types are
 * checked and modules loaded once; each suite that starts programs of its own runs alone, for the machine's sake.
 * The simulations need much CPU and no real time, so they run at the lowest priority while the other suites wait.
 */

/** Folders of suites, in the order they run: what fails fast comes first. */
const groups = [
  ["tests/unit", "tests/conformance", "tests/broker"],
  ["tests/binary", "tests/package"],
  ["tests/cluster"],
  ["tests/metrics"],
  ["tests/kubernetes"],
  ["tests/authentication"],
  ["tests/console"],
  ["tests/fuzz"],
  ["tests/oracle"],
  ["tests/clients"],
];

const background = ["tests/simulation"];

/** Tests start brokers, clients and compilers and talk to them: all rights but native libraries and remote code. */
const rights = ["read", "write", "net", "env", "run", "sys"].map((right) => `--allow-${right}`);

interface Counts {
  passed: number;
  failed: number;
  skipped: number;
}

async function main(args: readonly string[]): Promise<number> {
  const paths = args.filter((arg) => arg.startsWith("tests/") || arg.startsWith("./tests/"));
  const flags = args.filter((arg) => !paths.includes(arg));
  const total = paths.length > 0 ? await runTests(paths, flags) : await runAll(flags);
  const skipped = total.skipped > 0 ? `, ${total.skipped} skipped` : "";
  console.log(`${total.passed} passed, ${total.failed} failed${skipped}`);
  return total.failed === 0 && total.passed > 0 ? 0 : 1;
}

async function runAll(flags: readonly string[]): Promise<Counts> {
  const empty = [...groups.flat(), ...background].filter((folder) => !hasTests(folder));
  for (const folder of empty) console.error(`${folder} has no tests`);
  const foreground = Array.fromAsync(groups, (group) => runTests(group, flags));
  const counts = [await runTests(background, flags, foreground), ...await foreground];
  const sum = (kind: keyof Counts) => counts.reduce((total, one) => total + one[kind], 0);
  return { passed: sum("passed"), failed: sum("failed") + empty.length, skipped: sum("skipped") };
}

/**
 * Runs `deno test`, shows its output, and counts by its closing line. A run without one counts as failed.
 * @param foreground other work, which gets the CPU first and is shown first
 */
async function runTests(
  paths: readonly string[],
  flags: readonly string[],
  foreground?: Promise<unknown>,
): Promise<Counts> {
  const priority = foreground && Deno.build.os !== "windows" ? ["nice", "-n", "19"] : [];
  const [program, ...args] = [...priority, Deno.execPath(), "test", "--no-prompt", ...rights, ...flags, ...paths];
  const child = new Deno.Command(program, {
    args,
    env: { NO_COLOR: "1" },
    stdin: "null",
    stdout: "piped",
    stderr: "inherit",
  }).spawn();
  const [shown, counted] = child.stdout.tee();
  const output = new Response(counted).text();
  await foreground;
  await shown.pipeTo(Deno.stdout.writable, { preventClose: true });
  const { success } = await child.status;
  const counts = countsOf(await output);
  if (counts === null) return { passed: 0, failed: 1, skipped: 0 };
  return { ...counts, failed: success ? counts.failed : Math.max(1, counts.failed) };
}

/** The numbers of `ok | 5 passed (2 steps) | 0 failed | 1 ignored (3s)`. */
function countsOf(output: string): Counts | null {
  const line = output.split("\n").findLast((line) => /^(ok|FAILED) \| \d+ passed/.test(line));
  if (line === undefined) return null;
  const number = (word: string) => Number(new RegExp(`(\\d+) ${word}`).exec(line)?.[1] ?? 0);
  return { passed: number("passed"), failed: number("failed"), skipped: number("ignored") };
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
