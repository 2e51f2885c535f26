/** The formats against other implementations: Java Avro, fastavro, protoc, and Python's protobuf and jsonschema. */

import assert from "node:assert/strict";
import { fromBinary, toBinary, toJson } from "@bufbuild/protobuf";
import { FileDescriptorProtoSchema, FileDescriptorSetSchema } from "@bufbuild/protobuf/wkt";
import { AvroSchema } from "../../../lib/registry/formats/avro/avro_schema.ts";
import { JsonSchema } from "../../../lib/registry/formats/json/json_schema.ts";
import { SchemaError } from "../../../lib/registry/formats/parsed_schema.ts";
import { ProtobufSchema } from "../../../lib/registry/formats/protobuf/protobuf_schema.ts";
import { standardImport } from "../../../lib/registry/formats/protobuf/standard_imports.ts";
import { needs, resultsOf } from "../../support/schemas/programs.ts";
import { record } from "../../support/schemas/rest.ts";
import { seeds } from "../../support/seeds.ts";
import { avroSchema, jsonSchema, jsonValues, pairOf, protobufSchema } from "./generated.ts";

const PYTHON = "schemas-python";
const json = (schema: object) => new JsonSchema({ type: "JSON", text: JSON.stringify(schema), imports: [] });
const protobuf = (text: string) => new ProtobufSchema({ type: "PROTOBUF", text, imports: [] });

function avro(text: string): AvroSchema | undefined {
  try {
    const schema = new AvroSchema({ type: "AVRO", text, imports: [] });
    schema.checkAsNew();
    return schema;
  } catch (error) {
    if (!(error instanceof SchemaError)) throw error;
  }
}

/** A checker that refuses everything, or nothing, must not pass. */
function assertMixed(compatible: readonly unknown[], all: readonly unknown[]): void {
  assert.ok(
    compatible.length > 0.15 * all.length && compatible.length < 0.85 * all.length,
    `${compatible.length} of ${all.length}`,
  );
}

Deno.test(
  "kaas agrees with Java Avro on the validity, printed form and compatibility of schemas",
  needs("avro"),
  async () => {
    const color = { type: "enum", name: "E", symbols: ["A"] };
    const withDefault = (type: unknown, value: string) =>
      `{"type":"record","name":"A","fields":[{"name":"a","type":${JSON.stringify(type)},"default":${value}}]}`;
    const decimal = (precision: number, scale: number) => ({ type: "bytes", logicalType: "decimal", precision, scale });
    const edges = [
      '/* a comment */ {"type":"string"}',
      ...["9223372036854775807", "9223372036854775808", "1.0", '"1"'].map((value) => withDefault("long", value)),
      ...['"NaN"', "1.0", "1", '"x"', "null"].map((value) => withDefault("double", value)),
      withDefault(["null", "int"], "1"),
      withDefault(color, '"B"'),
      withDefault(record("B", { b: "int" }), "{}"),
      ...[
        [],
        { type: "record", fields: [] },
        record("a-b"),
        record("a-b.C"),
        record("é"),
        record("A", { a: "E", b: color }),
        record("A", { a: color, b: color }),
        record("A", { a: color, b: { ...color, symbols: [] } }),
        record("x.A", {
          a: { ...color, namespace: "", doc: "d", own: [1] },
          b: { type: "long", logicalType: "timestamp-millis" },
        }),
        decimal(4, 2),
        decimal(5, 2),
        decimal(4, 1),
      ].map((schema) => JSON.stringify(schema)),
    ];
    const generated = seeds(4000).map((seed) => pairOf(seed, (pick) => JSON.stringify(avroSchema(pick))));
    const pairs = [...edges.flatMap((reader) => edges.map((writer) => [reader, writer])), ...generated];
    const verdicts = await resultsOf<[string | null, boolean | null]>("avro", "", pairs);
    const differences = pairs.flatMap((pair, at) => {
      const [reader, writer] = pair.map(avro);
      const own = [
        reader?.print("plain") ?? null,
        writer !== undefined && reader?.problemsReading(writer).length === 0,
      ];
      const [text, reads] = verdicts[at];
      return own[0] === text && (reads === null || own[1] === reads) ? [] : { pair, own, java: verdicts[at] };
    });
    assert.deepEqual(differences.slice(0, 3), []);
    assertMixed(verdicts.filter(([, reads]) => reads), generated);
  },
);

