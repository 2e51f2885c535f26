/** Runs the tests of another project, each in a process of its own, because a failure can abort its process. */

import assert from "node:assert/strict";

export interface Outcome {
  readonly output: string;
  /** For each test that the process ran, or skipped: "PASSED", or what it said instead. */
  readonly verdicts: ReadonlyMap<string, string>;
}

/** The tests mostly wait. */
const AT_A_TIME = 6;

/**
 * Reports each verdict as a step. Some tests allow a change of topics only a second, or expect that nobody else changes
 * the cluster. So a test that fails beside the others runs again alone, and only that verdict counts.
 */
export async function runForeignTests(
  t: Deno.TestContext,
  names: readonly string[],
  run: (name: string) => Promise<Outcome>,
): Promise<void> {
  const report = async ({ output, verdicts }: Outcome) => {
    for (const [name, verdict] of verdicts) {
      const fn = () => assert.ok(verdict === "PASSED", `${verdict}\n${output.slice(-6000)}`);
      await t.step({ name, fn, sanitizeExit: false });
    }
  };
  const queue = names.values();
  const disturbed: string[] = [];
  await Promise.all(Array.from({ length: AT_A_TIME }, async () => {
    for (const name of queue) {
      const outcome = await run(name);
      if (outcome.verdicts.values().every((verdict) => verdict === "PASSED")) await report(outcome);
      else disturbed.push(name);
    }
  }));
  for (const name of disturbed) {
    console.log(`${name} failed beside the others, and runs again alone`);
    await report(await run(name));
  }
}
