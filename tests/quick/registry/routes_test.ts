/** The REST API, on a simulated broker. */

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { findDamage } from "../../../lib/admin/repair.ts";
import { yieldToEventLoop } from "../../../lib/base/clock.ts";
import type { Topic } from "../../../lib/cluster/topics/topic_registry.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { MAX_IMPORTS } from "../../../lib/registry/api.ts";
import { AvroSchema } from "../../../lib/registry/formats/avro/avro_schema.ts";
import { schemaIdBytes } from "../../../lib/registry/schema_ids.ts";
import { Machine, registryTest } from "../../support/schemas/machine.ts";
import { record, Rest, submitted, uses } from "../../support/schemas/rest.ts";
import { SeededRandom } from "../../support/simulation/seeded_random.ts";

const PROTOBUF = { schemaType: "PROTOBUF" };
const FIRST = record("A", { a: "int" });
const SECOND = record("A", { a: "int", b: ["null", "int"] });

registryTest("Identical schemas share one ID, and can be looked up by ID, GUID, subject and version", async (rest) => {
  await rest.is("GET /subjects", []);
  assert.equal(await rest.register("a/b.proto", { type: "string" }, { metadata: null, ruleSet: null }), 1);
  assert.equal(await rest.register("a", ' "string"'), 1);
  for (const [schema, id] of [[FIRST, 2], [SECOND, 3], [FIRST, 2]]) assert.equal(await rest.register("s", schema), id);
  const found = await rest.ok("GET /subjects/a%2Fb.proto/versions/-1");
  assert.equal(found.schema, '"string"');
  assert.equal(found.guid.replaceAll("-", ""), createHash("md5").update('"string"').digest("hex"));
  await rest.is(`GET /schemas/guids/${found.guid}`, found);
  await rest.is(`GET /schemas/guids/${found.guid}/ids`, [{ context: ".", id: 1 }]);
  await rest.is("GET /schemas/ids/1/subjects", ["a/b.proto", "a"]);
  await rest.is("GET /schemas/ids/3/versions", [{ subject: "s", version: 2 }]);
  await rest.is("GET /subjects/s/versions", [1, 2]);
  await rest.is("GET /subjects/s/versions/latest/schema", SECOND);
  await rest.is("GET /subjects?offset=1&limit=1", ["a/b.proto"]);
  await rest.is("GET /subjects?subjectPrefix=s", ["s"]);
  await rest.is("GET /schemas/types", ["AVRO", "JSON", "PROTOBUF"]);
  assert.equal((await rest.ok("POST /subjects/s", submitted(FIRST))).version, 1);
});

registryTest("Invalid registry requests return Confluent's error codes", async (rest) => {
  await rest.register("s", FIRST);
  await rest.register("x".repeat(1000), FIRST);
  const cases: Parameters<Rest["refuses"]>[] = [
    [404, "GET /associations/resources/-/orders"],
    [405, "PUT /subjects"],
    [400, "GET /subjects/%ff/versions"],
    [400, "POST /subjects/s"],
    [40401, "GET /subjects/t/versions/1"],
    [40401, "POST /subjects/t", submitted(FIRST)],
    [40402, "GET /subjects/s/versions/2"],
    [40403, "GET /schemas/ids/2"],
    [40403, "POST /subjects/s", submitted(SECOND)],
    [40408, "GET /config/s"],
    [40409, "GET /mode/s"],
    [
      40901,
      "POST /subjects/s/versions",
      submitted({ ...FIRST, fields: [{ name: "b", type: ["null", "int"] }] }),
      /A\.b: .* no default/,
    ],
    [40901, "POST /subjects/s/versions", submitted({}, { schemaType: "JSON" }), /schemaType/],
    [42201, "POST /subjects/s/versions", submitted(record("A", { b: "integer" })), /A\.b: the type integer/],
    [42201, "POST /subjects/s/versions", submitted(record("A", { b: ["int"] })), /default of A\.b/],
    [42201, "POST /subjects/s/versions", {}],
    [42201, "POST /subjects/s/versions", submitted(FIRST, { schemaType: "XML" }), /schemaType/],
    [42202, "GET /subjects/s/versions/0"],
    [42203, "PUT /config", { compatibility: "SOME" }],
    [42204, "PUT /mode", { mode: "SOME" }],
    ...["a%00", "x".repeat(1001), ":.a:", ":*:a", ":.::.:a"].map((
      name,
    ): [number, string] => [42208, `GET /subjects/${name}/versions`]),
  ];
  for (const one of cases) await rest.refuses(...one);
});

