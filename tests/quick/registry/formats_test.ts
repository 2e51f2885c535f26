/** Cases by hand. `tests/clients/registry/judges_test.ts` compares generated cases with other implementations. */

import assert from "node:assert/strict";
import { parseSchema } from "../../../lib/registry/formats/parse_schema.ts";
import { MAX_DEPTH, type SchemaSource, type SchemaType } from "../../../lib/registry/formats/parsed_schema.ts";
import { record, submitted } from "../../support/schemas/rest.ts";

async function parsed(type: SchemaType, given: unknown, imports: SchemaSource["imports"] = []) {
  const schema = await parseSchema({ type, text: submitted(given).schema, imports });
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
  const conditional = (then: object, otherwise = {}) => ({
    type: "object",
    if: { maxProperties: 1 },
    then,
    else: otherwise,
  });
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
    [
      { pattern: "(?i)a", "connect.index": 0, maxLength: 1 },
      { pattern: "(?i)a", $schema: "https://json-schema.org/draft-07/schema" },
    ],
    [
      { $schema: "http://json-schema.org/draft-04/schema#", minimum: 1, exclusiveMinimum: true },
      { exclusiveMinimum: 1 },
    ],
    [{ pattern: "^[A-Z]{2}\\-\\d$", enum: ["AB-1"] }, { pattern: "^[A-Z]{2}\\-\\d$", enum: ["AB-1", "AB-2"] }],
    [open({ "a:b": STRING }), open({}, { patternProperties: { "^a\\:": STRING } }), /^#\/\^a:/],
    [conditional(closed({})), conditional(closed({ a: STRING }))],
    [conditional(closed({ a: STRING })), conditional(closed({})), /^#\/a/],
    [conditional({}, closed({})), conditional({}, closed({ a: STRING }))],
    [conditional({}, open({})), conditional({}, closed({})), /^#\/\*/],
    [conditional(closed({})), { ...conditional(closed({})), if: { maxProperties: 2 } }, /^#\/\*/],
    [{ not: { type: ["string", "array"] } }, { not: STRING }],
    [{ not: STRING }, { not: { type: ["string", "array"] } }, /not/],
    [{ multipleOf: 0.3 }, { multipleOf: 0.1 }],
    [{ multipleOf: 0.1 }, { multipleOf: 0.3 }, /multipleOf/],
    ['{"enum":[9007199254740993]}', '{"enum":[9007199254740992]}', /refuses/],
    ['{"enum":[9007199254740993]}', '{"enum":[9007199254740992,9007199254740993]}'],
    ['{"minimum":-9223372036854775808}', '{"minimum":-9223372036854775807}', /minimum/],
    ['{"minimum":-9223372036854775807}', '{"minimum":-9223372036854775808}'],
    [
      { items: [STRING] },
      {
        $schema: "https://json-schema.org/draft/2020-12/schema",
        prefixItems: [{ $ref: "#s" }],
        $defs: { s: { $anchor: "s", ...STRING } },
      },
    ],
  ]);
});

Deno.test("Protobuf compatibility checks follow the rules of Confluent Schema Registry", () =>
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
    [proto3("oneof o { A a = 1; A b = 2; } A c = 3;"), proto3("A c = 3;")],
    ["message A {}", "message A { required A a = 1; }", /requires/],
    ["message A { required A a = 1; }", "message A {}", /required/],
    ["package a;", "package b;", /^package/],
  ]));

Deno.test("Protobuf compatibility compares an imported message by its fields, whatever its package", async () => {
  const imports = Object.entries({ geo: "int32", maps: "int32", art: "string" })
    .map(([name, type]) => ({ name, text: `syntax = "proto3"; package ${name}; message Point { ${type} x = 1; }` }));
  const using = (first: string, second: string) =>
    parsed(
      "PROTOBUF",
      `${proto3(`${first}.Point a = 1; ${second}.Point b = 2;`)} import "geo"; import "maps"; import "art";`,
      imports,
    );
  const writer = await using("geo", "geo");
  assert.deepEqual((await using("maps", "geo")).problemsReading(writer), []);
  assert.match((await using("art", "geo")).problemsReading(writer).join(), /^art\.Point\.x/);
});

