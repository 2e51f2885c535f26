/** Cases by hand. `tests/clients/registry/judges_test.ts` compares generated cases with other implementations. */

import assert from "node:assert/strict";
import { parseSchema } from "../../../lib/registry/formats/parse_schema.ts";
import { MAX_DEPTH, type SchemaType } from "../../../lib/registry/formats/parsed_schema.ts";
import { record, submitted } from "../../support/schemas/rest.ts";

async function parsed(type: SchemaType, given: unknown) {
  const schema = await parseSchema({ type, text: submitted(given).schema, imports: [] });
  schema.checkAsNew?.();
  return schema;
}

/** Each case has the writer, the reader, and the problem if there is any. */
async function assertVerdicts(type: SchemaType, cases: [unknown, unknown, RegExp?][]) {
  for (const [writer, reader, problem = /^$/] of cases) {
    const problems = (await parsed(type, reader)).problemsReading(await parsed(type, writer)).join();
    assert.match(problems, problem, `${JSON.stringify([writer, reader])}: ${problems}`);
  }
}

const STRING = { type: "string" };
const open = (properties: object, more = {}) => ({ type: "object", properties, ...more });
const closed = (properties: object, more = {}) => open(properties, { additionalProperties: false, ...more });
const proto3 = (fields: string) => `syntax = "proto3"; message A { ${fields} }`;

