/** The runner of the tests. */

import assert from "node:assert/strict";
import { runBatch } from "../../runner/batch.ts";
import { CI_FILES, LONG_JOBS } from "../../runner/durations.ts";
import { type Job, runJob } from "../../runner/job.ts";
import {
  ALL_OF_APACHE_KAFKA,
  batchesOf,
  LEAK_CHECKED,
  LONG_USE,
  planJobs,
  SECOND_ROUND,
  type Tier,
  UNBATCHED,
} from "../../runner/plan.ts";
import { summaryOf } from "../../runner/report.ts";
import { outcomeOf } from "../../runner/test_output.ts";
import { needsLinux } from "../../support/processes/programs.ts";
import { importsOf, readSource, sourceFiles } from "../../support/source/source_files.ts";
import { temporaryFile, temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const suite = `
  Deno.test("passes", () => {});
  Deno.test("throws", () => { throw new Error("one\\n" + "more\\n".repeat(100)); });
  Deno.test("has steps", async (t) => { await t.step("a step", () => { throw new Error("two\\nerror: of a child"); }); });
  Deno.test({ name: "is skipped", ignore: true, fn() {} });
  console.error("tests: IGNORED: a tool is missing");
`;

const passing = 'Deno.test("passes", () => {});';
const options = { flags: ["--no-config"], pauses: false, showsOutput: false };

const jobOf = (file: string): Job => ({ file, environment: {}, isBackground: false, limitMinutes: 5 });

async function runSource(source: string) {
  using file = temporaryFile("one_test.js", source);
  return await runJob(jobOf(file.path), options);
}

/** Runs the sources as the files `0_test.js`, `1_test.js`, … of one batch. */
async function summaryOfBatch(...sources: string[]): Promise<string> {
  using folder = temporaryFolder();
  const jobs = sources.map((_, i) => jobOf(`${folder.path}/${i}_test.js`));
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

Deno.test("A job that reaches its time limit fails, and names the running test and step", async () => {
  using file = temporaryFile(
    "hanging_test.js",
    `${passing}
    Deno.test("throws", () => { throw new Error(); });
    Deno.test("hangs", async (t) => {
      console.log("Downloading ...");
      await t.step("first", () => new Promise((resolve) => setTimeout(resolve, 1500)));
      await t.step("second", () => new Promise(() => setInterval(() => {}, 100)));
    });`,
  );
  // Deno then reports the slow test between the name and the verdict of each step.
  const environment = { DENO_SLOW_TEST_TIMEOUT: "1" };
  const { failed, failures } = await runJob({ ...jobOf(file.path), environment, limitMinutes: 0.2 }, options);
  assert.equal(failed, 2);
  assert.equal(failures[0], "throws ... FAILED");
  assert.match(failures[1], /hanging_test.js timed out after 0.2 minutes in "hangs \.\.\. second";/);
});

Deno.test(
  "A job ends although its test leaves a stopped process behind",
  { ignore: needsLinux("finding the processes of a job") },
  async () => {
    const { passed, failed } = await runSource(`Deno.test("leaves a process", () => {
    new Deno.Command("sh", { args: ["-c", "sleep 1000 & kill -STOP $!"], stdout: "inherit", stderr: "inherit" }).outputSync();
  });`);
    assert.deepEqual({ passed, failed }, { passed: 1, failed: 0 });
  },
);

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
    "Deno.exit(0);",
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

Deno.test("planJobs refuses a path without tests, and each path in its own lists has tests", () => {
  assert.throws(() => planJobs("quick", ["tests/uni"]), /tests\/uni has no tests/);
  planJobs("full", [...Object.keys({ ...CI_FILES, ...LONG_JOBS }), ...UNBATCHED, ...SECOND_ROUND, ...LEAK_CHECKED]);
});

const testFiles = sourceFiles("tests").filter((file) => file.endsWith("_test.ts"));
const filesOf = (...tiers: Tier[]) => new Set(tiers.flatMap((tier) => planJobs(tier)).map(({ file }) => file));

Deno.test("Each test is run by test:full or test:release, and soak only repeats tests of test:full", () => {
  assert.deepEqual(filesOf("full", "release").add(ALL_OF_APACHE_KAFKA), new Set(testFiles));
  assert.deepEqual(filesOf("soak").difference(filesOf("full")), new Set());
  assert.ok(filesOf("release").has("tests/slow/limits/heavy_use_test.ts"));
  // This file gets its seeds through a helper.
  assert.ok(filesOf("soak").has("tests/quick/coordinator/groups/classic/classic_group_model_test.ts"));
});

Deno.test("test:ci runs exactly the listed files, which are part of test:full and not of test", () => {
  assert.deepEqual(filesOf("ci"), new Set(Object.keys(CI_FILES)));
  assert.ok(filesOf("ci").isSubsetOf(filesOf("full").difference(filesOf("quick"))));
});

Deno.test("CI runs a test of each promise", () => {
  const run = [...filesOf("quick", "ci")];
  const rows = [...readSource("docs/concepts/guarantees.md").matchAll(/^\| (\d+) \| (`tests.*)/gm)];
  const isRun = (paths: string) =>
    paths.match(/tests\/[^`]+/g)!.some((path) => run.some((file) => file.startsWith(path)));
  assert.ok(rows.length > 20);
  assert.deepEqual(rows.filter(([, , paths]) => !isRun(paths)).map(([, promise]) => promise), []);
});

Deno.test("test:release repeats only the tests of test:full that have a full size, and each such file has one", () => {
  const full = filesOf("full");
  for (const { file, filter } of planJobs("release")) {
    assert.equal(filter, full.has(file) ? "(full size)" : undefined, file);
    assert.equal(/\bsized\(/.test(readSource(file)), full.has(file), file);
  }
});

Deno.test("A job fails if its filter selects no test", async () => {
  using file = temporaryFile("unmarked_test.js", passing);
  assert.equal((await runJob({ ...jobOf(file.path), filter: "(full size)" }, options)).failed, 1);
});

Deno.test("The hour of long use runs in soak, and not in test:release", () => {
  assert.equal(planJobs("soak").find(({ file }) => file === LONG_USE)?.environment.KAAS_TEST_SIZE, "full");
  assert.ok(!filesOf("release").has(LONG_USE));
});

Deno.test("All of Apache Kafka's tests run only if their file is named, as it is in the workflow", () => {
  const isPlanned = (paths: string[]) => planJobs("release", paths).some(({ file }) => file === ALL_OF_APACHE_KAFKA);
  assert.deepEqual([[], ["tests/labs"], [ALL_OF_APACHE_KAFKA]].map(isPlanned), [false, false, true]);
  assert.ok(readSource(".github/workflows/ci.yaml").includes(ALL_OF_APACHE_KAFKA));
});

Deno.test("test:release fails if the programs of a lab are missing", async () => {
  const labs = ["tests/labs/nodes", "tests/labs/containers", "tests/labs/nfs/default_mount_test.ts"];
  for (const job of planJobs("release", labs)) {
    const environment = { KAAS_TEST_CLIENTS: "", KAAS_TEST_CASES: "", ...job.environment, PATH: "/nowhere" };
    const { failures } = await runJob({ ...job, environment }, { ...options, flags: [] });
    assert.match(failures.join(), /is missing, so the tests that need it cannot run/, job.file);
  }
});

Deno.test("The cases after a failed case run in a new lab, once the old lab is down", async () => {
  const { output, failed } = await runSource(`
    import { runCases } from "${import.meta.resolve("../../labs/cases.ts")}";
    const events = [];
    Deno.test("lab", (test) => runCases(test, ["a", "bad", "c", "d"].map((name) => [name, name]), {
      start(cleanup) { events.push("up"); cleanup.defer(() => events.push("down")); },
      async run(_, name) { events.push(name); if (name === "bad") throw new Error(name); },
      printLogs: () => events.push("logs"),
    }).then(() => console.log(events.join(" "))));`);
  assert.equal(failed, 1);
  assert.match(output, /^up a bad logs down up c d down$/m);
});

Deno.test("The jobs of the workflow make up test:full", () => {
  const jobs = [...readSource(".github/workflows/ci.yaml").matchAll(/^ +- \{ name: .*, paths: (.*) \}$/gm)];
  const planned = jobs.flatMap(([, paths]) => planJobs("full", paths.split(" ")));
  const sorted = (all: readonly object[]) => all.map((job) => JSON.stringify(job)).sort();
  assert.deepEqual(sorted(planned), sorted(planJobs("full")));
});

Deno.test("Each test lies in a suite, and none in quick/ or slow/ uses an installed client", () => {
  const needsClients = /\/(toolchain|kcat|kafka_tools|client_process|client_suite|s3_server|browser|tools)\.ts$/;
  for (const file of testFiles) {
    assert.match(file, /^tests\/((quick|slow|clients|labs)\/\w+|kubernetes)\//);
    if (!/^tests\/(quick|slow)\//.test(file)) continue;
    for (const { target } of importsOf(file, readSource(file))) assert.doesNotMatch(target, needsClients, file);
  }
});

Deno.test("Tests create temporary files only with their helper, and turn off no leak check that is not on", () => {
  const matching = (pattern: RegExp) => sourceFiles("tests").filter((file) => pattern.test(readSource(file)));
  assert.deepEqual(matching(/\.makeTemp(Dir|File)/), ["tests/support/volumes/temporary_folder.ts"]);
  const isChecked = (file: string) => LEAK_CHECKED.some((folder) => file.startsWith(folder));
  assert.deepEqual(matching(/sanitize(Ops|Resources): false/).filter((file) => !isChecked(file)), []);
});

Deno.test("CONTRIBUTING.md names tests to run for each folder of lib/", () => {
  const rows = readSource("CONTRIBUTING.md").split("\n").filter((line) => line.startsWith("| `lib/"));
  for (const { name } of Deno.readDirSync("lib")) {
    const paths = rows.find((row) => row.includes(`\`lib/${name}`))?.match(/tests\/[^`]+/g);
    assert.ok(paths && planJobs("full", paths).length > 0, name);
  }
});
