/** Runs the tests of another project, each in a process of its own, because a failure can abort its process. */

import assert from "node:assert/strict";

export interface Outcome {
  readonly output: string;
  /** For each test that the process ran, or skipped: "PASSED", or what it said instead. */
  readonly verdicts: ReadonlyMap<string, string>;
}

/** The tests mostly wait. */
const AT_A_TIME = 6;

/** These tests of librdkafka and kafka-go list or change the groups, topics or ACLs of the whole cluster. */
const ALONE = ["0019", "0081", "TestClientListGroups", "TestListRe"];

/** Reports each verdict as a step. */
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
  const queue = names.filter((name) => !ALONE.includes(name)).values();
  await Promise.all(Array.from({ length: AT_A_TIME }, async () => {
    for (const name of queue) await report(await run(name));
  }));
  for (const name of names.filter((name) => ALONE.includes(name))) await report(await run(name));
}