Deno.test(
  "An ambiguous Avro alias, on which Java gives no verdict, matters only where it is read",
  needs("avro"),
  async () => {
    const writer = record("A", { a: "int", b: "int" });
    const ambiguous = (name: string) => ({ ...record(name), fields: [{ name: "a", aliases: ["b"], type: "int" }] });
    const readers = [ambiguous("A"), [ambiguous("Other"), writer]];
    const pairs = readers.map((reader) => [JSON.stringify(reader), JSON.stringify(writer)]);
    const verdicts = await resultsOf<[string, boolean | null]>("avro", "", pairs);
    assert.deepEqual(verdicts.map(([, reads]) => reads), [null, null]);
    assert.deepEqual(pairs.map(([reader, writer]) => avro(reader)!.problemsReading(avro(writer)!).length), [1, 0]);
  },
);

Deno.test("What fastavro writes is the same after decoding and encoding", needs(PYTHON), async () => {
  const texts = seeds(400).map((seed) => pairOf(seed, (pick) => JSON.stringify(avroSchema(pick, false)))[0]).filter(
    avro,
  );
  const written = await resultsOf<string>(PYTHON, "avro_data", texts.map((text) => ({ schema: JSON.parse(text) })));
  for (const [at, text] of texts.entries()) {
    const schema = avro(text)!;
    assert.equal(schema.encode(schema.decode(Uint8Array.fromBase64(written[at]))).toBase64(), written[at], text);
  }
});

Deno.test("A compatible JSON Schema accepts the writer's values", needs(PYTHON), async () => {
  const all = seeds(3000).map((seed) => pairOf(seed, jsonSchema));
  const pairs = all.filter(([reader, writer]) => json(reader).problemsReading(json(writer)).length === 0);
  const [refused] = await resultsOf<unknown[][]>(PYTHON, "json_counterexamples", [{ pairs, values: jsonValues(150) }]);
  for (const [at, values] of refused.entries()) assert.deepEqual(values, [], JSON.stringify([pairs[at], values[0]]));
  assertMixed(pairs, all);
});

Deno.test("A compatible Protobuf schema reads the writer's values", needs(PYTHON), async () => {
  const all = seeds(1000).map((seed) => pairOf(seed, protobufSchema)).map(([reader, { text, values }]) => ({
    reader: reader.text,
    writer: text,
    values,
  }));
  const pairs = all.filter(({ reader, writer }) => protobuf(reader).problemsReading(protobuf(writer)).length === 0);
  const verdicts = await resultsOf<boolean>(PYTHON, "protobuf_reads", pairs);
  assert.deepEqual(pairs.filter((_, at) => !verdicts[at]), []);
  assertMixed(pairs, all);
});

