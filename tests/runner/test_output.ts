/** Reads what `deno test` prints. */

/** The outcome of a run of `deno test`. */
export interface Outcome {
  /** Whether all tests ran, up to a closing line such as `ok | 5 passed | 0 failed (3s)`. */
  readonly isComplete: boolean;
  /** Whether a module did not load, or threw outside its tests. */
  readonly hasUncaughtError: boolean;
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
  /** For each failure, the name of the test and the first lines of its error. */
  readonly failures: readonly string[];
  readonly tests: readonly { readonly name: string; readonly seconds: number }[];
  /** The test and the steps that have begun and not ended, outermost first. Empty unless the process ended early. */
  readonly running: readonly string[];
  /** Why tests were skipped, from lines that begin with `tests: IGNORED: `. */
  readonly missing: readonly string[];
}

const MAX_FAILURE_LINES = 12;
/** Deno prints this after a minute, between the name of the running test or step and its verdict. */
const SLOW_TEST_NOTICE = /(?<=^| \.\.\.)'.*' has been running for over \(\w+\)\n/gm;
const TEST_LINE = /^(\S.*) \.\.\. (?:ok|FAILED) .*?\((?:(\d+)m)?(?:(\d+)s)?(?:(\d+)ms)?\)$/gm;

export function outcomeOf(printed: string): Outcome {
  const output = printed.replace(SLOW_TEST_NOTICE, "");
  const line = output.split("\n").findLast((line) => /^(ok|FAILED) \| \d+ passed/.test(line)) ?? "";
  const number = (word: string) => Number(new RegExp(`(\\d+) ${word}`).exec(line)?.[1] ?? 0);
  const isComplete = line !== "" && !/called `Deno.exit\(\d+\)` from outside any test/.test(output);
  // Deno prints the errors at its end, so a run that ended early has only the names of the tests that failed.
  const failures = isComplete ? failuresOf(output) : output.match(/^.* \.\.\. FAILED\b/gm) ?? [];
  return {
    isComplete,
    hasUncaughtError: / \(uncaught error\)$/m.test(output),
    passed: number("passed"),
    failed: isComplete ? number("failed") : failures.length,
    skipped: number("ignored"),
    failures,
    tests: [...output.matchAll(TEST_LINE)].map(([, name, minutes = 0, seconds = 0, ms = 0]) => ({
      name,
      seconds: 60 * Number(minutes) + Number(seconds) + Number(ms) / 1000,
    })),
    running: runningIn(output),
    missing: output.match(/(?<=^tests: IGNORED: ).*/gm) ?? [],
  };
}

/** Deno prints `NAME ...` when a test or step begins, and completes or repeats that line with the verdict. */
function runningIn(output: string): string[] {
  const running = new Set<string>();
  const withoutPrinted = output.replace(/^-+ (?:\S+ )?output -+$[^]*?(?:^-+ (?:\S+ )?output end -+$|(?![^]))/gm, "");
  for (
    const [, name, verdict] of withoutPrinted.matchAll(/^ *(\S.*) \.\.\.(?: (ok|FAILED|ignored|cancelled)\b.*)?$/gm)
  ) {
    if (verdict === undefined) running.add(name);
    else running.delete(name);
  }
  return [...running];
}

function failuresOf(output: string): string[] {
  const errors = /^ ERRORS \n(.*)^ FAILURES $/ms.exec(output)?.[1] ?? "";
  return errors.split(/^(?=.*(?: => .*:\d+:\d+| \(uncaught error\))$)/m)
    .map((error) => error.split("\n").filter((line) => line.trim() !== "").slice(0, MAX_FAILURE_LINES).join("\n"))
    .filter((error) => error !== "");
}
