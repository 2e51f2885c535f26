/** Which records `kaas consume` prints with `--filter`, and with times for `--from` and `--until`. */

import assert from "node:assert/strict";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { record } from "../../support/schemas/rest.ts";

function commandsOf(wire: WireBroker) {
  return (command: string, ...input: (string | Uint8Array)[]) => startCommand(`127.0.0.1:${wire.port}`, command, input);
}

Deno.test("consume prints exactly the records of a period, also if their timestamps are out of order", async () => {
  await using wire = await WireBroker.start();
  const kaas = commandsOf(wire);
  await kaas("produce t --yes -f %T:%v", "500:a\n3000:b\n2000:c\n", "1000:d\n4000:e\n2999:f\n1999:g\n").output();
  const cases = {
    "--from @2000 --until @3000": "cf",
    "--from @2000 --until @3000 -n 1": "c",
    "--from @2000": "bcef",
    "--until @2000": "adg",
    "--from 3 --until @2000": "dg",
    "--from @2000 --until 4": "bc",
    "--from @2000 --follow -n 4": "bcef",
  };
  for (const [flags, values] of Object.entries(cases)) {
    assert.equal(await kaas(`consume t -f %v ${flags}`).output(), values, flags);
  }
  assert.equal(await kaas("consume t -f %v -g g --until @3000").output(), "a");
  assert.equal(await kaas("consume t -f %v -g g").output(), "bcdefg", "a group passes no record unprinted");
  assert.equal(await kaas("consume t -f %v --share-group s --from @2000").output(), "bcdefg");
});

Deno.test("consume --filter prints and counts only matches, and is refused in a group", async () => {
  await using wire = await WireBroker.start();
  const kaas = commandsOf(wire);
  const lines = ['1000|s=web|a|{"n":5}', '2000||b|{"n":9007199254740993}', '3000|s=web|c|{"n":7}', "4000||d|text"];
  await kaas("produce t --yes -f %T|%h|%k|%v", lines.join("\n")).output();
  const cases = {
    "value.n>5": "bc",
    "value.n>5 -n 1": "b",
    "value.n==9007199254740993": "b",
    'headers.s=="web"&&offset>0': "c",
    "value.n>5 --until @3000": "b",
    "false": "",
  };
  for (const [flags, keys] of Object.entries(cases)) {
    assert.equal(await kaas(`consume t -f %k --filter ${flags}`).output(), keys, flags);
  }
  const timed = kaas('consume t -f %k\\n --filter timestamp>="1970-01-01T00:00:03Z"');
  assert.match((await timed.ended).err, /means 1970-01-01T00:00:03.000Z/);
  assert.deepEqual(timed.lines(), ["c", "d"]);
  const refusals = {
    "n>5": /--filter: .*n is none of/,
    "true -g g": /--group/,
    "true --share-group g": /--share-group/,
  };
  for (const [flags, message] of Object.entries(refusals)) {
    const { code, err } = await kaas(`consume t --filter ${flags}`).ended;
    assert.match(err, message);
    assert.equal(code, 2);
  }
});

Deno.test("consume --filter decodes records with a schema, and reports those that it could not decode", async () => {
  await using wire = await WireBroker.start();
  const kaas = commandsOf(wire);
  await kaas("schemas register order - --type avro", JSON.stringify(record("Order", { n: "int" }))).output();
  await kaas("produce t --schema order", '{"n":1}\n{"n":2}\n').output();
  assert.equal(await kaas("consume t --filter value.n==2").output(), '{"n":2}\n');
  assert.equal(await kaas("consume t --filter value.n==2 --raw").output(), "\0\0\0\0\x01\x04\n");

  await kaas("produce t --raw", "\0\0\0\0\x01\x04left over\n\0\0\0\0\x63\x04\n").output();
  await kaas("topics alter t --config max.message.bytes=8MB").output();
  await kaas("produce t", JSON.stringify({ n: 2, text: "x".repeat(4 << 20) })).output();
  const lenient = kaas("consume t --filter value.n==2");
  const { code, err } = await lenient.ended;
  assert.match(err, /^t\/0, offset 2: cannot decode with schema 1.*\nThe filter left out 3 records that could not be/);
  assert.deepEqual([code, lenient.lines()], [0, ['{"n":2}']]);
  const strict = await kaas("consume t --filter value.n==2 --decode").ended;
  assert.match(strict.err, /t\/0, offset 2: cannot decode/);
  assert.equal(strict.code, 1);
});