registryTest("Each compatibility level checks its directions, against all versions if transitive", async (rest) => {
  // Version 1 has an optional long a, and version 2 an optional long b. A double reads a long, which reads an int.
  const schemaOf = (field: string, type: string) => record("A", { [field]: ["null", type] });
  const candidates = [schemaOf("a", "int"), schemaOf("a", "double"), schemaOf("b", "int"), schemaOf("b", "double")];
  for (const field of ["a", "b"]) await rest.register("s", schemaOf(field, "long"));
  await rest.is("GET /config/s?defaultToGlobal=true", { compatibilityLevel: "BACKWARD" });
  const verdicts = {
    NONE: "1111",
    BACKWARD: "1101",
    BACKWARD_TRANSITIVE: "0101",
    FORWARD: "1110",
    FORWARD_TRANSITIVE: "1010",
    FULL: "1100",
    FULL_TRANSITIVE: "0000",
  };
  for (const [compatibility, expected] of Object.entries(verdicts)) {
    assert.deepEqual(await rest.ok("PUT /config", { compatibility }), { compatibility });
    const answers = await Promise.all(
      candidates.map((one) => rest.ok("POST /compatibility/subjects/s/versions", submitted(one))),
    );
    assert.equal(answers.map((one) => Number(one.is_compatible)).join(""), expected, compatibility);
  }
  assert.ok((await rest.ok("POST /compatibility/subjects/s/versions/latest", submitted(candidates[0]))).is_compatible);
  await rest.ok("PUT /config/s", { compatibility: "none" });
  await rest.register("s", '"int"');
  await rest.is("DELETE /config/s", { compatibilityLevel: "NONE" });
  await rest.refuses(40901, "POST /subjects/s/versions", submitted('"long"'));
});

registryTest("Deleting a schema is soft before permanent, fails if it is referenced, and frees no ID", async (rest) => {
  for (const schema of [FIRST, SECOND]) await rest.register("s", schema);
  const user = record("B", { a: "A" });
  await rest.refuses(42201, "POST /subjects/u/versions", submitted(user, uses("A", "s", 3)), /s\/3/);
  assert.equal(await rest.register("u", user, uses("A", "s")), 3);
  assert.equal(await rest.register("u", user, uses("A", "s", -1)), 4);
  await rest.is("GET /schemas/ids/4/schema?format=resolved", record("B", { a: SECOND }));
  await rest.is("GET /subjects/s/versions/2/referencedby", [4]);
  await rest.refuses(42206, "DELETE /subjects/s");
  await rest.refuses(40405, "DELETE /subjects/u?permanent=true");
  await rest.refuses(40407, "DELETE /subjects/u/versions/2?permanent=true");
  await rest.is("DELETE /subjects/u/versions/latest", 2);
  await rest.refuses(40406, "DELETE /subjects/u/versions/2");
  await rest.is("GET /subjects/u/versions?deleted=true", [1, 2]);
  await rest.is("DELETE /subjects/u", [1]);
  await rest.refuses(40404, "DELETE /subjects/u");
  await rest.is("GET /subjects", ["s"]);
  await rest.is("GET /subjects?deletedOnly=true", ["u"]);
  await rest.is("GET /schemas/ids/4/schema", user);
  await rest.is("DELETE /subjects/s", [1, 2]);
  await rest.refuses(42206, "DELETE /subjects/s?permanent=true");
  await rest.is("DELETE /subjects/u?permanent=true", [1, 2]);
  await rest.refuses(40403, "GET /schemas/ids/4");
  assert.equal(await rest.register("s", FIRST), 1);
  await rest.is("GET /subjects/s/versions", [3]);
  assert.equal(await rest.register("u", '"int"'), 5);
  await rest.ok("PUT /mode/v", { mode: "IMPORT" });
  await rest.refuses(42205, "POST /subjects/v/versions", submitted('"long"', { id: 4 }), /another schema/);
  await rest.register("v", user, { id: 4, ...uses("A", "s", 2) });
  await rest.is("GET /schemas/ids/4/schema", user);
  await rest.is("GET /subjects/s/versions/2/referencedby", [4]);
});