Deno.test("A Protobuf schema parses with unresolved imports and options if no field type needs them", async () => {
  const text = `syntax = "proto3"; import "validate/validate.proto"; import public "google/protobuf/any.proto";
    option php_generic_services = true; message A { string a = 1 [(validate.rules).string.min_len = 1]; }
    enum E { UNKNOWN = 0; } enum F { UNKNOWN = 0; }`;
  const schema = await parsed("PROTOBUF", text);
  assert.match(
    schema.print("plain"),
    /public "google[^]*validate\.proto[^]*php_generic_services = true[^]*min_len = 1/,
  );
  assert.doesNotMatch(atob(schema.print("serialized")), /validate/);
  assert.equal((await parsed("PROTOBUF", schema.print("plain"))).meaning(), schema.meaning());
});

Deno.test("A JSON Schema with meta-schema references or harmless mistakes parses; an ambiguous one fails", async () => {
  const drafts = [
    "draft-04/schema#",
    "draft-06/schema#",
    "draft-07/schema#",
    "draft/2019-09/schema",
    "draft/2020-12/schema",
  ];
  for (const draft of drafts) {
    const schema = await parsed("JSON", { $ref: `http://json-schema.org/${draft}` });
    schema.encode('{"type":"string"}');
    assert.throws(() => schema.encode('{"type":7}'), /type/);
  }
  const moved = await parsed("JSON", { $ref: "#/$defs/a", definitions: { a: STRING } });
  assert.throws(() => moved.encode("1"), /string/);
  const $schema = "https://json-schema.org/draft/2020-12/schema";
  await parsed("JSON", { enum: ["a", "b", "a"], examples: "x", required: ["a", "a"], description: null });
  await parsed("JSON", open({ a: { $id: "#/properties/a" } }, { $schema }));
  for (const unclear of [{ required: true }, { minimum: "1" }, { multipleOf: 0 }, { enum: "a" }, { anyOf: {} }]) {
    await assert.rejects(parsed("JSON", { items: unclear }), /#\/items\/\w+: .* no meaning/);
  }
});

Deno.test("JSON Schema patterns accept the regular expression syntax of Java and Python", async () => {
  const cases = [
    [String.raw`^a\-b\_\ \@$`, "a-b_ @", "ab"],
    [String.raw`^[\w-.\:]+$`, "a-.:", ","],
    [String.raw`^[a\-z]$`, "-", "b"],
    [String.raw`^{\d{2}}]$`, "{12}]", "{1}]"],
    [String.raw`(?i)\Aab\Z`, "AB", "abc"],
    [String.raw`^\p{Lu}[\p{Ll}-]$`, "É-", "é-"],
  ];
  for (const [pattern, good, bad] of cases) {
    const schema = await parsed("JSON", { pattern });
    schema.encode(JSON.stringify(good));
    assert.throws(() => schema.encode(JSON.stringify(bad)), /does not match/, pattern);
  }
});

Deno.test("Avro, JSON and Protobuf encoders reject values that they cannot represent exactly", async () => {
  const logical = (type: string, logicalType: string, more = {}) => ({ type, logicalType, ...more });
  const message = `${
    proto3(`int64 i = 1; repeated uint64 list = 2; map<string, sint64> map = 3; float f = 4; string s = 5; int32 n = 6;
    google.protobuf.Int64Value w = 7; google.protobuf.Value v = 8; google.protobuf.Timestamp t = 9; google.protobuf.Any any = 10;
    bytes b = 11; google.protobuf.Duration d = 12;`)
  }
    ${
      ["wrappers", "struct", "timestamp", "any", "duration"].map((name) => `import "google/protobuf/${name}.proto";`)
        .join("")
    }`;
  const ODD = "9007199254740993";
  // Each case has a schema, the values that it keeps, and those that it refuses.
  const cases: [SchemaType, unknown, string[], string[]][] = [
    [
      "AVRO",
      logical("bytes", "decimal", { precision: 4, scale: 2 }),
      ['"-99.99"', '"0.01"'],
      ['"100.00"', "123456789.12"],
    ],
    ["AVRO", logical("string", "uuid"), ['"123e4567-e89b-12d3-a456-426614174000"'], ['"nope"']],
    ["AVRO", logical("int", "time-millis"), ["86399999"], ["86400000", "-1"]],
    ["AVRO", '"float"', ["0.1", "16777216", '"NaN"'], ["1e300", "1e-300", "16777217", '"0x10"']],
    ["AVRO", '"double"', ["0.1", "1e+300", "5e-324"], ["1e999", ODD]],
    ["AVRO", { type: "map", values: "string" }, ['{"a":"😀"}'], ['{"a":"\\ud800"}', '{"a":"","a":"b"}']],
    ["JSON", `{"const":${ODD}}`, [ODD], ["9007199254740992"]],
    [
      "PROTOBUF",
      message,
      [
        `{"i":${ODD}}`,
        '{"list":[18446744073709551615]}',
        `{"map":{"a":-${ODD}}}`,
        `{"w":${ODD}}`,
        '{"f":0.1}',
        '{"b":"a+/kYQ=="}',
        '{"d":"-1.500s"}',
        `{"any":{"@type":"a/A","i":${ODD}}}`,
      ],
      [
        `{"v":[${ODD}]}`,
        '{"f":16777217}',
        '{"i":""}',
        '{"n":1.00000000000000000001}',
        `{"s":${ODD}}`,
        '{"map":1.0}',
        '{"b":"hello world"}',
        '{"d":"1s500ms"}',
        '{"t":"2026-02-30T00:00:00Z"}',
      ],
    ],
  ];
  for (const [type, text, kept, refused] of cases) {
    const schema = await parsed(type, text);
    for (const json of kept) {
      const value = /[^"{}[\]:]+(?=["}\]]*$)/.exec(json)![0];
      assert.ok(schema.decode(schema.encode(json)).includes(value), json);
    }
    for (const json of refused) assert.throws(() => schema.encode(json), Error, json);
  }
});

