/** The runner of the tests. */

import assert from "node:assert/strict";
import { runJob } from "../runner/job.ts";
import { LONGEST, planJobs, type Tier } from "../runner/plan.ts";
import { summaryOf } from "../runner/report.ts";
import { outcomeOf } from "../runner/test_output.ts";

const suite = `
  Deno.test("passes", () => {});
  Deno.test("throws", () => { throw new Error("one\\n" + "more\\n".repeat(100)); });
  Deno.test("has steps", async (t) => { await t.step("a step", () => { throw new Error("two\\nerror: of a child"); }); });
  Deno.test({ name: "is skipped", ignore: true, fn() {} });
  console.error("tests: IGNORED: a tool is missing");
`;

async function runSource(source: string) {
  const file = await Deno.makeTempFile({ suffix: "_test.js" });
  try {
    await Deno.writeTextFile(file, source);
    const options = { flags: ["--no-config"], pauses: false, showsOutput: false };
    return await runJob({ file, environment: {}, isBackground: false }, options);
  } finally {
    await Deno.remove(file);
  }
}

Deno.test("A run ends with what is missing, each failure in a few lines, and the counts", async () => {
  const result = await runSource(suite);
  assert.equal(result.failures.length, 2);
  assert.match(result.failures[0], /^throws => .*\nerror: Error: one(\nmore){10}$/);
  assert.match(result.failures[1], /^has steps \.\.\. a step => .*\nerror: Error: two\nerror: of a child\n/);
  assert.match(summaryOf([result], 1), /a tool is missing\n\nFailures:\n\nthrows [^]*\n1 passed, 2 failed, 1 skipped$/);
});

Deno.test("A file that does not load, or whose process dies, counts as failed", async () => {
  for (const source of ['import "./none.js";', 'Deno.test("dies", () => Deno.kill(Deno.pid, "SIGKILL"));']) {
    assert.equal((await runSource(source)).failed, 1, source);
  }
});

Deno.test("The times of tests are read in each unit, without those of their steps", () => {
  const { tests } = outcomeOf("a ... ok (20ms)\n  step ... ok (1s)\nb ... FAILED (due to 1 failed step) (1m5s)\n");
  assert.deepEqual(tests, [{ name: "a", seconds: 0.02 }, { name: "b", seconds: 65 }]);
});

Deno.test("The quick tests and the rest make up the full run, and nothing runs twice", () => {
  const jobs = (...tiers: Tier[]) => tiers.flatMap((tier) => planJobs(tier)).map((job) => JSON.stringify(job)).sort();
  assert.deepEqual(jobs("quick", "rest"), [...new Set(jobs("full"))]);
});

Deno.test("A path without tests is refused, and the list of the longest files has none", () => {
  assert.throws(() => planJobs("quick", ["tests/uni"]), /tests\/uni has no tests/);
  planJobs("full", LONGEST);
});
