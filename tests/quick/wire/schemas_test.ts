/** The commands for schemas, and topics that validate them. */

import assert from "node:assert/strict";
import { startRegistry } from "../../../lib/admin/schemas/listener.ts";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { silentLogger } from "../../../lib/base/observability/logger.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { Compression } from "../../../lib/protocol/records/batch.ts";
import { buildBatch, type RecordInput } from "../../../lib/protocol/records/record.ts";
import { MAX_SCHEMAS_PER_BATCH, schemaIdBytes } from "../../../lib/registry/schema_ids.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { record, Rest, submitted, uses } from "../../support/schemas/rest.ts";

function commandsOf({ broker }: WireBroker) {
  return (line: string, input: unknown = "") =>
    startCommand(`127.0.0.1:${broker.listeners[0].port}`, line, [submitted(input).schema]);
}

function endpointOf({ broker }: WireBroker) {
  const registry = { address: { hostname: "127.0.0.1", port: 0 }, hosts: [], isContainer: false };
  const { url, stop } = startRegistry(broker, { config: BrokerConfig.of(), registry }, silentLogger)!;
  return { url, [Symbol.asyncDispose]: stop };
}

Deno.test("kaas schemas manages schemas, with which kaas produce and consume convert from and to JSON", async () => {
  await using wire = await WireBroker.start();
  const kaas = commandsOf(wire);
  const order = (id: string) => record("Order", { id, to: "City" });
  const file = "orders-value - --type avro --reference City=city";
  await kaas("schemas register city - --type avro", record("City", { name: "string" })).output();
  await kaas("schemas register orders-key - --type json", { type: "integer" }).output();
  assert.match(await kaas(`schemas check ${file}`, order("int")).output(), /^orders-value has no versions/);
  assert.equal(
    await kaas(`schemas register ${file}`, order("int")).output(),
    "Version 1 of orders-value has the ID 3.\n",
  );
  const { code, out } = await kaas(`schemas check ${file}`, order("string")).ended;
  assert.equal(code, 1);
  assert.match(out, /Order\.id: the writer's int cannot be read as string/);
  assert.equal(await kaas("schemas compatibility orders-value --set none").output(), "NONE\n");
  await kaas(`schemas register ${file}`, order("string")).output();
  assert.match(await kaas("schemas list ord").output(), /ID\norders-key +JSON +1 +2\norders-value +AVRO +2 +4\n$/);
  assert.deepEqual(JSON.parse(await kaas("schemas show --id 3").output()), order("int"));
  assert.match(await kaas("schemas compare orders-value").output(), /\n- +"type": "int"\n\+ +"type": "string"\n/);

  const value = '{"id":1,"to":{"name":"Edam"}}';
  await kaas("produce orders --schema orders-value:1 --key-schema orders-key -k 7", value).output();
  assert.match(
    (await kaas("produce orders --schema orders-value", value).ended).err,
    /line 1: .*Order\.id: expected string/,
  );
  assert.match((await kaas("produce orders --schema orders-key", "1.5").ended).err, /integer/);
  assert.equal(await kaas("consume orders -f %k=%v").output(), `7=${value}`);
  assert.equal(JSON.parse(await kaas("consume orders --json --decode").output()).value, value);
  const raw = "\0\0\0\0\x03\x02\x08Edam\n";
  await kaas("produce copy --json", await kaas("consume orders --json").output()).output();
  assert.equal(await kaas("consume copy --raw").output(), raw);

  assert.equal((await kaas("schemas delete orders-value").ended).code, 1);
  await kaas("schemas delete orders-value 1 --yes").output();
  assert.equal(await kaas("consume orders").output(), `${value}\n`);
  await kaas("schemas delete orders-value --permanent --yes").output();
  assert.equal(await kaas("consume orders").output(), raw);
  assert.match((await kaas("consume orders --decode").ended).err, /Schema 3 not found/);
});

Deno.test("kaas schemas import copies IDs, references, deletions and settings, and can be repeated", async () => {
  await using source = await WireBroker.start();
  await using target = await WireBroker.start();
  await using endpoint = endpointOf(source);
  const { url } = endpoint;
  const [from, to] = [source, target].map(({ broker }) => Rest.of(broker));
  const kaas = commandsOf(target);
  await from.register("z", record("Z"), { metadata: { properties: { owner: "me" } } });
  await from.register("a", ["Z"], { references: [{ name: "Z", subject: "z", version: 1 }] });
  await from.ok("PUT /config/a", { compatibility: "NONE" });
  await from.register("a", {}, { schemaType: "JSON" });
  await from.register(":.c:a/b", "message A {}", { schemaType: "PROTOBUF" });
  for (const path of ["a/versions/1", "z"]) await from.ok(`DELETE /subjects/${path}`);
  await from.ok("PUT /config/short", { alias: "a" });
  await from.ok("PUT /config/unused", { compatibility: "FULL" });
  await from.ok("PUT /mode/z", { mode: "READONLY" });
  const allOf = async (rest: Rest) =>
    (await rest.ok("GET /schemas?subjectPrefix=:*:&deleted=true")).map((one: object) => ({ ...one, ts: 0 }));
  for (const _ of [1, 2]) {
    assert.equal(
      await kaas(`schemas import ${url}`).output(),
      "Imported 4 versions of 3 subjects.\nz has the mode READONLY, as in the source.\n",
    );
    for (const path of ["config/short", "config/unused", "mode/z"]) {
      await to.is(`GET /${path}`, await from.ok(`GET /${path}`));
    }
    assert.deepEqual(await allOf(to), await allOf(from));
  }
  assert.equal(await to.register("a", '"int"'), await from.register("b", '"long"'));
  assert.match((await kaas(`schemas import ${url}`).ended).err, /ID 4 belongs to another schema; --context/);
  await kaas(`schemas import ${url} --context old`).output();
  await to.is("GET /schemas/ids/4/schema?subject=b", "long");
});

Deno.test("kaas schemas import keeps the versions that an alias hides", async () => {
  await using source = await WireBroker.start();
  await using target = await WireBroker.start();
  await using endpoint = endpointOf(source);
  const [from, to] = [source, target].map(({ broker }) => Rest.of(broker));
  for (const name of ["old", "older", "new"]) await from.register(name, record(name));
  await from.ok("DELETE /subjects/older");
  for (const name of ["old", "older"]) await from.ok(`PUT /config/${name}`, { alias: "new" });
  const allOf = async (rest: Rest) =>
    (await rest.ok("GET /schemas?deleted=true&aliases=true")).map((one: object) => ({ ...one, ts: 0 }));
  for (const _ of [1, 2]) {
    await commandsOf(target)(`schemas import ${endpoint.url}`).output();
    assert.deepEqual(await allOf(to), await allOf(from));
  }
});

Deno.test("kaas schemas import --context keeps old records readable, and the settings of other contexts", async () => {
  await using source = await WireBroker.start();
  await using target = await WireBroker.start();
  await using endpoint = endpointOf(source);
  const [from, to] = [source, target].map(({ broker }) => Rest.of(broker));
  await from.register("a", '"int"');
  await from.register("b", '"long"');
  await from.ok("PUT /config/:.__GLOBAL:", { compatibility: "NONE" });
  await to.register("a", '"string"');
  const output = await commandsOf(target)(`schemas import ${endpoint.url} --context old`).output();
  assert.match(output, /ID 1 of a already means another schema/);
  assert.doesNotMatch(output, /of b/);
  // As a producer does that knows no contexts.
  await to.register("b", '"double"');
  await to.is("GET /schemas/ids/2/schema?subject=b", "long");
  await to.is("GET /config", { compatibilityLevel: "BACKWARD" });
});

Deno.test("kaas schemas import keeps a Confluent registry's IDs and settings, and lists what it cannot import", async () => {
  const answers: Record<string, unknown> = {
    "/subjects": ["a"],
    "/subjects/a/versions": [1, 2, 3],
    "/subjects/a/versions/1": submitted("{not: json}", { schemaType: "JSON", version: 1, id: 1 }),
    "/subjects/a/versions/2": submitted("<a/>", { schemaType: "XML", version: 2, id: 9 }),
    "/subjects/a/versions/3": submitted('"int"', { version: 3, id: 2 }),
    "/schemas/ids/9": { maxId: 20 },
    "/schemas": [{ subject: "a", aliases: ["short"] }],
    "/config/short": { alias: "a" },
    "/config/a": { validateFields: true, novel: 1, compatibilityLevel: "FULL" },
  };
  await using source = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, ({ url }) => {
    const answer = answers[new URL(url).pathname];
    return Response.json(answer ?? {}, { status: answer ? 200 : 404 });
  });
  await using target = await WireBroker.start();
  const run = () => commandsOf(target)(`schemas import http://127.0.0.1:${source.addr.port}`);
  const { code, err } = await run().ended;
  assert.equal(code, 1);
  assert.match(err, /these: version 2 of a \(ID 9\): schemaType.*config of a: validateFields.*not know novel/);
  const rest = Rest.of(target.broker);
  await rest.is("GET /subjects/short/versions", [1, 3]);
  await rest.is("GET /config/a", { compatibilityLevel: "FULL" });
  assert.equal(await commandsOf(target)("schemas show a 1").output(), "{not: json}\n");
  assert.equal(await rest.register("b", '"long"'), 21);
  Object.assign(answers, { "/subjects/a/versions": [1], "/config/a": {} });
  assert.match(await run().output(), /cannot list the configs and modes of subjects without versions/);
});

