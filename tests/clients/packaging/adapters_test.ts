/** The adapter for Go passes its language's linters, the tests of its example service, and those in `go_cases`. */

import assert from "node:assert/strict";
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { denoArguments } from "../../../deploy/build/deno_flags.ts";
import { shellWord } from "../../../lib/base/advice.ts";
import { until } from "../../support/processes/broker_process.ts";
import { NpmProject } from "../../support/processes/npm_package.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { repositoryFolder } from "../../support/source/source_files.ts";

Deno.test("The Go adapter works", { ignore: !isAvailable("go", succeeds("go", "version")) }, async (t) => {
  using project = new NpmProject();
  const { folder } = project;
  cpSync(`${repositoryFolder}deploy/go`, `${folder}/go`, { recursive: true });
  cpSync(`${import.meta.dirname}/go_cases`, `${folder}/go`, { recursive: true });
  for (const name of ["bin", "temporary"]) mkdirSync(`${folder}/${name}`);
  const kaas = [Deno.execPath(), ...denoArguments()].map(shellWord).join(" ");
  const launcher = `#!/bin/sh\necho $PPID >>"${folder}/parents"\nTMPDIR="${folder}/temporary" exec ${kaas} "$@"\n`;
  writeFileSync(`${folder}/bin/kaas`, launcher, { mode: 0o755 });
  const says = (script: string) =>
    project.says(`cd go; exec 2>&1; ${script}`, { PATH: `${folder}/bin:${Deno.env.get("PATH")}` });

  await t.step("it passes gofmt and go vet", async () => {
    assert.equal(await says("gofmt -l .; go vet ./..."), "");
  });

  await t.step("the example and all calls work, with one process for each test binary", async () => {
    await says("go test -count=1 -parallel 8 -timeout 4m ./billing ./calls");
    assert.equal(readFileSync(`${folder}/parents`, "utf8").trim().split("\n").length, 2);
  });

  await t.step("EachFailure finds the planted bug, which the plain test passes", async () => {
    const report = await says("! go test ./billing -v -run 'IsBilled$|EachFailure' -plant-bug");
    assert.match(report, /--- PASS: TestAnOrderIsBilled/);
    const [rule] = /kaas\.AddFault\(.*API: "Produce".*UNKNOWN_SERVER_ERROR.*\)/.exec(report) ?? assert.fail(report);
    const pasted = `package billing\nimport ("testing"; "example.com/shop/kaastest")
      func TestPasted(t *testing.T) { kaas := start(t, 1); ${rule}; billsAnOrder(t, kaas) }`;
    writeFileSync(`${folder}/go/billing/pasted_test.go`, pasted);
    await says("go test ./billing -run Pasted");
  });

  await t.step("a fault that never fired fails its test, and a wrong call only its subtest", async () => {
    const report = await says("! go test -v ./failing");
    assert.match(report, /"invoice".*never fired[^]*--- FAIL: TestUnfired/);
    assert.match(report, /failing_test\.go:\d+: kaas: there is no broker 7/);
    for (const result of ["FAIL: TestSubtests/wrong", "FAIL: TestSubtests/late", "PASS: TestSubtests/right"]) {
      assert.ok(report.includes(result), report);
    }
  });

  await t.step("TestMain can start the brokers, and go test's cache notices a changed fixture", async () => {
    // Go caches no result that depends on a file of the last seconds.
    await says("touch -d '1 hour ago' shared/testdata/*; go test ./shared");
    assert.match(await says("go test ./shared"), /\(cached\)/);
    assert.match(await says("sed -i s/cheese/bread/ shared/testdata/*; ! go test ./shared"), /Value:bread/);
  });

  await t.step("the process removes its folders when the test binary has ended", async () => {
    await until(() => [...Deno.readDirSync(`${folder}/temporary`)].length === 0, "the folders are gone", 30_000);
  });

  await t.step("without kaas, a test says how to install it", async () => {
    const report = await says("! go test -exec 'env PATH=' ./failing");
    assert.match(report, /kaas is not on the PATH[^]*pip install[^]*npm install/);
  });
});