const VALID = [
  String
    .raw`package a.b; import public "google/protobuf/descriptor.proto"; option java_package = "x" 'y'; option optimize_for = SPEED;
    message Note { optional string text = 1; repeated Note more = 2; optional sint64 n = 3; }
    extend google.protobuf.FieldOptions { optional Note note = 50000; repeated int32 marks = 50001; }
    message A {
      message Before {} map<int32, A> by_id = 0x10; message After {} /* a comment */
      required int64 big = 010 [default = -9223372036854775808, json_name = "BIG"];
      optional string s = 2 [default = "é\n\"\x41", (note) = { text: "a: {\n" more { n: -1 } more: [{}, {}] }];
      optional bytes b = 3 [default = "\377a", (marks) = 1, (marks) = 2]; optional double d = 4 [default = -inf, (note).n = 1];
      optional E e = 5 [default = TWO]; repeated group Part = 6 { optional .a.b.A a = 1; } optional string none = 11 [default = ""];
      oneof kind { b.Note message = 7; group Inner = 9 {} }
      enum E { option allow_alias = true; ONE = 1; TWO = -2 [deprecated = true]; UNO = 1; reserved 5 to max; }
      reserved 20, 30 to 40; reserved "old"; extensions 100 to max; extend A { optional int32 more = 100; }
    }
    service S { rpc Get (stream A) returns (A); rpc Put (A) returns (stream A) { option deprecated = true; } }`,
  'syntax = "proto3"; message A { optional int32 a_b = 1; oneof o { A A = 2; } repeated int32 c = 536870911 [packed = false]; }',
  'edition = "2023"; option features.field_presence = IMPLICIT; message A { A a = 1 [features.message_encoding = DELIMITED]; reserved b; }',
];
const INVALID = [
  ...["A a = 0;", "A a = 19000;", "A a = 536870912;", "A a = 1; A b = 1;", "A a = 1; A a = 2;", "A a = 1; reserved 1;"],
  ...[
    "int32 a = 1 [default = 1];",
    "enum E { B = 1; }",
    "enum E { B = 0; C = 0; }",
    "enum E { B = 0; B = 1; }",
  ],
  ...[
    "required A a = 1;",
    "B b = 1;",
    "map<float, A> m = 1;",
    "oneof o {}",
    "oneof o { repeated A a = 1; }",
    "A a = 1",
  ],
  ...["A a_b = 1; A aB = 2;", "google.protobuf.Any a = 1;", "extensions 5;", 'reserved "a;'],
].map((body) => `syntax = "proto3"; message A { ${body} }`);

async function compiled(texts: readonly string[]) {
  const sets = await resultsOf<string | null>(PYTHON, "descriptors", texts.map((schema) => ({ schema })));
  return sets.map((set) => set ? fromBinary(FileDescriptorSetSchema, Uint8Array.fromBase64(set)).file : []);
}

function descriptorOf(text: string) {
  return fromBinary(FileDescriptorProtoSchema, Uint8Array.fromBase64(protobuf(text).print("serialized")));
}

Deno.test(
  "protoc refuses the same files, and makes the same descriptors, also of reprinted files",
  needs(PYTHON),
  async () => {
    assert.deepEqual((await compiled(INVALID)).flat(), []);
    for (const text of INVALID) assert.throws(() => protobuf(text), Error, text);
    const texts = [...VALID, ...seeds(50).map((seed) => pairOf(seed, protobufSchema)[0].text)];
    const reprinted = await compiled(texts.map((text) => protobuf(text).print("plain")));
    for (const [at, files] of (await compiled(texts)).entries()) {
      const expected = files.at(-1)!;
      const serialized = toBinary(FileDescriptorProtoSchema, expected).toBase64();
      assert.deepEqual(reprinted[at].at(-1), expected);
      assert.deepEqual(descriptorOf(serialized), expected);
      // The entries that a text only implies come last.
      for (const { nestedType } of expected.messageType) {
        nestedType.sort((a, b) => Number(!!a.options?.mapEntry) - Number(!!b.options?.mapEntry));
      }
      assert.deepEqual(descriptorOf(texts[at]), expected);
      const normalized = protobuf(texts[at]).print("normalized");
      assert.equal(protobuf(normalized).print("normalized"), normalized);
    }
  },
);

Deno.test("The built-in google/type files declare what Google's do", needs(PYTHON), async () => {
  const names =
    "calendar_period color date datetime dayofweek decimal expr fraction interval latlng localized_text money " +
    "month phone_number postal_address quaternion timeofday";
  for (const files of await compiled(names.split(" ").map((name) => `import "google/type/${name}.proto";`))) {
    const expected = files.at(-2)!;
    const own = Object.assign(descriptorOf(String(standardImport(expected.name))), {
      name: expected.name,
      options: expected.options,
    });
    assert.deepEqual(toJson(FileDescriptorProtoSchema, own), toJson(FileDescriptorProtoSchema, expected));
  }
});