registryTest("Only IMPORT mode accepts explicit IDs and keeps the text; READONLY rejects changes", async (rest) => {
  await rest.register("s", FIRST);
  await rest.refuses(42205, "POST /subjects/s/versions", submitted(SECOND, { id: 7 }));
  await rest.refuses(42205, "PUT /mode", { mode: "IMPORT" });
  await rest.ok("PUT /mode?force=true", { mode: "IMPORT" });
  await rest.refuses(42205, "POST /subjects/s/versions", submitted(SECOND));
  await rest.register("s", '{ "type": "int" }', { id: 70, version: 9 });
  await rest.register("s", SECOND, { id: 7, version: 5 });
  await rest.refuses(42205, "POST /subjects/s/versions", submitted('"long"', { id: 8, version: 5 }));
  assert.equal((await rest.ok("POST /subjects/s", submitted('"int"'))).schema, '{ "type": "int" }');
  await rest.is("DELETE /mode", { mode: "IMPORT" });
  assert.equal(await rest.register("s", '"long"'), 71);
  await rest.is("GET /subjects/s/versions", [1, 5, 9, 10]);
  await rest.ok("PUT /mode", { mode: "READONLY" });
  assert.equal(await rest.register("s", '"long"'), 71);
  await rest.refuses(42205, "POST /subjects/s/versions", submitted('"double"'));
  for (const line of ["DELETE /subjects/s", "PUT /config"]) await rest.refuses(42205, line, {});
});

registryTest("IMPORT mode accepts invalid Avro names, and a repeated ID after normalize is enabled", async (rest) => {
  const legacy = { ...record("my-server.Value", { "a b": "int" }), z: 1, a: 2 };
  await rest.refuses(42201, "POST /subjects/s/versions", submitted(legacy), /"my-server" is not a valid name/);
  await rest.ok("PUT /mode", { mode: "IMPORT" });
  await rest.register("s", legacy, { id: 7 });
  await rest.ok("PUT /config", { normalize: true });
  await rest.register("t", legacy, { id: 7 });
  await rest.ok("DELETE /mode");
  assert.equal(await rest.register("s", legacy), 7);
});

registryTest("A schema context has its own IDs, references and config", async (rest) => {
  await rest.register("s", '"int"');
  await rest.ok("PUT /config/:.c:", { compatibility: "NONE" });
  assert.equal(await rest.register(":.c:s", FIRST), 1);
  await rest.ok("POST /contexts/.c/subjects/u/versions", submitted(["A"], uses("A", "s")));
  await rest.is("GET /schemas/ids/1/schema?subject=s", "int");
  await rest.is("GET /schemas/ids/1/schema?subject=:.c:", FIRST);
  await rest.is("GET /schemas/ids/2/schema?subject=:.c:u", ["A"]);
  for (const query of ["", "?subject=u"]) await rest.refuses(40403, `GET /schemas/ids/2${query}`);
  await rest.is("GET /contexts", [".", ".c"]);
  await rest.is("GET /subjects", [":.c:s", ":.c:u", "s"]);
  await rest.is("GET /contexts/.c/subjects", [":.c:s", ":.c:u"]);
  await rest.is("GET /contexts/.c/config", { compatibilityLevel: "NONE" });
  await rest.is("GET /config", { compatibilityLevel: "BACKWARD" });
  await rest.ok("PUT /config/short", { alias: ":.c:u" });
  await rest.is("GET /subjects/short/versions/1/schema", ["A"]);
});

