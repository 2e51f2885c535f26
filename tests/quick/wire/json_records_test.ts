/** Records as JSON in `kaas produce` and `kaas consume`, and their output in a terminal. */

import assert from "node:assert/strict";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { run } from "../../support/processes/command_line.ts";
import { record } from "../../support/schemas/rest.ts";

function commandsOf(wire: WireBroker) {
  return (command: string, ...input: string[]) => startCommand(`127.0.0.1:${wire.port}`, command, input);
}

function linesOf(lines: readonly object[]): string {
  return lines.map((line) => `${JSON.stringify(line)}\n`).join("");
}

function valueTexts(output: string): string[] {
  return Array.from(output.matchAll(/"value":(.*),"headers"/g), ([, text]) => text);
}

Deno.test("consume --json spells each record as JSON.stringify does", async () => {
  await using wire = await WireBroker.start();
  const kaas = commandsOf(wire);
  const text = `${String.fromCharCode(...Array(256).keys())}\u2028😀`;
  const lines = linesOf([text, text.repeat(100), "", null, { base64: "4oI=" }].map((value, offset) => {
    const headers = [{ key: text, value }, { key: "", value: null }];
    return { topic: "t", partition: 0, offset, timestamp: 5, key: value, value, headers };
  }));
  await kaas("produce t --json --yes", lines).output();
  assert.equal(await kaas("consume t --json").output(), lines);
});

Deno.test("consume --nested prints objects and arrays as they are, and produce --json restores their bytes", async () => {
  await using wire = await WireBroker.start();
  const kaas = commandsOf(wire);
  const deep = (depth: number) => "[".repeat(depth) + "]".repeat(depth);
  const nested = [
    '{"id": 9007199254740993, "2":1.50, "1":"\\u00e9é\\"}", "value":{"key":[]}}',
    "[1e400]",
    '{"base64":"YQ==","name":"a"}',
    '{"base64":1}',
    '{"diverged":true,"uncommitted":true}',
    deep(499),
  ];
  const quoted = ['{"base64":"YQ=="}', '"text"', "7", "null", '{"cut":', "{},{}", "\ufeff{}", "", deep(500)];
  const others = [null, { base64: "W/9d" }];
  const lines = [...nested, ...quoted, ...others].map((value) => ({ key: "[0]", value }));
  await kaas("produce t --json", linesOf(lines)).output();
  const output = await kaas("consume t --nested").output();
  assert.deepEqual(valueTexts(output), [...nested, ...[...quoted, ...others].map((one) => JSON.stringify(one))]);
  assert.deepEqual(JSON.parse(output.split("\n")[0]).key, [0]);
  await kaas("produce copy --json", output).output();
  assert.equal(
    (await kaas("consume copy --json").output()).replaceAll('"copy"', '"t"'),
    await kaas("consume t --json").output(),
  );

  await kaas("produce pretty --whole", '{\r\n "a": "\\n"\n}\n').output();
  assert.deepEqual(valueTexts(await kaas("consume pretty --json --nested").output()), ['{ "a": "\\n"}']);
});

Deno.test("produce --json takes times with a zone, and encodes nested values with a schema", async () => {
  await using wire = await WireBroker.start();
  const kaas = commandsOf(wire);
  const schema = record("Order", { id: "long", at: { type: "long", logicalType: "timestamp-millis" } });
  await kaas("schemas register order - --type avro", JSON.stringify(schema)).output();
  const line = '{"timestamp":"1970-01-01 01:00:02.5+01","value":{"id":9007199254740993,"at":"1970-01-01T00:00:01Z"}}';
  await kaas("produce t --json --yes --schema order", line).output();
  const output = await kaas("consume t --nested --decode").output();
  assert.match(output, /"timestamp":2500,"key":null,"value":\{"id":9007199254740993,"at":1000\},/);
  await kaas("produce copy --json --yes --schema order", output).output();
  assert.equal(await kaas("consume copy --raw -f %T%v").output(), await kaas("consume t --raw -f %T%v").output());
  for (const timestamp of ["2026-01-31T12:00:00", "2026-01-31", "2026-02-30T12:00Z", "yesterday", 1.5]) {
    const { code, err } = await kaas("produce t --json", linesOf([{ timestamp, value: "v" }])).ended;
    assert.match(err, /line 1: "timestamp" must be .* a time with a zone/);
    assert.equal(code, 1);
  }
});