Deno.test("kaas schemas import copies no alias or reference that leads to a subject outside the import", async () => {
  await using source = await WireBroker.start();
  await using target = await WireBroker.start();
  await using endpoint = endpointOf(source);
  const [from, to] = [source, target].map(({ broker }) => Rest.of(broker));
  for (const rest of [from, to]) await rest.register("payments", record("Payment"));
  await from.ok("PUT /config/mine", { alias: ":.:payments", compatibility: "FULL" });
  const run = () => commandsOf(target)(`schemas import ${endpoint.url} --context old`);
  assert.match(await run().output(), /The alias :\.old:mine was left out/);
  await to.is("GET /config/:.old:mine", { compatibilityLevel: "FULL" });
  await from.register("list", ["Payment"], uses("Payment", ":.:payments"));
  assert.match((await run().ended).err, /of :\.old:list .* not part of the import/);
  await to.ok("DELETE /subjects/payments");
});

Deno.test("kaas schemas import follows no alias, neither here nor one that the source gets meanwhile", async () => {
  let subject = "mine";
  await using source = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, ({ url }) => {
    const answer = {
      "/subjects": ["mine"],
      "/subjects/mine/versions": [1],
      "/subjects/mine/versions/1": submitted('"int"', { subject, version: 1, id: 1 }),
    }[new URL(url).pathname];
    return Response.json(answer ?? {}, { status: answer ? 200 : 404 });
  });
  await using target = await WireBroker.start();
  const rest = Rest.of(target.broker);
  const failure = async () =>
    (await commandsOf(target)(`schemas import http://127.0.0.1:${source.addr.port}`).ended).err;
  await rest.ok("PUT /config/mine", { alias: "other" });
  await rest.ok("PUT /mode/other", { mode: "IMPORT" });
  assert.match(await failure(), /mine is an alias of other/);
  await rest.ok("DELETE /config/mine");
  subject = "salaries";
  assert.match(await failure(), /answers for mine with another subject/);
  await rest.is("GET /subjects", []);
});

