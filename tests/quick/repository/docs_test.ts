/** Checks the documentation against the code. */

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { resultFiles } from "../../../bench/results/page.ts";
import { run } from "../../support/processes/command_line.ts";
import { generatedDocs, withCurrentTables } from "../../support/source/doc_tables.ts";
import { brokenLinksOf, commandsIn, markdownFiles, sectionOf } from "../../support/source/markdown.ts";
import { readSource, repositoryFolder, sourceFiles } from "../../support/source/source_files.ts";

const MAX_README_BYTES = 8000;

const docs = [...markdownFiles("docs", "lib"), "bench/README.md", "bench/results.md", "deploy/README.md"];
const allText = docs.map(readSource).join("\n");

function exists(path: string): boolean {
  return existsSync(`${repositoryFolder}${path}`);
}

/** The first group of each match. */
function captures(text: string, pattern: RegExp): string[] {
  return Array.from(text.matchAll(pattern), ([, capture]) => capture);
}

Deno.test("The generated tables in the docs are up to date", () => {
  for (const path of generatedDocs) {
    assert.ok(withCurrentTables(path) === readSource(path), `${path} is out of date; run: deno task docs`);
  }
});

Deno.test("The published benchmark results and charts match figures.json", () => {
  for (
    const [path, text] of resultFiles(JSON.parse(readSource("bench/results/figures.json")), readSource("README.md"))
  ) {
    assert.ok(text === readSource(path), `${path} is out of date; run: deno task bench results --render`);
  }
});

Deno.test("The README's counts of Apache Kafka's tests are those of the generated table", () => {
  const table = sectionOf("docs/reference/compatibility.md", "Apache Kafka's own tests");
  const totals = captures(table, /([\d,]+) \|$/gm).map((total) => Number(total.replace(",", "")));
  const [passed, inPart, ...others] = totals;
  assert.equal(others.pop(), 0, "the README says that no test fails");
  const counts = [passed, inPart, others.reduce((sum, count) => sum + count)];
  const [sentence] = /(?<=#apache-kafkas-own-tests\))[^.]+/.exec(readSource("README.md"))!;
  assert.deepEqual(sentence.match(/\d[\d,]*/g), counts.map((count) => count.toLocaleString("en")));
});

Deno.test("README.md is at most 8 KB", () => {
  const { size } = Deno.statSync(`${repositoryFolder}README.md`);
  assert.ok(size <= MAX_README_BYTES, `README.md has ${size} bytes`);
});

Deno.test("Every relative link leads to an existing file and heading", () => {
  assert.deepEqual(docs.flatMap((path) => brokenLinksOf(path).map((link) => `${path}: ${link}`)), []);
});

Deno.test("The index, which is also the site's navigation, lists every page", () => {
  const listed = captures(readSource("docs/README.md"), /^- \[.+?\]\((.+?)\)/gm).map((link) => join("docs", link));
  assert.deepEqual(docs.filter((path) => /^docs\/.+\//.test(path) && !listed.includes(path)), []);
});

Deno.test("The README has commands only in the sections that tests run", () => {
  // In this order: package_test.ts, binary_test.ts and containers_test.ts.
  const tested = ["Run it", "The executable", "The container"].map((heading) => sectionOf("README.md", heading));
  assert.deepEqual(commandsIn(readSource("README.md")), tested.flatMap(commandsIn));
});

Deno.test("Every repository path that the docs name exists", () => {
  const paths = captures(allText, /[` ]((?:lib|cli|tests|bench|deploy|docs|\.ci)\/[\w./-]*\w)/g);
  assert.ok(paths.length > 0);
  assert.deepEqual(paths.filter((path) => !exists(path)), []);
});

Deno.test("Every folder of lib/ has a row in docs/internals/architecture.md", () => {
  const folders = new Set(sourceFiles("lib").map((path) => /^lib\/\w+\//.exec(path)?.[0] ?? path));
  const listed = captures(readSource("docs/internals/architecture.md"), /^\| `(lib\/[^`]+)` \|/gm);
  assert.deepEqual([...folders].filter((folder) => !listed.includes(folder)), []);
});

Deno.test("Every message that the docs quote is in the source", () => {
  const source = ["lib", "cli"].flatMap(sourceFiles).map(readSource).join("\n").replace(/^\s*(\/\/|\/?\*).*$/gm, "");
  const messages = captures(allText, /`"([^`]+)"`/g);
  assert.ok(messages.length > 0);
  assert.deepEqual(messages.filter((message) => !source.includes(message)), []);
});

Deno.test("CONTRIBUTING.md gives a reason for each package of deno.json, with its version", () => {
  const imports: Record<string, string> = JSON.parse(readSource("deno.json")).imports;
  for (const specifier of Object.values(imports)) {
    const [, name, version] = /^npm:(.+)@([^@]+)$/.exec(specifier)!;
    assert.match(
      readSource("CONTRIBUTING.md"),
      new RegExp(`^\\| ${name.replaceAll("/", "\\/")} ${version.replaceAll(".", "\\.")} \\| .+ \\|$`, "m"),
    );
  }
});

Deno.test("Every task that the docs name is in deno.json, and every task of deno.json is in the docs", () => {
  const tasks = Object.keys(JSON.parse(readSource("deno.json")).tasks);
  const named = [...allText.matchAll(/\bdeno(?:@[\d.]+)? task ([a-z]+(?::[a-z]+)?)/g)].map(([, task]) => task);
  assert.deepEqual(named.filter((task) => !tasks.includes(task)), []);
  assert.deepEqual(tasks.filter((task) => !named.includes(task)), []);
});

Deno.test("The docs, the Dockerfile and the CI script pin the same version of Deno", () => {
  const versions = [...docs, "Dockerfile", ".ci/run", ".github/workflows/ci.yaml", "package.json"].flatMap((
    path,
  ) => [...readSource(path).matchAll(/deno(?:@|_version=|": ")(\d+\.\d+\.\d+)/g)].map(([, version]) => version));
  assert.equal(new Set(versions).size, 1);
  assert.ok(versions.length >= 3);
});

Deno.test("Every flag that the docs show for a command is one that the command knows", async () => {
  for (
    const [, line] of allText.replace(/^( *)```text.*?^\1```/gms, "").replace(/\\\n */g, "").matchAll(
      /(?:(?:^ *|`|\| |-- )kaas|task(?= (?:broker|controller|admin|produce|consume))) ([^\n`|#]*)/gm,
    )
  ) {
    const flags = line.match(/--[a-z-]+/g) ?? [];
    if (flags.length === 0) continue;
    const { out } = await run([
      "help",
      ...line.split(" ").slice(0, 3).filter((word, at) => at === 0 || /^[a-z]/.test(word)),
    ]);
    assert.deepEqual(flags.filter((flag) => !out.includes(flag)), [], line);
  }
});
