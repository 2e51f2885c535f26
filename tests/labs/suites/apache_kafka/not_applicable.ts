/**
 * Why tests of Apache Kafka fail with kaas, where the adapter cannot see that by itself. These tests still run, so a
 * test that begins to pass is counted.
 */

import type { Outcome, Result } from "./results.ts";

/** The reason, and then regular expressions for `Class.method`. A class without a method stands for all its tests. */
type Rule = readonly [reason: string, ...tests: string[]];

const rules: Partial<Record<Outcome, readonly Rule[]>> = {};

/** Gives a failed test the outcome and the reason that this file has for it, if any. */
export function withKnownReason(result: Result): Result {
  if (result.outcome !== "failed") return result;
  for (const [outcome, ofOutcome] of Object.entries(rules)) {
    for (const [reason, ...tests] of ofOutcome) {
      if (tests.some((pattern) => matches(pattern, result.test))) {
        return { ...result, outcome: outcome as Outcome, reason };
      }
    }
  }
  return result;
}

function matches(pattern: string, test: string): boolean {
  return new RegExp(`/(${pattern})([.#]|$)`).test(test.replace(/\$\w+/, ""));
}
