/** What clients send for a schema, and what Confluent's registry has stored for it. */

import assert from "node:assert/strict";
import { MemoryPool } from "../../../lib/base/memory_budget.ts";
import { parseSchema } from "../../../lib/registry/formats/parse_schema.ts";
import { SchemaStore } from "../../../lib/registry/store.ts";
import { JAVA_ORDERS, javaMessageAt } from "../../support/schemas/java_rules.ts";
import { registryTest } from "../../support/schemas/machine.ts";
import { record, type Rest, submitted, uses } from "../../support/schemas/rest.ts";

const PROTOBUF = { schemaType: "PROTOBUF" };
const JSON_SCHEMA = { schemaType: "JSON" };
const proto3 = (text: string) => `syntax = "proto3"; package shop; ${text}`;
const protobuf = (text: string) => parseSchema({ type: "PROTOBUF", text, imports: [] });
const descriptorOf = async (text: string) => (await protobuf(text)).print("serialized");

async function importTo(rest: Rest, subject: string, schema: unknown, more: object): Promise<void> {
  await rest.ok(`PUT /mode/${subject}?force=true`, { mode: "IMPORT" });
  await rest.register(subject, schema, more);
  await rest.ok(`DELETE /mode/${subject}`);
}

/** Neither a lookup nor a registration may lead to another version. */
async function assertFinds(rest: Rest, version: number, subject: string, schema: unknown, more = {}): Promise<void> {
  for (const path of [subject, `${subject}/versions`]) {
    assert.equal((await rest.ok(`POST /subjects/${path}`, submitted(schema, more))).version, version, path);
  }
}

registryTest("A schema lookup matches despite inlined references, number notation and property order", async (rest) => {
  const money = record("Money", { cents: "long" });
  await rest.register("money", money);
  await rest.register("bill", record("Bill", { sum: "Money" }), uses("Money", "money"));
  await assertFinds(rest, 1, "bill", record("Bill", { sum: money }));
  await rest.refuses(40403, "POST /subjects/bill", submitted(record("Bill", { sum: record("Money") })));
  const rate = (value: string, properties: string) =>
    `{"type":"record","name":"A","fields":[{"name":"a","type":{"type":"double",${properties}},"default":${value}}]}`;
  await rest.register("s", rate("0.0001", '"step":0.50,"id":9007199254740993'));
  await assertFinds(rest, 1, "s", rate("1.0E-4", '"id":9007199254740993,"step":5.0E-1'));
  await rest.refuses(40403, "POST /subjects/s", submitted(rate("0.0001", '"step":0.50,"id":9007199254740992')));
  await rest.register("t", { type: "string", title: "A" });
  await rest.refuses(40403, "POST /subjects/t", submitted({ type: "string", title: "A" }, JSON_SCHEMA));
  await rest.register("j", '{"type":"number","minimum":1e-4}', JSON_SCHEMA);
  await assertFinds(rest, 1, "j", '{"minimum":0.0001,"type":"number"}', JSON_SCHEMA);
});

registryTest("A schema lookup prefers identical text to an equivalent schema, and matching metadata", async (rest) => {
  const spellings = [{ type: "long", a: 1, b: 2 }, { type: "long", b: 2, a: 1 }];
  for (const [at, schema] of spellings.entries()) await importTo(rest, "s", schema, { id: at + 1 });
  for (const [at, schema] of spellings.entries()) await assertFinds(rest, at + 1, "s", schema);
  const contract = { metadata: { properties: { owner: "me" } } };
  for (const more of [{}, contract]) await rest.register("t", spellings[0], more);
  for (const schema of spellings) {
    await assertFinds(rest, 1, "t", schema);
    await assertFinds(rest, 2, "t", schema, contract);
  }
});

