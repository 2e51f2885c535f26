/** The runner of the tests, on a suite that fails. */

import assert from "node:assert/strict";
import { outcomeOf } from "../support/processes/test_output.ts";

const suite = `
  Deno.test("passes", () => {});
  Deno.test("throws", () => { throw new Error("one\\n" + "more\\n".repeat(100)); });
  Deno.test("has steps", async (t) => { await t.step("a step", () => { throw new Error("two\\nerror: of a child"); }); });
  Deno.test({ name: "is skipped", ignore: true, fn() {} });
`;

Deno.test("The output of deno test gives the counts, and each failure in a few lines", async () => {
  const file = await Deno.makeTempFile({ suffix: "_test.js" });
  try {
    await Deno.writeTextFile(file, suite);
    const command = new Deno.Command(Deno.execPath(), { args: ["test", "--no-config", file], env: { NO_COLOR: "1" } });
    const { failures, ...counts } = outcomeOf(new TextDecoder().decode((await command.output()).stdout))!;
    assert.deepEqual(counts, { passed: 1, failed: 2, skipped: 1 });
    assert.equal(failures.length, 2);
    assert.match(failures[0], /^throws => .*\nerror: Error: one(\nmore){10}$/);
    assert.match(failures[1], /^has steps \.\.\. a step => .*\nerror: Error: two\nerror: of a child\n/);
  } finally {
    await Deno.remove(file);
  }
  assert.equal(outcomeOf("error: Type checking failed.\n"), null);
});