Deno.test("Schemas that are too deep, cyclic, expand too far or refer to external files are rejected", async () => {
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
  await assert.rejects(
    parsed("PROTOBUF", 'import "/etc/passwd"; message A { optional B b = 1; }'),
    /among the references/,
  );
  await assert.rejects(parsed("PROTOBUF", 'import "default";'), /imports itself/);
  const choices = await parsed("JSON", { allOf: Array(30).fill({ anyOf: [{}, {}] }) });
  const reader = await parsed("JSON", { minLength: 0 });
  assert.throws(() => reader.problemsReading(choices), /steps/);
});

Deno.test("Avro encoding keeps longs and decimals exact, applies defaults, and names an invalid field", async () => {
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

Deno.test("Schemas whose constants, patterns or Protobuf options exceed the size limits are rejected", async () => {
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

Deno.test("Avro takes dates and timestamps as ISO text, unless it would have to round or to guess a zone", async () => {
  const cases: [string, string, string | null][] = [
    ["date", "1970-01-03", "2"],
    ["date", "1969-12-31", "-1"],
    ["date", "2026-02-30", null],
    ["date", "2026-01-31T00:00Z", null],
    ["timestamp-millis", "2026-01-31T13:00:00.250000+01:00", "1769860800250"],
    ["timestamp-millis", "1969-12-31 23:59:59.5Z", "-500"],
    ["timestamp-millis", "2026-01-31T12:00:00.0001Z", null],
    ["timestamp-millis", "2026-01-31T12:00:00", null],
    ["timestamp-micros", "2026-01-31 12:00:00.000001+00", "1769860800000001"],
    ["timestamp-nanos", "2026-01-31T12:00:00.000000001Z", "1769860800000000001"],
    ["timestamp-nanos", "2300-01-01T00:00Z", null],
    ["local-timestamp-millis", "2026-01-31T12:00", "1769860800000"],
    ["local-timestamp-millis", "2026-01-31T12:00Z", null],
  ];
  for (const [logicalType, text, units] of cases) {
    const schema = await parsed("AVRO", ["null", { type: logicalType === "date" ? "int" : "long", logicalType }]);
    const stored = () => schema.decode(schema.encode(`"${text}"`));
    if (units === null) assert.throws(stored, /expected (int|long) or a (date|time) .*such as/, text);
    else assert.equal(stored(), units, text);
  }
  const date = { type: "int", logicalType: "date" };
  const either = await parsed("AVRO", [date, "string"]);
  assert.equal(either.decode(either.encode('"2026-01-31"')), '"2026-01-31"');
  const withDefault = { type: "record", name: "R", fields: [{ name: "day", type: date, default: "2026-01-31" }] };
  await assert.rejects(parsed("AVRO", withDefault), /expected int, found/);
});
