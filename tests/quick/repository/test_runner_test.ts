/** The runner of the tests. */

import assert from "node:assert/strict";
import { runBatch } from "../../runner/batch.ts";
import { runJob } from "../../runner/job.ts";
import { batchesOf, LEAK_CHECKED, LONGEST, planJobs, SECOND_ROUND, type Tier, UNBATCHED } from "../../runner/plan.ts";
import { summaryOf } from "../../runner/report.ts";
import { outcomeOf } from "../../runner/test_output.ts";
import { importsOf, readSource, sourceFiles } from "../../support/source/source_files.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const suite = `
  Deno.test("passes", () => {});
  Deno.test("throws", () => { throw new Error("one\\n" + "more\\n".repeat(100)); });
  Deno.test("has steps", async (t) => { await t.step("a step", () => { throw new Error("two\\nerror: of a child"); }); });
  Deno.test({ name: "is skipped", ignore: true, fn() {} });
  console.error("tests: IGNORED: a tool is missing");
`;

const passing = 'Deno.test("passes", () => {});';
const options = { flags: ["--no-config"], pauses: false, showsOutput: false };

async function runSource(source: string) {
  const file = await Deno.makeTempFile({ suffix: "_test.js" });
  try {
    await Deno.writeTextFile(file, source);
    return await runJob({ file, environment: {}, isBackground: false }, options);
  } finally {
    await Deno.remove(file);
  }
}

/** Runs the sources as the files `0_test.js`, `1_test.js`, … of one batch. */
async function summaryOfBatch(...sources: string[]): Promise<string> {
  using folder = temporaryFolder();
  const jobs = sources.map((_, i) => ({ file: `${folder.path}/${i}_test.js`, environment: {}, isBackground: false }));
  for (const [i, { file }] of jobs.entries()) await Deno.writeTextFile(file, sources[i]);
  return summaryOf(await runBatch(jobs, options), 1);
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

Deno.test("A test of storage fails if relinquishing leaves a handle open", async () => {
  const [job] = planJobs("quick", ["tests/quick/storage/partition_log_test.ts"]);
  const [{ passed, failures }] = await runBatch([{ ...job, file: "tests/quick/repository/leaking_log.ts" }], {
    ...options,
    flags: [],
  });
  assert.equal(passed, 1);
  assert.match(failures.join(), /^leaves its segment open [^]*opened during the test, but not closed/);
});

Deno.test("A failure in a batch names its file and test", async () => {
  const summary = await summaryOfBatch(passing, suite, passing);
  assert.match(summary, /Failures:\n\n.*1_test.js: throws => [^]*\n3 passed, 2 failed, 1 skipped$/);
});

Deno.test("A file that ends its batch is named, and the other files still run", async () => {
  const sources = [
    'import "./none.js";',
    'Deno.test("dies", () => Deno.kill(Deno.pid, "SIGKILL"));',
    'Deno.test("throws later", () => new Promise(() => setTimeout(() => { throw new Error("late"); })));',
  ];
  for (const source of sources) {
    assert.match(await summaryOfBatch(source, passing), /Failures:\n\n.*0_test.js[^]*\n1 passed, [12] failed$/);
  }
});

Deno.test("A batch fails even if each of its files passes alone", async () => {
  const source = `if (globalThis.isTaken) throw new Error("taken"); globalThis.isTaken = true; ${passing}`;
  assert.match(await summaryOfBatch(source, source), /Error: taken[^]*\n2 passed, 1 failed$/);
});

Deno.test("Each job is in one batch, with jobs that differ only in their files", () => {
  const jobs = planJobs("full");
  const batched = batchesOf(jobs).flatMap((batch) => batch.map(({ file }) => ({ ...batch[0], file })));
  assert.deepEqual(batched.map((job) => JSON.stringify(job)).sort(), jobs.map((job) => JSON.stringify(job)).sort());
});

Deno.test("The times of tests are read in each unit, without those of their steps", () => {
  const { tests } = outcomeOf("a ... ok (20ms)\n  step ... ok (1s)\nb ... FAILED (due to 1 failed step) (1m5s)\n");
  assert.deepEqual(tests, [{ name: "a", seconds: 0.02 }, { name: "b", seconds: 65 }]);
});

Deno.test("The quick tests and the rest make up the full run, and nothing runs twice", () => {
  const jobs = (...tiers: Tier[]) => tiers.flatMap((tier) => planJobs(tier)).map((job) => JSON.stringify(job)).sort();
  assert.deepEqual(jobs("quick", "rest"), [...new Set(jobs("full"))]);
});

Deno.test("A path without tests is refused, and the lists of the plan have none", () => {
  assert.throws(() => planJobs("quick", ["tests/uni"]), /tests\/uni has no tests/);
  planJobs("full", [...LONGEST, ...UNBATCHED, ...SECOND_ROUND, ...LEAK_CHECKED]);
});

const testFiles = sourceFiles("tests").filter((file) => file.endsWith("_test.ts"));
const filesOf = (...tiers: Tier[]) => new Set(tiers.flatMap((tier) => planJobs(tier)).map(({ file }) => file));

Deno.test("Each test is run by test:full or test:release, and soak only repeats tests of test:full", () => {
  assert.deepEqual(filesOf("full", "release"), new Set(testFiles));
  assert.deepEqual(filesOf("soak").difference(filesOf("full")), new Set());
  assert.ok(filesOf("release").has("tests/slow/limits/heavy_use_test.ts"));
  // This file gets its seeds through a helper.
  assert.ok(filesOf("soak").has("tests/quick/coordinator/groups/classic/classic_group_model_test.ts"));
});

Deno.test("The jobs of the workflow make up test:full", () => {
  const jobs = [...readSource(".github/workflows/ci.yaml").matchAll(/^ +- \{ name: .*, paths: (.*) \}$/gm)];
  const planned = jobs.flatMap(([, paths]) => planJobs("rest", paths.split(" ")));
  const sorted = (all: readonly object[]) => all.map((job) => JSON.stringify(job)).sort();
  assert.deepEqual(sorted(planned), sorted(planJobs("rest")));
});

Deno.test("Each test lies in a suite, and none in quick/ or slow/ uses an installed client", () => {
  const needsClients = /\/(toolchain|kcat|kafka_tools|client_process|client_suite|s3_server|browser|tools)\.ts$/;
  for (const file of testFiles) {
    assert.match(file, /^tests\/((quick|slow|clients|labs)\/\w+|kubernetes)\//);
    if (!/^tests\/(quick|slow)\//.test(file)) continue;
    for (const { target } of importsOf(file, readSource(file))) assert.doesNotMatch(target, needsClients, file);
  }
});