registryTest("Metadata and rules are inherited, merged with the config's, and affect the schema ID", async (rest) => {
  const ruleSet = { domainRules: [{ name: "positive", kind: "CONDITION", expr: "message.a > 0" }] };
  const defaultMetadata = { properties: { major: "0", team: "x" } };
  await rest.ok("PUT /config/s", {
    defaultMetadata,
    overrideMetadata: { properties: { site: "y" } },
    compatibilityGroup: "major",
  });
  await rest.register("s", FIRST, { ruleSet, metadata: { properties: { major: "1", site: "z" } } });
  assert.equal(await rest.register("s", FIRST), 1);
  assert.equal(await rest.register("t", FIRST), 2);
  await rest.register("s", SECOND);
  await rest.refuses(40901, "POST /subjects/s/versions", submitted('"int"'));
  await rest.register("s", '"int"', { metadata: { properties: { major: "2" } } });
  const found = await rest.ok("GET /subjects/s/metadata?key=major&value=1");
  assert.deepEqual(
    [found.version, found.ruleSet, found.metadata],
    [2, ruleSet, {
      properties: { major: "1", team: "x", site: "y" },
    }],
  );
  const changed = await rest.ok("POST /subjects/s/versions", { ruleSet: {} });
  assert.deepEqual([changed.version, changed.schema, changed.ruleSet], [4, '"int"', {}]);
});

registryTest("With normalize, schemas that differ only in order or notation get the same ID", async (rest) => {
  const pairs: Record<string, unknown[]> = {
    AVRO: [{ type: "int", b: 1, a: 2 }, { type: "int", a: 2, b: 1 }],
    JSON: [{ type: "string", title: "A" }, { title: "A", type: "string" }],
    PROTOBUF: [
      "message A { optional A b = 2; optional A a = 1; }",
      "message A { optional .A a = 1; optional A b = 2; }",
    ],
  };
  await rest.ok("PUT /config/:.even:", { normalize: true });
  for (const [schemaType, pair] of Object.entries(pairs)) {
    for (const [context, query, count] of [["a", "", 2], ["b", "?normalize=true", 1], ["even", "", 1]]) {
      const answers = await Array.fromAsync(
        pair.entries(),
        ([at, schema]) =>
          rest.ok(`POST /subjects/:.${context}:${schemaType}${at}/versions${query}`, submitted(schema, { schemaType })),
      );
      assert.equal(new Set(answers.map(({ id }) => id)).size, count);
    }
  }
});

registryTest("A Protobuf schema registered as text is found by its serialized descriptor", async (rest) => {
  await rest.register("b", "package p; message B {}", PROTOBUF);
  const more = { ...PROTOBUF, ...uses("b.proto", "b") };
  const text = 'syntax = "proto3";\npackage p;\n\nimport "b.proto";\nimport "confluent/meta.proto";\n\n' +
    'message A {\n  B b = 1 [(confluent.field_meta) = { doc: "d", tags: "PII" }];\n}\n';
  await rest.register("s", `// A comment\n${text}`, more);
  for (const path of ["/schemas/ids/2", "/subjects/s/versions/1"]) {
    const { schema } = await rest.ok(`GET ${path}?format=serialized`);
    assert.match(atob(schema), /PII/);
    assert.equal((await rest.ok("POST /subjects/s", submitted(schema, more))).schema, text);
  }
});

registryTest("Only a permanent deletion erases a subject's config", async (rest) => {
  await rest.ok("PUT /config/s", { compatibility: "FULL_TRANSITIVE" });
  await rest.register("s", FIRST);
  await rest.ok("DELETE /subjects/s");
  await rest.is("GET /config/s", { compatibilityLevel: "FULL_TRANSITIVE" });
  await rest.ok("DELETE /subjects/s?permanent=true");
  await rest.refuses(40408, "GET /config/s");
});

