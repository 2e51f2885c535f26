import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { Content } from "../../../lib/admin/records/content.ts";
import { expressionFilter, textFilter } from "../../../lib/admin/records/filter.ts";
import { parseInstant } from "../../../lib/base/time_text.ts";
import { parseSchema } from "../../../lib/registry/formats/parse_schema.ts";

const NOON = Date.parse("2027-01-05T12:00Z");

async function withSchema(type, text, json, change = (bytes) => bytes) {
  const schema = await parseSchema({ type, text, imports: [] });
  const bytes = change(schema.encode(json));
  return new Content(bytes, { id: 1, data: bytes, known: { schema }, json: schema.decode(bytes) });
}

const recordOf = (parts) => ({
  partition: 0,
  offset: 0,
  timestamp: NOON,
  key: null,
  value: null,
  headers: [],
  ...parts,
});
const verdictOf = (expression, parts, zone = "UTC") =>
  expressionFilter(expression, (text) => parseInstant(text, NOON, zone))(recordOf(parts));
const matches = (...given) => verdictOf(...given) === true;

Deno.test("A filter compares Protobuf's integers as numbers, and its strings as text", async () => {
  const text = `syntax = "proto3"; message Bill { int64 paid = 1; int64 total = 2; string a = 3; string b = 4;
    repeated float rates = 5; map<string, Bill> parts = 6; }`;
  const json = '{"paid":900,"total":1000,"a":"900","b":"1000","rates":[0.1],"parts":{"x":{"paid":9,"total":10}}}';
  const value = await withSchema("PROTOBUF", text, json);
  for (
    const expression of [
      "value.paid < value.total",
      "value.a > value.b",
      "value.rates[0] == 0.1",
      "value.parts.x.paid < value.parts.x.total",
    ]
  ) {
    assert.ok(matches(expression, { value }), expression);
  }
  assert.match(value.text, /"paid":"900".*"rates":\[0\.1\]/);
});

Deno.test("A filter compares an Avro string, float and decimal by their values", async () => {
  assert.ok(matches('key == "k00"', { key: await withSchema("AVRO", '"string"', '"k00"') }));
  assert.ok(matches("value == 0.1", { value: await withSchema("AVRO", '"float"', "0.1") }));
  const items = { type: "bytes", logicalType: "decimal", precision: 9, scale: 2 };
  const value = await withSchema("AVRO", JSON.stringify({ type: "array", items }), '["9.50","10.00"]');
  assert.ok(matches("value[0] < value[1]", { value }));
});

Deno.test("An Any of an unknown type is shown as its type and bytes, beside the other fields", async () => {
  const text = `syntax = "proto3"; import "google/protobuf/any.proto";
    message Envelope { string id = 1; google.protobuf.Any event = 2; } message Known { float rate = 1; }`;
  const json = '{"id":"e1","event":{"rate":0.1,"@type":"type.googleapis.com/Known"}}';
  assert.equal((await withSchema("PROTOBUF", text, json)).text, json);
  const renamed = (bytes) => Buffer.from(Buffer.from(bytes).toString("latin1").replace("Known", "Other"), "latin1");
  const { text: unknown } = await withSchema("PROTOBUF", text, json, renamed);
  assert.equal(unknown, '{"id":"e1","event":{"@type":"type.googleapis.com/Other","value":"Dc3MzD0="}}');
});

Deno.test("Text is found however JSON spells it", () => {
  const value = new Content(Buffer.from(String.raw`{"name":"M\u00fcller \"\ud83e\uddc0\" \\u0041"}`));
  for (const text of ["müller", '"🧀"', "M\\u00fc"]) {
    assert.equal(textFilter(text, "value")(recordOf({ value })), true, text);
  }
  assert.ok(matches('value contains "Müller"', { value }));
  assert.ok(!textFilter('" A', "value")(recordOf({ value })));
});

Deno.test("A timestamp is compared with a time in the given zone, and text that fits no number is refused", () => {
  assert.ok(matches('timestamp > "2027-01-05" && timestamp > "1h ago" && timestamp < "2027-01-05 12:01"', {}));
  assert.ok(matches('timestamp == "2027-01-05 7:00"', {}, "America/New_York"));
  assert.throws(() => matches('timestamp > "01/05/2027"', {}), /is no time/);
  assert.throws(() => matches('offset == "x"', {}), /offset is a number/);
  const value = new Content(Buffer.from('{"created":5}'));
  assert.throws(() => matches('value.created > "2027-01-05"', { value }), /compared with a number/);
});

Deno.test("An expression that would silently mean something else is refused", () => {
  const refusals = {
    "10 < value.total < 20": /cannot be chained/,
    'key == "k1" || "k2"': /"k2" is no condition/,
    "value.total == 1 || 2": /2 is no condition/,
    "timestamp > 1799185000": /in seconds/,
    "value.total = 5": /compare with ==/,
  };
  for (const [expression, message] of Object.entries(refusals)) assert.throws(() => matches(expression, {}), message);
  for (
    const expression of ["(value.n || 0) < 5", "(offset < 1) == true", 'timestamp == "2027-01-05 13:00:00.000 GMT+1"']
  ) {
    assert.ok(matches(expression, {}), expression);
  }
});

