/** The entry of the benchmarks. Nothing is measured. */

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { program } from "../../../bench/program.ts";
import { readSource } from "../../support/source/source_files.ts";

const names = readdirSync("bench/benchmarks").map((file) => file.replace(/\.ts$/, "").replaceAll("_", "-")).sort();

/** Returns the exit code and the output of a command line that runs no benchmark. */
async function bench(...args: string[]): Promise<{ exitCode: number; text: string }> {
  let text = "";
  const write = (more: string) => void (text += more);
  for (const command of [program, ...program.commands]) {
    command.exitOverride().configureOutput({ writeOut: write, writeErr: write });
  }
  const { exitCode } = await program.parseAsync(args, { from: "user" }).then(
    () => assert.fail("it ran"),
    (exit) => exit,
  );
  return { exitCode, text };
}

Deno.test("The benchmark runner lists all benchmarks and exits with 1 for a missing or unknown name", async () => {
  for (const args of [[], ["unknown"]]) {
    const { exitCode, text } = await bench(...args);
    assert.equal(exitCode, 1);
    assert.deepEqual(Array.from(text.matchAll(/^ {2}(\w[\w-]*) +\w/gm), ([, name]) => name).sort(), names);
  }
});

Deno.test("The README describes every benchmark", () => {
  const rows = readSource("bench/README.md").matchAll(/^\| `([a-z-]+)` \|/gm);
  assert.deepEqual(Array.from(rows, ([, name]) => name).sort(), names);
});

Deno.test("Every benchmark answers --help, and refuses an unknown flag", async () => {
  for (const name of names) {
    const { exitCode, text } = await bench(name, "--help");
    assert.equal(exitCode, 0);
    assert.ok(text.startsWith(`Usage: deno task bench ${name} [options]`), text);
    assert.match((await bench(name, "--unknown")).text, /unknown option/);
  }
});

Deno.test("A benchmark refuses a bad number, and a pattern that selects nothing", async () => {
  assert.match((await bench("moves", "--moves", "many")).text, /must be a positive number/);
  assert.match((await bench("moves", "--only", "nothing")).text, /matches none of: one idle partition/);
});
