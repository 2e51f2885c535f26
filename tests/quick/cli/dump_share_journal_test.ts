/** A share group's journal lies beside the segments, and its name ends in `.log` too. */

import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { batchOf, WireBroker } from "../../support/brokers/wire_broker.ts";
import { run } from "../../support/processes/command_line.ts";

Deno.test("dump-segment DIR/*.log succeeds beside the journal of a share group", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t");
  await wire.append("t", batchOf(["a", "b"]));
  const consumed = await run(`consume t --share-group workers -n 1 -b 127.0.0.1:${wire.port} --timeout 60`.split(" "));
  assert.equal(consumed.out, "a\n", consumed.err);
  const paths = globSync(`${wire.folder}/t/0/*.log`);
  assert.ok(paths.some((path) => /share-[^/]*$/.test(path) && Deno.statSync(path).size > 0), `no journal: ${paths}`);

  const { code, out, err } = await run(["dump-segment", ...paths, "--json"]);
  assert.equal(code, 0, out + err);
  assert.deepEqual(out.trim().split("\n").map((line) => JSON.parse(line).recordsCount), [2]);
  assert.match(err, /^skipped .*share-.*state of share groups/);
});