Deno.test("A JSON Schema is compatible if it accepts all that the writer accepts", () => {
  const event = (kind: string, more = {}) => closed({ kind: { const: kind }, ...more }, { required: ["kind"] });
  const tree = (type: string) => open({ value: { type }, children: { type: "array", items: { $ref: "#" } } });
  const nullable = (schema: object) => ({ oneOf: [{ type: "null" }, schema] });
  return assertVerdicts("JSON", [
    [closed({}), closed({ a: STRING })],
    [open({}), open({ a: STRING }), /^#\/a: .*additionalProperties/],
    [open({ a: STRING }), open({})],
    [closed({ a: STRING }), closed({}), /^#\/a: the writer allows this/],
    [open({}), closed({}), /^#\/\*/],
    [closed({}), closed({ a: { default: 1 } }, { required: ["a"] }), /^#\/a: the reader requires/],
    [tree("integer"), tree("number")],
    [tree("number"), tree("integer"), /^#\/value/],
    [{ type: ["null", "string"] }, nullable(STRING)],
    [nullable(closed({})), nullable(closed({ a: STRING }))],
    [{ oneOf: [event("a"), event("b")] }, { oneOf: [event("b", { b: STRING }), event("a"), event("c")] }],
    [{ oneOf: [open({ a: STRING })] }, { oneOf: [open({ a: STRING }), open({ b: STRING })] }, /several branches/],
    [{ enum: ["a"] }, { enum: ["b", "a"] }],
    [{ enum: ["b", "a"] }, { enum: ["a"] }, /refuses "b"/],
    [{ pattern: "(?i)a", "connect.index": 0, maxLength: 1 }, {
      pattern: "(?i)a",
      $schema: "https://json-schema.org/draft-07/schema",
    }],
    [{ $schema: "http://json-schema.org/draft-04/schema#", minimum: 1, exclusiveMinimum: true }, {
      exclusiveMinimum: 1,
    }],
    [{ items: [STRING] }, {
      $schema: "https://json-schema.org/draft/2020-12/schema",
      prefixItems: [{ $ref: "#s" }],
      $defs: { s: { $anchor: "s", ...STRING } },
    }],
  ]);
});

Deno.test("Protobuf evolves by Confluent's rules", () =>
  assertVerdicts("PROTOBUF", [
    [proto3("int32 a = 1; string b = 2; A c = 3;"), proto3("uint64 x = 1; repeated bytes b = 2; A d = 4;")],
    [proto3("int32 a = 1;"), proto3("sint32 a = 1;"), /^A\.a: the writer's int32 cannot be read as sint32/],
    [proto3("int32 a = 1;"), proto3("repeated int32 a = 1;"), /repeated/],
    [proto3("optional int32 a = 1; map<string, A> m = 2;"), proto3("")],
    [proto3("map<string, A> m = 2;"), proto3("map<int32, A> m = 2;"), /^A\.m/],
    [proto3("A a = 1;"), proto3("B a = 1; message B {}"), /message A cannot be read as message A\.B/],
    [proto3("message B {}"), proto3(""), /^A\.B: the reader lacks/],
    [proto3("A a = 1;"), proto3("oneof o { A a = 1; A b = 2; }")],
    [proto3("A a = 1; A b = 2;"), proto3("oneof o { A a = 1; A b = 2; }"), /both a and b/],
    [proto3("oneof o { A a = 1; } A b = 2;"), proto3("oneof o { A a = 1; A b = 2; }"), /both o and b/],
    [proto3("oneof o { A a = 1; A b = 2; }"), proto3("oneof o { A a = 1; }"), /^A\.b/],
    ["message A {}", "message A { required A a = 1; }", /requires/],
    ["message A { required A a = 1; }", "message A {}", /required/],
    ["package a;", "package b;", /^package/],
  ]));

Deno.test("Deep, cyclic, explosive and foreign schemas are refused", async () => {
  const nested = {
    AVRO: (depth: number) => `${'{"type":"array","items":'.repeat(depth)}"int"${"}".repeat(depth)}`,
    JSON: (depth: number) => `${'{"items":'.repeat(depth)}true${"}".repeat(depth)}`,
    PROTOBUF: (depth: number) => "message A {".repeat(depth) + "}".repeat(depth),
  };
  for (const type of ["AVRO", "JSON", "PROTOBUF"] as const) {
    await parsed(type, nested[type](MAX_DEPTH));
    await assert.rejects(parsed(type, nested[type](MAX_DEPTH + 1)), /levels deep/);
  }
  const doubling = (length: number) => ({
    $ref: "#/list/0",
    list: [...Array.from({ length }, (_, at) => ({ anyOf: Array(2).fill({ $ref: `#/list/${at + 1}` }) })), {}],
  });
  await parsed("JSON", doubling(11));
  await assert.rejects(parsed("JSON", doubling(12)), /subschemas/);
  const aliased = (count: number) => ({ ...record(`${"a".repeat(998)}.A`), aliases: Array(count).fill("B") });
  await parsed("AVRO", aliased(8000));
  await assert.rejects(parsed("AVRO", aliased(9000)), /characters in full names/);
  await assert.rejects(parsed("AVRO", record("a".repeat(1001))), /1000 characters/);
  await assert.rejects(parsed("JSON", { allOf: [{ $ref: "#" }] }), /back to itself/);
  await assert.rejects(parsed("JSON", { $ref: "http://127.0.0.1:1/a" }), /among its references/);
  await assert.rejects(parsed("JSON", open({ a: { type: "text" } })), /#\/properties\/a\/type/);
  await assert.rejects(parsed("PROTOBUF", 'import "/etc/passwd";'), /among the references/);
  await assert.rejects(parsed("PROTOBUF", 'import "default";'), /imports itself/);
  const choices = await parsed("JSON", { allOf: Array(30).fill({ anyOf: [{}, {}] }) });
  const reader = await parsed("JSON", { minLength: 0 });
  assert.throws(() => reader.problemsReading(choices), /steps/);
});

Deno.test("Avro data keeps its digits, takes defaults, and is refused with the field", async () => {
  const price = { type: "bytes", logicalType: "decimal", scale: 2 };
  const schema = await parsed(
    "AVRO",
    record("A", { id: "long", price, note: ["null", "string"], either: ["null", "int", "long"] }),
  );
  const again = (json: string) => schema.decode(schema.encode(json));
  const exact = '{"id":-9223372036854775808,"price":"-1.28","note":"é","either":{"long":1}}';
  assert.equal(again(exact), exact);
  assert.equal(again('{"id":1,"price":1.3,"note":{"string":""}}'), '{"id":1,"price":"1.30","note":"","either":null}');
  assert.throws(() => again('{"id":9223372036854775808}'), /A\.id: expected long/);
  assert.throws(() => again('{"id":1}'), /A\.price: .*nothing/);
  assert.throws(() => again('{"id":1,"price":1,"nose":1}'), /A\.nose/);
});

Deno.test("Values inside a schema cannot multiply its size", async () => {
  const compare = async (reader: object, value: unknown) =>
    (await parsed("JSON", reader)).problemsReading(await parsed("JSON", { const: value }));
  const quoting = (count: number) => ({ a: { const: "x".repeat(1e6) }, anyOf: Array(count).fill({ $ref: "#/a" }) });
  await compare(quoting(16), 1);
  await assert.rejects(compare(quoting(17), 1), /const or enum/);
  await compare({ pattern: "a".repeat(500) }, "a");
  const pattern = "a".repeat(501);
  await assert.rejects(compare({ pattern }, "a"), /500 characters/);
  await assertVerdicts("JSON", [[{ pattern, minLength: 1 }, { pattern }]]);
  await assert.rejects(
    assertVerdicts("JSON", [[open({ a: {} }), { patternProperties: { [pattern]: {} } }]]),
    /500 char/,
  );
  const doubling = { type: "array", anyOf: Array(2).fill({ items: { $ref: "#" } }) };
  await assert.rejects(compare(doubling, JSON.parse(`${"[".repeat(30)}1${"]".repeat(30)}`)), /const or enum/);

  const fields = Array.from({ length: 1000 }, (_, at) => `repeated O f${at} = ${at + 2};`).join("");
  const withOption = (value: string) =>
    parsed(
      "PROTOBUF",
      `import "google/protobuf/descriptor.proto"; message O { repeated int32 n = 1; ${fields} }
      extend google.protobuf.FileOptions { optional O o = 5000; } option (o) = { ${value} };`,
    );
  for (const value of ["n: 0 ".repeat(16_000), "f0 {} ".repeat(1000)]) (await withOption(value)).print("plain");
  await assert.rejects(async () => (await withOption("n: 0 ".repeat(16_400))).print("plain"), /32768 bytes/);
  await assert.rejects(withOption("f0 {} ".repeat(1050)), /fields in an option/);
});
