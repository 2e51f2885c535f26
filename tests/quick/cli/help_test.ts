import assert from "node:assert/strict";
import { run } from "../../support/processes/command_line.ts";

Deno.test("kaas --help fits 80 columns, with one line for each command and the daily ones first", async () => {
  const { out } = await run(["--help"]);
  assert.deepEqual(out.split("\n").filter((line) => line.length > 80 || /^ {3}/.test(line)), []);
  const names = Array.from(out.matchAll(/^ {2}([a-z-]+) {2}/gm), ([, name]) => name);
  assert.deepEqual(names.slice(0, 7), ["broker", "produce", "consume", "topics", "groups", "clients", "health"]);
});