Deno.test("A filter compares decimals with all their digits", async () => {
  const type = JSON.stringify({ type: "bytes", logicalType: "decimal", precision: 38, scale: 18 });
  const value = await withSchema("AVRO", type, '"1.000000000000000027"');
  const plain = new Content(Buffer.from('{"n":-1.000000000000000027,"text":"1.000000000000000027"}'));
  for (
    const expression of ["value > 1", "value != 1", "value < 1.000000000000000028", "value == 1.0000000000000000270"]
  ) {
    assert.ok(matches(expression, { value }), expression);
  }
  assert.ok(matches("value.n < -1 && value.n == -1.000000000000000027 && value.text > 1", { value: plain }));
  const text =
    `syntax = "proto3"; import "confluent/type/decimal.proto"; message Bill { confluent.type.Decimal net = 1; }`;
  const bill = await withSchema("PROTOBUF", text, '{"net":{"value":"MDk=","scale":2}}');
  assert.ok(matches("value.net == 123.45", { value: bill }));
});

Deno.test("A filter compares times by their type", async () => {
  const types = { at: "timestamp-micros", wall: "local-timestamp-millis", day: "date", clock: "time-millis" };
  const fields = Object.entries(types).map(([name, logicalType]) => (
    { name, type: { type: name === "day" || name === "clock" ? "int" : "long", logicalType } }
  ));
  const json = '{"at":"2027-01-05T11:00:00.000001Z","wall":"2027-01-05T11:00","day":"2027-01-05","clock":60000}';
  const value = await withSchema("AVRO", JSON.stringify({ type: "record", name: "Times", fields }), json);
  for (
    const expression of [
      'value.at > "2027-01-05 6:00" && value.at == "2027-01-05 6:00:00.000001" && value.at > "2h ago"',
      "value.at < timestamp && value.at == 1799146800000001",
      'value.wall == "2027-01-05 11:00" && value.day == "2027-01-05" && value.day < value.wall',
      'value.clock == "0:01" && value.clock == 60000',
    ]
  ) {
    assert.ok(matches(expression, { value }, "America/New_York"), expression);
  }
  assert.throws(() => matches('value.day == "today"', { value }), /compared with a time; write one without a zone/);
  const text =
    'syntax = "proto3"; import "google/protobuf/timestamp.proto"; message E { google.protobuf.Timestamp at = 1; }';
  const event = await withSchema("PROTOBUF", text, '{"at":"2027-01-05T11:00:00Z"}');
  assert.ok(matches('value.at < "2027-01-05 6:01"', { value: event }, "America/New_York"));
});

Deno.test("A filter reads JSON with NaN, and reports JSON that it cannot read", () => {
  const value = new Content(Buffer.from('{"station": "NaN north", "wind": NaN, "low": -Infinity}'));
  assert.ok(matches('value.station == "NaN north" && value.low < -1e300 && !(value.wind >= 0)', { value }));
  assert.equal(value.problem, undefined);
  const cut = new Content(Buffer.from('{"station": "north", "wi'));
  assert.match(verdictOf('value.station == "north"', { value: cut }).reason, /not valid JSON/);
});

Deno.test("A filter reads JSON's escapes, and refuses others", () => {
  const value = new Content(Buffer.from(JSON.stringify({ café: "café", path: "C:\\users/'a'\n" })));
  assert.ok(matches(String.raw`value["caf\u00e9"] == "caf\u00E9"`, { value }));
  assert.ok(matches(String.raw`value.path == 'C:\\users\/\'a\'\n'`, { value }));
  for (const text of [String.raw`"C:\users"`, String.raw`"\d"`, String.raw`"\xe9"`]) {
    assert.throws(() => matches(`value contains ${text}`, { value }), /is no escape/);
  }
});

Deno.test("A filter refuses a ! that negates only one side of a comparison", () => {
  const value = new Content(Buffer.from('{"paid": false}'));
  for (const expression of ['!value contains "x"', "!value.n == 1", 'offset == 0 && !key == "a"']) {
    assert.throws(() => matches(expression, { value }), /write !\(/);
  }
  assert.ok(matches('!(value contains "x") && !value.paid && !value.paid == true', { value }));
});

Deno.test("A filter searches the parts of a Protobuf message that its schema does not describe", async () => {
  const text = `syntax = "proto3"; import "google/protobuf/any.proto";
    message Envelope { google.protobuf.Any event = 1; } message Known { string name = 1; }`;
  const json = '{"event":{"name":"anna","@type":"type.googleapis.com/Known"}}';
  const changed = (bytes) =>
    Buffer.from(`${Buffer.from(bytes).toString("latin1").replace("Known", "Other")}\x12\x04bert`, "latin1");
  const value = await withSchema("PROTOBUF", text, json, changed);
  assert.ok(matches('value contains "anna" && value contains "bert"', { value }));
  assert.equal(textFilter("ANNA", "anywhere")(recordOf({ value })), true);
  assert.match(verdictOf('value.event.name == "anna"', { value }).reason, /binary data/);
});