Deno.test("kaas consume decodes with the referenced version, even if its subject has become an alias", async () => {
  await using wire = await WireBroker.start();
  const rest = Rest.of(wire.broker);
  const kaas = commandsOf(wire);
  await rest.register("line", record("Line", { quantity: "int", price: "int" }));
  await rest.register("swapped", record("Line", { price: "int", quantity: "int" }));
  await rest.register("orders-value", record("Order", { line: "Line" }), uses("Line", "line"));
  const value = '{"line":{"quantity":1,"price":60}}';
  await kaas("produce orders --schema orders-value", value).output();
  for (const alias of ["swapped", "missing"]) {
    await rest.ok("PUT /config/line", { alias });
    assert.equal(await kaas("consume orders").output(), `${value}\n`);
  }
});

Deno.test("A topic with schema validation takes only records that name a schema of its subject", async () => {
  await using wire = await WireBroker.start();
  const rest = Rest.of(wire.broker);
  const named = (id: number) => schemaIdBytes(id);
  const produce = async (topic: string, records: RecordInput[], refusal?: RegExp) => {
    await wire.opened(topic);
    const reply = await wire.produce(topic, buildBatch({ records, compression: Compression.gzip }));
    assert.equal(reply.errorCode, refusal ? ErrorCode.INVALID_RECORD : ErrorCode.NONE, `${reply.errorMessage}`);
    if (refusal) assert.match(Object.values(reply.recordErrors[0]).join(), refusal);
  };
  await wire.createTopic("t", { "confluent.value.schema.validation": "true" });
  await produce("t", [{ value: named(1) }], /^0,Schema 1 is not a version of the subject t-value/);
  const { guid } = await rest.ok("POST /subjects/t-value/versions", submitted(record("A")));
  await rest.register(":.c:k-shop.B", record("shop.B"));
  await rest.register("other", record("C"));
  const headersOf = (
    hex: string,
  ) => [{ key: "__value_schema_id", value: Uint8Array.fromHex(hex) }, { key: "a", value: null }];
  const good = [
    { key: "k", value: named(1) },
    { value: "", headers: headersOf(`01${guid.replaceAll("-", "")}`) },
    { value: null },
  ];
  await produce("t", good);
  for (const value of ["", "plain text", named(1).subarray(0, 4)]) {
    await produce("t", [...good, { value }], /^3,.*no schema ID/);
  }
  await produce("t", [...good, { value: named(2) }], /^3,Schema 2/);
  await produce("t", [{ value: named(1), headers: headersOf("01".repeat(17)) }], /^0,Schema 01010101-/);
  const many = Array.from({ length: MAX_SCHEMAS_PER_BATCH + 1 }, (_, id) => ({ value: named(id) }));
  await produce("t", many, /256 schemas/);
  await produce("t", many.slice(1), /^1,Schema 2/);
  assert.equal((await wire.fetch("t", 0)).highWatermark, good.length);

  await wire.createTopic("k", {
    "confluent.key.schema.validation": "true",
    "confluent.key.subject.name.strategy": "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy",
    "confluent.schema.validation.context.name": "c",
  });
  await produce("k", [{ key: named(1), value: "plain" }]);
  await produce("k", [{ key: named(await rest.register(":.c:k-key", record("D"))) }], /Schema 2/);
});

