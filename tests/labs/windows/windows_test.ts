/** README's test command, and the npm package, on the Windows builds of Deno and Node.js. See `lab/README.md`. */

import assert from "node:assert/strict";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { repositoryFolder } from "../../support/source/source_files.ts";

const isDebianRoot = Deno.build.target === "x86_64-unknown-linux-gnu" && Deno.uid() === 0 &&
  succeeds("dpkg", "--version");
const ignore = !isAvailable("root on Debian for x64, for Wine,", isDebianRoot);

async function lab(...args: string[]): Promise<void> {
  // The tests in the lab must skip what Windows lacks.
  const env = { KAAS_TEST_CLIENTS: "", KAAS_TEST_SIZE: "" };
  const command = new Deno.Command(`${import.meta.dirname}/lab/wine-lab`, { args, env, cwd: repositoryFolder });
  const { success, stdout, stderr } = await command.output();
  const output = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes)).join("");
  assert.ok(success, output.split("\n").slice(-100).join("\n"));
}

Deno.test("The npm package is made, installed and used on Windows", { ignore }, async () => {
  await lab("install");
  await lab("run", "cmd", "/c", "tests\\labs\\windows\\package.cmd");
});

Deno.test("deno task test passes on Windows", { ignore }, async () => {
  await lab("install");
  await lab("run", "deno", "task", "test", "--preload=./tests/labs/windows/wine_faults.ts");
});