registryTest("A Protobuf lookup ignores declaration order, unless message indexes change", async (rest) => {
  const event = "message Event { string note = 3; map<string, E> m = 4; oneof kind { string a = 1; int32 b = 2; } }";
  await importTo(rest, "s", proto3(`${event} message B {} enum E { X = 0; } enum F { Y = 0; }`), {
    ...PROTOBUF,
    id: 1,
  });
  const source = "enum F { Y = 0; } enum E { X = 0; } " +
    "message Event { oneof kind { string a = 1; int32 b = 2; } map<string, E> m = 4; string note = 3; } message B {}";
  await assertFinds(rest, 1, "s", await descriptorOf(proto3(source)), PROTOBUF);
  const changes = [
    `message B {} ${source.replace("message B {}", "")}`,
    source.replace("int32 b = 2; }", "} int32 b = 2;"),
    source.replace("int32", "int64"),
    source.replace("note = 3", "note = 3 [deprecated = true]"),
    source.replace("string note", "reserved 9; string note"),
    source.replace("Y = 0;", "Y = 0; Z = 1;"),
  ];
  for (const changed of changes) await rest.refuses(40403, "POST /subjects/s", submitted(proto3(changed), PROTOBUF));
});

registryTest("A Protobuf descriptor matches a version imported without its custom options", async (_, machine) => {
  const user = (options: string) =>
    proto3(`import "google/protobuf/descriptor.proto"; import "confluent/meta.proto";
      message User { string mail = 1 ${options}; } extend google.protobuf.FieldOptions { bool secret = 5000; }`);
  const secret = user("[(secret) = true]");
  const before = await machine.restart();
  await importTo(before, "imported", user(""), { ...PROTOBUF, id: 1 });
  await before.register("own", user(""), PROTOBUF);
  const rest = await machine.restart();
  await assertFinds(rest, 1, "imported", await descriptorOf(secret), PROTOBUF);
  const tagged = await descriptorOf(user('[(confluent.field_meta).tags = "PII"]'));
  for (const [subject, schema] of [["own", await descriptorOf(secret)], ["imported", secret], ["imported", tagged]]) {
    await rest.refuses(40403, `POST /subjects/${subject}`, submitted(schema, PROTOBUF));
  }
});

registryTest("A schema ID gives nested Protobuf messages the same indexes in Java and in kaas", async (rest) => {
  const { withMap, withEntry } = JAVA_ORDERS;
  const python = await descriptorOf(withEntry);
  // Each writer's schema, its query, and the position at which it writes Order.Cancelled.
  const writers = [
    [python, "", 2],
    [python, "?normalize=true", 2],
    [withEntry, "", 2],
    [withEntry, "?normalize=true", 1],
    [withMap, "", 1],
    [python, "?skipsMapEntries=true", 1],
  ] as const;
  for (const [text, query, position] of writers) {
    const { id, schema } = await rest.ok(`POST /subjects/s/versions${query}`, submitted(text, PROTOBUF));
    assert.equal(javaMessageAt(schema, [0, position]), "Cancelled");
    const data = Uint8Array.of(4, 0, 2 * position, 10, 1, 55);
    for (const served of [schema, (await rest.ok(`GET /schemas/ids/${id}?format=serialized`)).schema]) {
      assert.equal((await protobuf(served)).decode(data), '{"reason":"7"}');
      assert.deepEqual((await protobuf(served)).encode('{"reason":"7"}', { message: "Cancelled" }), data);
    }
  }
  await rest.is("GET /subjects/s/versions", [1, 2]);
  await rest.register("text", withMap, PROTOBUF);
  await rest.refuses(40403, "POST /subjects/text", submitted(python, PROTOBUF), /after a map/);
  await rest.ok("POST /subjects/text?normalize=true", submitted(python, PROTOBUF));
  await importTo(rest, "moved", withEntry, { ...PROTOBUF, id: 9 });
  const asNode = async (path: string) =>
    (await rest.ok(`POST /subjects/${path}?skipsMapEntries=true`, submitted(python, PROTOBUF))).version;
  assert.deepEqual([await asNode("moved"), await asNode("moved/versions")], [1, 2]);
  const mapLast = proto3("message A { message B {} map<string, B> m = 1; }");
  assert.equal(
    await rest.register("t", mapLast, PROTOBUF),
    await rest.register("u", await descriptorOf(mapLast), PROTOBUF),
  );
});

