/** A search for erasing is exact or says that it is incomplete, and `kaas consume --filter` shows the same records. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { gzipSync } from "node:zlib";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { run } from "../../support/processes/command_line.ts";
import { record } from "../../support/schemas/rest.ts";

interface Case {
  /** Lines of `kaas produce --json`, or with a schema the values. */
  readonly records: readonly unknown[];
  readonly schema?: readonly [type: string, text: string];
  readonly filter: string;
  readonly erased: readonly number[];
  /** What the command says if it exits with 1. */
  readonly failure?: RegExp;
}

const base64 = (text: string): string => Buffer.from(text).toString("base64");
const values = (...all: unknown[]): object[] => all.map((value) => ({ value: JSON.stringify(value) }));
const keys = (...all: unknown[]): object[] => all.map((key) => ({ key, value: "v" }));
const hex = (digits: string): object => ({ base64: Buffer.from(digits, "hex").toString("base64") });
const avro = (fields: Record<string, unknown>): Case["schema"] => ["avro", JSON.stringify(record("R", fields))];
const protobuf = (fields: string, imported?: string): Case["schema"] => [
  "protobuf",
  `syntax = "proto3"; ${imported ? `import "${imported}.proto";` : ""} message M { ${fields} }`,
];
const UNDECIDED = /incomplete: 1 record could not be/;

let topics = 0;

async function check(bootstrap: string, { records, schema, filter, erased, failure }: Case): Promise<string> {
  const topic = `t${topics++}`;
  const kaas = (line: string, ...input: string[]): Promise<string> => startCommand(bootstrap, line, input).output();
  await kaas(`topics create ${topic} --partitions 1`);
  if (schema) await kaas(`schemas register ${topic}-value - --type ${schema[0]}`, schema[1]);
  const lines = records.map((one) => `${JSON.stringify(one)}\n`);
  if (lines.length > 0) await kaas(`produce ${topic} ${schema ? `--schema ${topic}-value` : "--json"}`, ...lines);
  // The helper splits at spaces.
  const word = filter.replace(/"(\\.|[^"\\])*"| /g, (part) => part === " " ? "\t" : part.replaceAll(" ", "\\u0020"));
  const looked = startCommand(bootstrap, `consume ${topic} -f %o\\n --filter ${word}`);
  const warnings = (await looked.ended).err.replace(/^.* means .*\n/gm, "");
  const { code, out, err } = await run(["erase", topic, "--filter", filter, "--yes", "--json", "-b", bootstrap]);
  const left = (await kaas(`consume ${topic} --raw -f %o,`)).split(",");
  assert.deepEqual([...records.keys()].filter((offset) => !left.includes(`${offset}`)), erased);
  assert.deepEqual([code, out !== "" && JSON.parse(out).isComplete], failure ? [1, false] : [0, true], err);
  if (failure) assert.match(err, failure);
  assert.equal(warnings !== "", failure !== undefined, warnings);
  if (!/nothing there/.test(err)) assert.deepEqual(looked.lines().map(Number), erased);
  return topic;
}

function test(name: string, cases: readonly Case[]): void {
  Deno.test(name, async (t) => {
    await using wire = await WireBroker.start();
    for (const one of cases) await t.step(one.filter, async () => void await check(`127.0.0.1:${wire.port}`, one));
  });
}

const customers = values({ customer: 42 }, { customer: "0042" }, { customer: "42" }, { customer: "0x2a" });
test("Erasing takes no other customer by turning text into a number", [
  { records: customers, filter: 'value.customer == "0042"', erased: [1] },
  { records: customers, filter: "value.customer == 42", erased: [0, 2] },
  { records: keys("4200", "42e2", " 4200", "04200"), filter: "key == 4200", erased: [0] },
  { records: keys("1.1", "1.10"), filter: "key == 1.1", erased: [0], failure: UNDECIDED },
  { records: keys("7", "1", "1e3"), filter: "key > 5", erased: [0], failure: UNDECIDED },
  { records: [{ value: '{"n":1.0}' }, { value: '{"n":1.5}' }], filter: "value.n == 1", erased: [0] },
]);

