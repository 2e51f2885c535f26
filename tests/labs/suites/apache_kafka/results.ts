/**
 * The results of Apache Kafka's tests, and their file. The file has a line for each test, sorted by name, with the name,
 * the outcome and the reason between tabs.
 */

import { existsSync } from "node:fs";

export type Outcome =
  /** The test ran unchanged to its end, with at least one kaas broker. */
  | "passed"
  /** The test ran to its end, but the adapter left out the check that the reason names. */
  | "passed in part"
  /** The test reaches into Kafka's broker or controller. */
  | "internals"
  /** The test needs a feature that docs/reference/limits.md lists as missing. */
  | "missing feature"
  /** The test meets a difference that docs/reference/compatibility.md describes. */
  | "difference"
  /** Kafka or the adapter skips the test, or it fails with a broker of Kafka 4.4 too. */
  | "skipped"
  | "failed";

export interface Result {
  /** Such as `clients/PlaintextConsumerTest.testSeek#2`: the suite, class and method, and the number of the parameters. */
  readonly test: string;
  readonly outcome: Outcome;
  /** Empty if the test has passed. */
  readonly reason: string;
}

/** The results from which docs/reference/compatibility.md takes its table. */
export const COMMITTED_RESULTS = "tests/labs/suites/apache_kafka/results.tsv";

/** Returns no results if the file does not exist. */
export function readResults(file: string): Result[] {
  if (!existsSync(file)) return [];
  return Deno.readTextFileSync(file).split("\n").filter((line) => line !== "").map((line) => {
    const [test, outcome, reason = ""] = line.split("\t");
    return { test, outcome: outcome as Outcome, reason };
  });
}

/** Replaces the file in one step, so that an interrupted run leaves whole results. */
export function writeResults(file: string, results: readonly Result[]): void {
  const lines = results.map(({ test, outcome, reason }) => `${[test, outcome, reason].join("\t").trimEnd()}\n`);
  Deno.writeTextFileSync(`${file}.new`, lines.sort().join(""));
  Deno.renameSync(`${file}.new`, file);
}