Deno.test("A schema registry at its memory limit rejects new schemas until some are deleted", async () => {
  await using wire = await WireBroker.start({ "client.memory.max.bytes": 16 << 20 });
  const rest = Rest.of(wire.broker);
  const large = (name: string) => ({ ...record(name), doc: "x".repeat(900_000) });
  for (const name of "ABCD") await rest.register(name, large(name));
  await rest.refuses(42205, "POST /subjects/E/versions", submitted(large("E")), /client\.memory\.max\.bytes/);
  for (const query of ["", "?permanent=true"]) await rest.ok(`DELETE /subjects/A${query}`);
  await rest.register("E", large("E"));
});

Deno.test("A client at its schema registry memory limit blocks no other, and deleting schemas frees the memory", async () => {
  await using wire = await WireBroker.start({ "client.memory.max.bytes": 16 << 20 });
  const [greedy, modest] = ["::1", "::2"].map((host) => Rest.of(wire.broker, host));
  const subject = "x".repeat(1000);
  await greedy.register(subject, '"int"');
  const references = Array.from({ length: 100 }, (_, at) => ({ name: `${at}`, subject, version: 1 }));
  const add = async (rest: Rest, note: number) =>
    (await rest.call("POST /subjects/s/versions", submitted({ type: "int", note }, { references }))).status === 200;
  let count = 0;
  while (await add(greedy, count)) count++;
  assert.ok(await add(modest, count));
  for (const query of ["", "?permanent=true"]) await modest.ok(`DELETE /subjects/s${query}`);
  while (--count > 0) assert.ok(await add(greedy, count));
});

Deno.test("The schema registry returns 429 to a client at its memory limit, and serves other clients", async () => {
  await using wire = await WireBroker.start();
  await using endpoint = endpointOf(wire);
  const rest = Rest.at(endpoint.url);
  const other = Rest.of(wire.broker);
  const pool = wire.broker.memory.console;
  await other.register("s", { ...record("A"), doc: "x".repeat(100_000) });
  const leave = (bytes: number) => pool.charge("127.0.0.1", Math.floor(pool.roomFor("127.0.0.1") - bytes));
  leave(50_000);
  await rest.register("t", '"int"');
  await rest.refuses(429, "GET /schemas/ids/1", undefined, /responses/);
  leave(0);
  await rest.refuses(429, "GET /subjects", undefined, /calls/);
  // A refused body may end its connection.
  using client = Deno.createHttpClient({});
  await Rest.at(endpoint.url, {}, client).refuses(429, "POST /subjects/t", submitted('"int"'), /requests/);
  await other.ok("GET /schemas/ids/1");
  leave(1_000_000);
  await rest.ok("GET /schemas/ids/1");
});