const named = (...all: string[]): object => ({ value: "v", headers: all.map((one) => ["customer", one]) });
test("Erasing finds keys and headers however a client has written them", [
  {
    records: keys(hex("000000000000002a"), hex("000000000000002b"), hex("0000002a")),
    filter: "key == 42",
    erased: [0, 2],
  },
  { records: keys(hex("0000011f71fb04cb"), hex("0000011f71fb04cc")), filter: "key == 1234567890123", erased: [0] },
  { records: keys(hex("000000000000002a"), hex("000000000000002b")), filter: 'key contains "42"', erased: [0] },
  { records: keys("abcd"), filter: "key == 1633837924", erased: [], failure: UNDECIDED },
  { records: keys('"c42"', '"c43"', '{"schema":{},"payload":"c42"}', null), filter: 'key == "c42"', erased: [0, 2] },
  { records: keys('{"id":"c42"}', '{"id":"c43"}'), filter: '"c42" == key', erased: [], failure: UNDECIDED },
  { records: keys(hex("6334320000018bcfe56800"), "c7"), filter: 'key == "c42"', erased: [], failure: UNDECIDED },
  {
    records: [named("c42", "c7"), named("c7", "c42"), named("c7", "c8")],
    filter: 'headers.customer == "c42"',
    erased: [0, 1],
  },
  { records: [named("c42", "c7"), named("c7", "c8")], filter: 'headers.customer != "c42"', erased: [1] },
]);

const blobs = ['{"email":"anna@example.test"}', '{"email":"bob@example.test"}'].map((text) => ({ blob: base64(text) }));
const decimal = { type: "bytes", logicalType: "decimal", precision: 9, scale: 2 };
const prices = [{ price: "100.10" }, { price: "100.11" }];
test("Erasing looks into bytes, decimals and nested JSON", [
  ...[avro({ blob: "bytes" }), protobuf("bytes blob = 1;")].flatMap((schema) =>
    ['value contains "anna@"', 'value.blob contains "anna"', 'value.blob.email == "anna@example.test"']
      .map((filter) => ({ schema, records: blobs, filter, erased: [0] }))
  ),
  {
    schema: avro({ blob: "bytes" }),
    records: [{ blob: "Ac42" }, { blob: base64("c42") }],
    filter: 'value contains "c42"',
    erased: [1],
  },
  { schema: avro({ blob: "bytes" }), records: blobs, filter: `value.blob == "${blobs[0].blob}"`, erased: [0] },
  { schema: avro({ price: decimal }), records: prices, filter: 'value.price contains "100.10"', erased: [0] },
  { schema: avro({ price: decimal }), records: prices, filter: 'value.price == "100.10"', erased: [0] },
  {
    schema: protobuf("confluent.type.Decimal price = 1;", "confluent/type/decimal"),
    records: ["Jxo=", "Jxs="].map((value) => ({ price: { value, scale: 2 } })),
    filter: 'value contains "100.10"',
    erased: [0],
  },
  {
    records: values(
      ...["c7", "c42"].flatMap((
        customer,
      ) => [{ customer }, { schema: {}, payload: { customer } }, JSON.stringify({ customer })]),
    ),
    filter: 'value.customer == "c42"',
    erased: [3, 4, 5],
  },
  {
    records: [...values({ log: String.raw`INFO {"name":"M\u00fcller"}` }), { value: String.raw`{"name":"M\u00fcller` }],
    filter: 'value contains "Müller"',
    erased: [0, 1],
  },
]);

