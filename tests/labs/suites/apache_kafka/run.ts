/** Runs Apache Kafka's own integration tests, with kaas processes in the place of its brokers. See README.md. */

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { bundle, runtimeFlags } from "../../../../deploy/build/bundle.ts";
import { installedFolder } from "../../../support/clients/toolchain.ts";
import { brokerIsKaas, kaasCommand } from "../../../support/processes/broker_process.ts";
import { temporaryFolder } from "../../../support/volumes/temporary_folder.ts";
import { chosenCases } from "../../cases.ts";
import { readResults, type Result, writeResults } from "./results.ts";
import { type Part, TestJvm } from "./test_jvm.ts";

/** Null if the jars and the adapter cannot be installed. */
export const installed = installedFolder("apache-kafka-tests");

/** The tests mostly wait, so two JVMs share a core. */
const JVMS = Number(Deno.env.get("KAAS_TEST_JVMS") ?? 2 * Math.min(navigator.hardwareConcurrency, 8));

/**
 * Runs the parts whose names match `pattern` and `KAAS_TEST_CASES`, and reports each test that applies as a step.
 * Adds the results to the file `KAAS_TEST_RESULTS`, and does not repeat a part that is in that file without a failure.
 */
export async function runApacheKafkaTests(t: Deno.TestContext, pattern: RegExp): Promise<void> {
  using folder = temporaryFolder();
  const resultsFile = Deno.env.get("KAAS_TEST_RESULTS") ?? `${folder.path}/results.tsv`;
  let results = readResults(resultsFile);
  const chosen = chosenCases(catalog()).map(([, part]) => part).filter(({ name }) => pattern.test(name));
  assert.ok(chosen.length > 0, "no test of Apache Kafka has such a name");
  const remaining = chosen.filter((part) => !isFinished(part, results));
  const logs = temporaryFolder({ prefix: "kaas-apache-kafka-logs-" });
  console.log(
    `${remaining.length} of ${chosen.length} methods and classes remain. Logs of failures stay in ${logs.path}`,
  );

  const options = { installed: installed!, kaasCommand: brokerIsKaas ? await bundledCommand(folder.path) : null };
  const runPart = async (jvm: TestJvm, part: Part) => {
    const logFolder = `${logs.path}/${part.name.replace("/", "-")}`;
    const ofPart = await jvm.run(part, logFolder);
    results = [...results.filter((result) => !belongsTo(part, result)), ...ofPart];
    writeResults(resultsFile, results);
    for (const result of ofPart) await report(t, result);
    if (!ofPart.some(hasFailed) && !hasLoggedError(logFolder)) Deno.removeSync(logFolder, { recursive: true });
  };
  await Promise.all(Array.from({ length: JVMS }, async () => {
    while (remaining.length > 0) {
      await using jvm = new TestJvm(options);
      while (remaining.length > 0 && jvm.isUsable) await runPart(jvm, remaining.shift()!);
    }
  }));
  if (Deno.readDirSync(logs.path).next().done) logs.remove();
}

/** Returns the parts that `adapter/src/Catalog.java` has found, by name. */
function catalog(): Record<string, Part> {
  const lines = Deno.readTextFileSync(`${installed}/catalog.tsv`).split("\n").filter((line) => line !== "");
  const parts = lines.map((line) => {
    const [suite, javaClass, method] = line.split("\t");
    const className = `${suite}/${javaClass.split(".").at(-1)}`;
    return { name: method === "" ? className : `${className}.${method}`, javaClass, method };
  });
  const byName = Object.fromEntries(parts.map((part) => [part.name, part]));
  assert.equal(Object.keys(byName).length, parts.length, "two classes of one suite have the same name");
  return byName;
}

/** Each test starts its own brokers, and a bundle starts much faster than the sources. */
async function bundledCommand(folder: string): Promise<string[]> {
  if (Deno.env.has("KAAS_TEST_COMMAND")) return kaasCommand();
  await bundle(folder);
  return [Deno.execPath(), "run", ...runtimeFlags, "--no-config", "--quiet", `${folder}/main.js`, "broker"];
}

function belongsTo({ name }: Part, { test }: Result): boolean {
  return test === name || test.startsWith(`${name}.`) || test.startsWith(`${name}#`);
}

function isFinished(part: Part, results: readonly Result[]): boolean {
  const ofPart = results.filter((result) => belongsTo(part, result));
  return ofPart.length > 0 && !ofPart.some(hasFailed);
}

function hasFailed({ outcome }: Result): boolean {
  return outcome === "failed";
}

function hasLoggedError(logFolder: string): boolean {
  return existsSync(logFolder) &&
    [...Deno.readDirSync(logFolder)].some(({ name }) =>
      name.startsWith("broker-") && Deno.readTextFileSync(`${logFolder}/${name}`).includes('"level":"error"')
    );
}

function report(t: Deno.TestContext, { test, outcome, reason }: Result): Promise<boolean> {
  const applies = outcome === "passed" || outcome === "passed in part" || outcome === "failed";
  const fn = () => assert.ok(outcome !== "failed", reason);
  return t.step({ name: test, ignore: !applies, fn, sanitizeExit: false });
}