registryTest("PUT /config clears a field that is null, and keeps omitted fields", async (rest) => {
  const put = (changes: object) => rest.ok("PUT /config/s", changes);
  await put({ compatibilityLevel: "FULL", compatibilityGroup: "major" });
  assert.deepEqual(await put({ compatibilityGroup: null, normalize: true }), {
    compatibility: "FULL",
    normalize: true,
  });
  await put({ compatibility: null, normalize: null });
  await rest.refuses(40408, "GET /config/s");
  await rest.is("GET /config/s?defaultToGlobal=true", { compatibilityLevel: "BACKWARD" });
});

registryTest("The registry applies query parameters such as ruleType, aliases and fetchMaxId", async (rest) => {
  const ruleSet = { domainRules: [{ name: "hide", type: "ENCRYPT", mode: "WRITEREAD" }] };
  await rest.register("s", FIRST);
  await rest.register("t", SECOND, { ruleSet });
  await rest.register(":.c:s", FIRST);
  await rest.register(":.c:u", ["A"], uses("A", "s"));
  await rest.ok("PUT /config/short", { alias: "s" });
  const listed = async (query: string) =>
    (await rest.ok(`GET /schemas?${query}`)).map(({ subject, aliases }: Record<string, unknown>) => [subject, aliases]);
  assert.deepEqual(await listed("ruleType=ENCRYPT"), [["t", undefined]]);
  assert.deepEqual(await listed("aliases=true&subjectPrefix=sh"), [["s", ["short"]]]);
  assert.equal((await rest.ok("GET /schemas/ids/1?fetchMaxId=true")).maxId, 2);
  await rest.register("v", '"int"');
  assert.equal((await rest.ok("GET /schemas/ids/1?fetchMaxId=true")).maxId, 3);
  await rest.is("GET /contexts/:.:/subjects", ["s", "t", "v"]);
  await rest.is("GET /contexts?contextPrefix=.c", [".c"]);
  await rest.is("GET /subjects?deleted_only=True&findTags=&unknown=false", []);
  for (const [query, subject] of [["", "s"], ["?referenceFormat=qualified", ":.c:s"]]) {
    assert.equal((await rest.ok(`GET /subjects/:.c:u/versions/1${query}`)).references[0].subject, subject);
  }
  await rest.refuses(40409, "GET /mode/:.c:");
  for (const scope of [":.c:", ":.c:s", "s"]) await rest.ok(`PUT /mode/${scope}`, { mode: "READONLY" });
  await rest.ok("DELETE /mode/:.c:?recursive=true");
  await rest.is("GET /mode/:.c:s?defaultToGlobal=true", { mode: "READWRITE" });
  await rest.is("GET /mode/s", { mode: "READONLY" });
  assert.equal((await rest.ok("GET /v1/metadata/id")).scope.clusters["kafka-cluster"], "test-cluster");
  assert.match((await rest.ok("GET /v1/metadata/version")).version, /^\d+\./);
});

registryTest("The registry ignores unknown parameters and values, and parameters of other paths", async (rest) => {
  await rest.register("s", FIRST);
  const version = await rest.ok("GET /subjects/s/versions/1");
  for (const query of ["name=a.proto", "format=new", "format=ignore_extensions", "referenceFormat=new", "limit=many"]) {
    await rest.is(`GET /subjects/s/versions/1?${query}`, version);
  }
  for (const query of ["findTags=PII", "deletedOnly=1"]) await rest.is(`GET /subjects?${query}`, ["s"]);
});