const broken = [...values({ customer: "c42" }, { customer: "c7" }), { value: '{"customer":"c42' }];
test("Erasing spares and reports a record that it cannot look into", [
  { records: broken, filter: 'value.customer != "c42"', erased: [1], failure: UNDECIDED },
  { records: broken, filter: '!(value.customer == "c42")', erased: [1], failure: UNDECIDED },
  { records: broken, filter: 'value.customer == "c42" || offset == 2', erased: [0, 2] },
  { records: broken, filter: 'value.customer == "c42" && offset != 2', erased: [0] },
  {
    records: [broken[0], { value: hex("0a03633432") }],
    filter: 'value.customer == "c42"',
    erased: [0],
    failure: UNDECIDED,
  },
  {
    records: [{ value: hex(gzipSync("anna@").toString("hex")) }],
    filter: 'value contains "bob@"',
    erased: [],
    failure: UNDECIDED,
  },
]);

const MISSING = /incomplete: no searched record of t\d+ has value.custmer/;
test("Erasing is incomplete if no record has a field", [
  { records: customers, filter: "value.custmer == 42", erased: [], failure: MISSING },
  { records: customers, filter: "value.custmer == 42 || value.customer == 42", erased: [0, 2], failure: MISSING },
  { records: customers, filter: "value.custmer != 42", erased: [], failure: MISSING },
  { records: customers, filter: "!value.custmer", erased: [], failure: MISSING },
  { records: values({}, { customer: 7 }, { customer: null }), filter: "value.customer == null", erased: [0, 2] },
  { records: [], filter: "value.customer == 1", erased: [] },
  { records: [{ key: "k", value: null }], filter: "value.customer == 2", erased: [] },
]);

Deno.test("Erasing asks each topic for the field, and a repeated run is complete", async () => {
  await using wire = await WireBroker.start();
  const bootstrap = `127.0.0.1:${wire.port}`;
  const filter = "value.customer==42";
  const having = await check(bootstrap, { records: customers, filter, erased: [0, 2] });
  const lacking = await check(bootstrap, { records: values({ payer: 42 }), filter: "false", erased: [] });
  const erase = (names: string) => startCommand(bootstrap, `erase ${names} --filter ${filter} --yes`).ended;
  assert.equal((await erase(having)).code, 0);
  assert.match((await erase(`${having} ${lacking}`)).err, new RegExp(`no searched record of ${lacking} has`));
});

const times = ["2027-01-03T22:00:00Z", "2027-01-04T00:00:00Z"].map((at) => ({ at }));
const stamped = { schema: protobuf("google.protobuf.Timestamp at = 1;", "google/protobuf/timestamp"), records: times };
const timed = {
  schema: protobuf("google.protobuf.Duration took = 1;", "google/protobuf/duration"),
  records: ["9s", "100s", "0.000000500s"].map((took) => ({ took })),
};
const NO_TIME = { erased: [], failure: /is compared with a time/ };
test("Erasing never compares times as text", [
  { ...stamped, filter: 'value.at > "2027-01-03 23:00Z"', erased: [1] },
  { ...stamped, filter: 'value.at contains "01-03"', erased: [0] },
  { ...stamped, filter: 'value.at > "03.01.2027 23:00"', ...NO_TIME },
  { ...stamped, filter: 'value.at != "never"', ...NO_TIME },
  { ...stamped, filter: "value.at > 1799000000", erased: [], failure: /2 records could not be/ },
  { ...timed, filter: 'value.took > "1m"', erased: [1] },
  { ...timed, filter: 'value.took == "0.0005ms"', erased: [2] },
  { ...timed, filter: 'value.took > "00:01"', ...NO_TIME },
  {
    schema: avro({ at: { type: "long", logicalType: "timestamp-millis" } }),
    records: times,
    filter: 'value.at > "20270103"',
    ...NO_TIME,
  },
  { records: values(...times), filter: 'value.at >= "03.01.2027"', ...NO_TIME },
  { records: values(...times, { at: "never" }), filter: 'value.at == "never"', erased: [2] },
  { records: keys("2027-01-03T22:00:00", "2027-01-03T23:30:00"), filter: 'key > "2027-01-03 23:00"', erased: [1] },
  { records: values({ at: "31.12.2020" }), filter: 'value.at > "2027-01-03"', erased: [], failure: UNDECIDED },
  { records: values({ took: "9s" }), filter: 'value.took > "60s"', erased: [], failure: UNDECIDED },
]);
