/** Reads what `deno test` prints. */

/** The outcome of one or more runs of `deno test`. */
export interface Outcome {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
  /** For each failure, the name of the test and the first lines of its error. */
  readonly failures: readonly string[];
}

const MAX_FAILURE_LINES = 12;

/** Returns the outcome of a run, or null if it has no closing line such as `ok | 5 passed | 0 failed (3s)`. */
export function outcomeOf(output: string): Outcome | null {
  const line = output.split("\n").findLast((line) => /^(ok|FAILED) \| \d+ passed/.test(line));
  if (line === undefined) return null;
  const number = (word: string) => Number(new RegExp(`(\\d+) ${word}`).exec(line)?.[1] ?? 0);
  return {
    passed: number("passed"),
    failed: number("failed"),
    skipped: number("ignored"),
    failures: failuresOf(output),
  };
}

function failuresOf(output: string): string[] {
  const errors = /^ ERRORS \n(.*)^ FAILURES $/ms.exec(output)?.[1] ?? "";
  return errors.split(/^(?=.*(?: => .*:\d+:\d+| \(uncaught error\))$)/m)
    .map((error) => error.split("\n").filter((line) => line.trim() !== "").slice(0, MAX_FAILURE_LINES).join("\n"))
    .filter((error) => error !== "");
}