registryTest("The registry ignores unknown body fields, and tags outside a registration", async (rest) => {
  await rest.ok("PUT /config/s", { compatibility: "FULL", subject: "s" });
  await rest.is("GET /config/s", { compatibilityLevel: "FULL" });
  await rest.register("s", FIRST, { guid: "none", deleted: 0, ruleSet: { domainRules: [{ name: "a", rank: 1 }] } });
  const tagged = submitted(FIRST, { schemaTagsToAdd: [{ tags: ["PII"] }], propagateSchemaTags: true });
  assert.deepEqual((await rest.ok("POST /subjects/s", tagged)).ruleSet, { domainRules: [{ name: "a" }] });
  assert.deepEqual(await rest.ok("POST /compatibility/subjects/s/versions", tagged), { is_compatible: true });
});

registryTest("The registry rejects unsupported parameters, tags and configs, and invalid rule sets", async (rest) => {
  const message = submitted("message A {}", PROTOBUF);
  await rest.ok("POST /subjects/p/versions", message);
  const paths = [
    "/schemas/ids/1?findTags=PII",
    "/subjects/p/versions/1?findTags=PII",
    "/schemas/ids/1?format=ignore_extensions",
    "/subjects/p/versions?deletedAsNegative=true",
    "/schemas?limit=many",
  ];
  for (const path of paths) await rest.refuses(400, `GET ${path}`, undefined, new RegExp(path.split("?")[1]));
  await rest.refuses(400, "POST /subjects/s/versions?format=ignore_extensions", message);
  await rest.refuses(400, "POST /subjects/s/versions?force=true", submitted(FIRST));
  for (
    const more of [
      { schemaTagsToAdd: [{ tags: ["PII"] }] },
      { schemaTagsToRemove: [{}] },
      { propagateSchemaTags: true },
    ]
  ) {
    await rest.refuses(42201, "POST /subjects/s/versions", submitted(FIRST, more), /tags/);
  }
  for (const config of [{ validateFields: true }, { compatibilityPolicy: "LENIENT" }, { aliasForDeks: "a" }]) {
    await rest.refuses(42203, "PUT /config", config);
  }
  const rule = (mode: string) => ({ name: "a", mode });
  for (
    const ruleSet of [
      { migrationRules: [rule("READ")] },
      { domainRules: [rule("UPGRADE")] },
      { domainRules: [rule("READ"), rule("WRITE")] },
    ]
  ) {
    await rest.refuses(42210, "POST /subjects/s/versions", submitted(FIRST, { ruleSet }));
    await rest.refuses(42210, "PUT /config", { defaultRuleSet: ruleSet });
  }
  await rest.is("GET /subjects", ["p"]);
  await rest.register("s", FIRST, { schemaTagsToAdd: [], ruleSet: { migrationRules: [rule("UPGRADE")] } });
});

registryTest("The registry rejects oversized schemas, reference lists, metadata and responses", async (rest) => {
  const withParts = (count: number) => ({ type: "int", list: Array(count - 2).fill(0) });
  await rest.register("parts", withParts(100_000));
  await rest.refuses(42201, "POST /subjects/s/versions", submitted(withParts(100_001)), /100000 parts/);
  await rest.register("leaf", '"int"');
  const references = Array.from({ length: MAX_IMPORTS }, (_, at) => ({ name: `${at}`, subject: "leaf", version: 1 }));
  await rest.register("wide", '"int"', { references });
  await rest.refuses(42201, "POST /subjects/s/versions", submitted('"int"', uses("wide", "wide")), /500 others/);
  const large = { type: "int", note: "x".repeat(1_450_000) };
  await rest.register("one", large);
  await rest.register("two", large, uses("one", "one"));
  await rest.refuses(42201, "POST /subjects/s/versions", submitted(large, uses("two", "two")), /4 MiB/);
  const noted = (count: number, length: number) => ({ metadata: { sensitive: Array(count).fill("x".repeat(length)) } });
  for (const more of [noted(255, 1000), noted(4900, 1)]) await rest.register("s", '"int"', more);
  for (const more of [noted(265, 1000), noted(5000, 1)]) {
    await rest.refuses(413, "POST /subjects/s/versions", submitted('"int"', more));
  }
  for (let count = 0; count < 10; count++) await rest.register(`copy${count}`, large);
  await rest.refuses(413, "GET /schemas");
  for (const query of ["", "?permanent=true"]) await rest.ok(`DELETE /subjects/copy0${query}`);
  await rest.ok("GET /schemas");
});