Deno.test("produce --json refuses an edited key that would stay in the partition of the former one", async () => {
  await using wire = await WireBroker.start();
  const kaas = commandsOf(wire);
  await wire.createTopic("t", {}, 4);
  await kaas("produce t --json", linesOf(Array.from({ length: 40 }, (_, at) => ({ key: `k${at}`, value: "v" }))))
    .output();
  const lines = (await kaas("consume t --json").output()).trim().split("\n").map((line) => JSON.parse(line));
  const edited = { ...lines[0], key: lines.find(({ partition }) => partition !== lines[0].partition).key };
  const { code, err } = await kaas("produce t --json", linesOf([edited])).ended;
  assert.match(err, /send its key to another. If you have edited keys/);
  assert.equal(code, 1);
  await kaas("produce t --json", linesOf(lines)).output();
  await kaas("produce t --json --partitioner java", linesOf([edited])).output();
  const places = (await kaas("consume t -f %k%p,").output()).split(",").slice(0, -1);
  assert.deepEqual([places.length, new Set(places).size], [81, 40]);
  await kaas("topics alter t --partitions 7 --yes").ended;
  const shifted = lines.map((line) => ({ ...line, partition: (line.partition + 1) % 4 }));
  assert.match((await kaas("produce t --json", linesOf(shifted)).ended).err, /send its key to another/);
  await kaas("produce t --json", linesOf(lines)).output();
});

Deno.test("produce --json refuses an export whose schema ID is from another registry", async () => {
  await using wire = await WireBroker.start();
  const kaas = commandsOf(wire);
  await kaas("schemas register order - --type avro", JSON.stringify(record("Order", { id: "long" }))).output();
  const exported = (...bytes) => linesOf([{ topic: "far", value: { base64: Uint8Array.from(bytes).toBase64() } }]);
  const { code, err } = await kaas("produce t --json", exported(0, 0, 0, 0, 1, 2)).ended;
  assert.match(err, /names schema 1, and the export does not say which/);
  assert.equal(code, 1);
  await kaas("produce t --json", exported(0, 0, 0, 0, 9, 2)).output();
  await kaas("produce t --json --yes", exported(0, 0, 0, 0, 1, 2)).output();
  assert.equal((await wire.listOffset("t", -1)).offset, 2);
});

Deno.test("The advice for a binary file names the flag that keeps it whole", async () => {
  await using wire = await WireBroker.start();
  const { err } = await startCommand(`127.0.0.1:${wire.port}`, "produce t", [Uint8Array.of(0x1f, 0x8b, 8, 10, 0xff)])
    .ended;
  assert.match(err, /unpack it if it is compressed. --whole sends a binary file as one record/);
});

Deno.test("produce --json takes the lines of the console's downloads", async () => {
  await using wire = await WireBroker.start();
  const kaas = commandsOf(wire);
  const place = { topic: "t", partition: 0, offset: 0, timestamp: 5, key: { base64: "/w==" }, value: '{"n":1}' };
  await kaas("produce t --json --yes", linesOf([{ ...place, headers: [["a", place.key], ["a", null]] }])).output();
  assert.equal(
    await kaas("consume t --json").output(),
    linesOf([{ ...place, headers: [{ key: "a", value: place.key }, { key: "a", value: null }] }]),
  );
});

Deno.test("In a terminal, consume escapes the control characters of records, except with --raw", async () => {
  await using wire = await WireBroker.start();
  const kaas = commandsOf(wire);
  const value = "\x1b[2J\r\x9b\u202e\té\n";
  const lines = [{ value, headers: [["\x07", "\b"]] }, { value: { base64: "mw==" } }, { value: '["\x9b"]' }];
  await kaas("produce t --json", linesOf(lines)).output();
  const shown = async (...flags: string[]) =>
    (await run(["consume", "t", ...flags, "-b", `127.0.0.1:${wire.port}`], {
      terminal: { out() {}, err() {}, outIsTerminal: true, errIsTerminal: false },
      nextStopSignal: () => new Promise(() => {}),
    })).out;
  assert.equal(await shown(), '\\u001b[2J\\u000d\\u009b\\u202e\té\n\n\ufffd\n["\\u009b"]\n');
  assert.equal(await shown("-n1", "-f", "\x1b[1m%h\\r"), "\x1b[1m\\u0007=\\u0008\r");
  for (const flag of ["--json", "--nested"]) {
    const output = await shown(flag);
    assert.match(output, /^[\n -~é]+$/);
    const parse = (text: string) => text.trim().split("\n").map((line) => JSON.parse(line));
    assert.deepEqual(parse(output), parse(await kaas(`consume t ${flag}`).output()));
  }
  assert.equal(await shown("-n1", "--raw"), `${value}\n`);
  assert.equal(await kaas("consume t -n1").output(), `${value}\n`);
});