registryTest(
  "A Protobuf version stored by kaas 0.2.0 is still found by its text and by its descriptor",
  async (before, machine) => {
    await before.register("other", '"int"');
    const store = new SchemaStore(machine.broker.schemas["options"].shards.ofShard(0).journal, new MemoryPool(2 ** 30));
    const textHash = "uie0D0SqjkzCxxxCL4EdZ7Agrqjf0aArnal4CcQx7yY";
    const schema = {
      context: ".",
      id: 7,
      guid: crypto.randomUUID(),
      textHash,
      contractHash: "",
      uses: [],
      versions: [],
    };
    const content = { schemaType: "PROTOBUF", schema: JAVA_ORDERS.withMap } as const;
    await store.add({ subject: "s", version: 1, schema, createdMs: 0, isDeleted: false }, content, []);
    const rest = await machine.restart();
    await assertFinds(rest, 1, "s", JAVA_ORDERS.withMap, PROTOBUF);
    assert.equal(
      (await rest.ok("POST /subjects/s", submitted(await descriptorOf(JAVA_ORDERS.withEntry), PROTOBUF))).id,
      7,
    );
    await importTo(rest, "t", JAVA_ORDERS.withMap, { ...PROTOBUF, id: 7 });
  },
);

registryTest("validateNewSchemas=false allows invalid Avro names in that subject only", async (rest) => {
  await rest.ok("PUT /config/s", { validateNewSchemas: false });
  await rest.register("s", record("db-1.shop.A"));
  await rest.refuses(42201, "POST /subjects/t/versions", submitted(record("db-1.shop.A")));
});

registryTest("IMPORT mode stores an unparsable schema, and a lookup with the same text finds it", async (rest) => {
  const text = "edition = '2024'; export message A {}";
  await rest.refuses(42201, "POST /subjects/s/versions", submitted(text, PROTOBUF));
  await importTo(rest, "s", text, { ...PROTOBUF, id: 52 });
  assert.equal((await rest.ok("GET /schemas/ids/52")).schema, text);
  await assertFinds(rest, 1, "s", text, PROTOBUF);
  await rest.refuses(40901, "POST /subjects/s/versions", submitted("message A {}", PROTOBUF), /cannot parse version 1/);
  assert.equal(await rest.register("t", '"int"'), 53);
  await importTo(rest, "large", { type: "int", list: Array(100_000).fill(0) }, { id: 60 });
  await rest.refuses(42201, "GET /schemas/ids/60?format=resolved", undefined, /parts/);
});

registryTest("Importing a soft-deleted version restores it, unless the request has deleted=true", async (rest) => {
  await importTo(rest, "s", '"int"', { id: 1, version: 1 });
  await rest.ok("DELETE /subjects/s");
  await importTo(rest, "s", '"int"', { id: 1, version: 1, deleted: true });
  await rest.is("GET /subjects", []);
  await importTo(rest, "s", '"int"', { id: 1, version: 1 });
  await rest.is("GET /subjects/s/versions", [1]);
});

registryTest(
  "A subject lookup without a context falls back to imports in other contexts, also for references",
  async (rest) => {
    const money = record("Money");
    await importTo(rest, ":.old:money", money, { id: 1 });
    await importTo(rest, ":.old:bill", ["Money"], { id: 2, ...uses("Money", "money") });
    assert.equal((await rest.ok("GET /subjects/money/versions/1")).subject, ":.old:money");
    assert.equal((await rest.ok("POST /subjects/bill", submitted(["Money"], uses("Money", "money")))).id, 2);
    await rest.refuses(40401, "GET /subjects/:.:money/versions/1");
    await rest.register("money", '"int"');
    assert.deepEqual(
      (await rest.ok("GET /schemas/ids/2?subject=bill")).references,
      uses("Money", ":.old:money").references,
    );
    // Consumers would read ID 1 of this subject as an int.
    await rest.refuses(40403, "POST /subjects/money", submitted(money));
  },
);
