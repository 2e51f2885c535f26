/** What the runner prints. */

import type { Result } from "./job.ts";
import { suiteOf } from "./plan.ts";

const SLOWEST_TESTS = 10;

export function totalOf(results: readonly Result[], key: "passed" | "failed" | "skipped" | "seconds"): number {
  return results.reduce((sum, result) => sum + result[key], 0);
}

export function progressLine({ file, seconds, passed, failed, skipped }: Result, done: number, count: number): string {
  const verdict = failed > 0 ? "FAILED" : passed === 0 && skipped > 0 ? "skipped" : "ok";
  return `${`${done}/${count}`.padStart(7)} ${verdict.padEnd(7)}${timed(seconds, file)}`;
}

/** The failures come last, above the line with the totals, since only the end of a long log may be read. */
export function summaryOf(results: readonly Result[], elapsedSeconds: number): string {
  const suites = [...Map.groupBy(results, ({ file }) => suiteOf(file))].map(([suite, files]) => ({
    name: `${suite}: ${countsOf(files)}`,
    seconds: totalOf(files, "seconds"),
  }));
  const tests = results.flatMap(({ file, tests }) =>
    // In a batch, the name of a test begins with its file.
    tests.map(({ name, seconds }) => ({ name: name.startsWith("tests/") ? name : `${file}: ${name}`, seconds }))
  );
  const skipped = results.filter(({ skipped }) => skipped > 0).map(({ file, skipped }) => `  ${file}: ${skipped}`);
  const missing = new Set(results.flatMap(({ missing }) => missing).map((reason) => `  ${reason}`));
  return [
    section(`Suites, which ran side by side in ${elapsedSeconds.toFixed(0)} s`, longestFirst(suites)),
    section("Slowest tests", longestFirst(tests).slice(0, SLOWEST_TESTS)),
    section("Skipped tests", skipped.sort()),
    section("What the skipped tests need", [...missing].sort()),
    section("Failures", results.flatMap(({ failures }) => failures).map((failure) => `\n${failure}`)),
    countsOf(results),
  ].join("");
}

function countsOf(results: readonly Result[]): string {
  const skipped = totalOf(results, "skipped");
  const counts = `${totalOf(results, "passed")} passed, ${totalOf(results, "failed")} failed`;
  return skipped > 0 ? `${counts}, ${skipped} skipped` : counts;
}

function section(title: string, lines: readonly string[]): string {
  return lines.length > 0 ? `${title}:\n${lines.join("\n")}\n\n` : "";
}

function longestFirst(rows: Result["tests"]): string[] {
  return rows.toSorted((a, b) => b.seconds - a.seconds).map(({ name, seconds }) => timed(seconds, name));
}

function timed(seconds: number, text: string): string {
  return `${seconds.toFixed(1).padStart(7)} s  ${text}`;
}