Deno.test("A schema ID that the registry has returned survives a power failure at any point", async () => {
  for (let calls = 1, hasCrashed = true; hasCrashed; calls++) {
    const machine = new Machine(new SeededRandom(calls));
    const first = await machine.restart();
    const { disk } = machine;
    const answered = new Map<string, number>();
    disk.crashAfter(disk.operations + calls);
    // After the crash, a call waits for another owner.
    const registering = Array.fromAsync(
      ["A", "B"],
      async (name) => answered.set(name, await first.register(name, record(name))),
    );
    registering.catch(() => {});
    while (!disk.crashed && answered.size < 2) await yieldToEventLoop();
    hasCrashed = disk.crashed;
    const second = await machine.restart();
    answered.set("C", await second.register("C", record("C")));
    for (const [name, id] of answered) await second.is(`GET /schemas/ids/${id}/schema`, record(name));
  }
});

Deno.test("A registry with a lost journal returns 50001 until repaired, then reuses no ID despite a crash", async () => {
  for (let calls = 1, hasCrashed = true; hasCrashed; calls++) {
    const machine = new Machine(new SeededRandom(calls));
    await (await machine.restart()).register("s", FIRST);
    const rest = await machine.restart();
    const { disk } = machine;
    await disk.remove("data/__cluster/schemas", { recursive: true });
    await rest.refuses(50001, "GET /subjects");
    for (const damage of await findDamage({ ...machine, dataFolder: "data" })) await damage.repair!();
    disk.crashAfter(disk.operations + calls);
    let isOpen = false;
    rest.call("GET /subjects").catch(() => {}).then(() => isOpen = true);
    while (!disk.crashed && !isOpen) await yieldToEventLoop();
    hasCrashed = disk.crashed;
    assert.equal(await (await machine.restart()).register("s", SECOND), 1_000_001, `after ${calls} calls`);
  }
});

Deno.test("A compatibility check fails after 30 s, not counting time spent on other clients", async () => {
  const machine = new Machine();
  const rest = await machine.restart();
  const addVersion = (doc: number) => rest.register("s", { ...FIRST, doc: `${doc}` });
  for (let count = 0; count < 121; count++) await addVersion(count);
  await rest.ok("PUT /config/s", { compatibility: "BACKWARD_TRANSITIVE" });
  const { problemsReading } = AvroSchema.prototype;
  using _restore = { [Symbol.dispose]: () => void (AvroSchema.prototype.problemsReading = problemsReading) };
  AvroSchema.prototype.problemsReading = () => {
    machine.clock.advance(249);
    return [];
  };
  const check = ["POST /compatibility/subjects/s/versions", submitted(FIRST)] as const;
  await Promise.all([rest, Rest.of(machine.broker, "::2")].map((one) => one.ok(...check)));
  await addVersion(121);
  await rest.refuses(42201, ...check, /more than 30 s/);
});

Deno.test("Schema validation caches an accepted schema ID for 30 s, also on an idle topic", async () => {
  const machine = new Machine();
  const rest = await machine.restart();
  const settings = {
    "confluent.value.schema.validation": true,
    "confluent.value.subject.name.strategy": "TopicNameStrategy",
    "confluent.schema.validation.context.name": "default",
  };
  for (const [name, idleMs, isAccepted] of [["a", 30_000, true], ["b", 30_001, false]] as const) {
    const value = schemaIdBytes(await rest.register(`${name}-value`, '"null"'));
    const refusal = () =>
      machine.broker.schemas.refusalOf({ name, settings } as Topic, buildBatch({ records: [{ value }] }));
    assert.equal(await refusal(), null);
    await rest.ok(`DELETE /subjects/${name}-value`);
    machine.clock.advance(idleMs);
    assert.equal(await refusal() === null, isAccepted);
  }
});
