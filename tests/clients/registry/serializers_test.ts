/**
 * Each client reads what each other has written, in all formats, and with a reference. A program's command `write`
 * encodes a task's `value`, and its `read` decodes `data`. Java takes part by its rules.
 */

import assert from "node:assert/strict";
import { splitSchemaId } from "../../../lib/registry/schema_ids.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { javaMessageAt } from "../../support/schemas/java_rules.ts";
import { needs, resultsOf } from "../../support/schemas/programs.ts";
import { record, Rest, submitted, uses } from "../../support/schemas/rest.ts";
import { type Served, startServed } from "../console/served.ts";

const CLIENTS = ["schemas-python", "schemas-node", "schemas-go"] as const;
/** Clients disagree on the position of a message that follows a map. */
const MESSAGE = "shop.Events.Order";
const OLD = { id: "a", to: { name: "Edam" } };
const NEW = { ...OLD, note: "ripe" };

/** `order` takes the type of `id`, and whether there is a `note`. */
const formats = {
  AVRO: {
    name: "shop.City",
    city: record("shop.City", { name: "string" }),
    order(id: string, hasNote: boolean) {
      const { fields, ...order } = record("shop.Order", { id, to: "shop.City" });
      return { ...order, fields: [...fields, ...hasNote ? [{ name: "note", type: "string", default: "" }] : []] };
    },
  },
  JSON: {
    name: "city.json",
    city: { type: "object", properties: { name: { type: "string" } } },
    order: (type: string, hasNote: boolean) => ({
      title: "Order",
      type: "object",
      properties: { id: { type }, to: { $ref: "city.json" }, ...hasNote && { note: { type: "string" } } },
      additionalProperties: false,
    }),
  },
  PROTOBUF: {
    name: "shop/city.proto",
    city: 'syntax = "proto3"; package shop; option go_package = "a/b"; message City { string name = 1; }',
    order: (
      type: string,
      hasNote: boolean,
    ) => `syntax = "proto3"; package shop; import "shop/city.proto"; import "google/protobuf/timestamp.proto";
      message Other { oneof kind { int32 a = 2; } }
      message Events {
        map<string, google.protobuf.Timestamp> times = 1;
        message Before { string other = 1; }
        message Order { ${type.replace("boolean", "bool")} id = 1; City to = 2; ${
          hasNote ? "optional string note = 3;" : ""
        } }
        message After { string other = 1; }
      }`,
  },
};
type Format = keyof typeof formats;
const FORMATS = Object.keys(formats) as Format[];

interface Written {
  readonly data?: string;
  readonly error?: number;
}

/** Returns a function that makes the task for a value, and has registered what all schemas refer to. */
async function tasksFor({ registryUrl: url, bootstrap }: Served) {
  const sourceOf = (type: Format, value: { id: unknown }) => {
    const { name, city, order } = formats[type];
    return { ...submitted(order(typeof value.id, "note" in value)), imports: [{ name, text: submitted(city).schema }] };
  };
  for (const [schemaType, { name, city }] of Object.entries(formats)) {
    await Rest.at(url).register(name, city, { schemaType });
  }
  const sources = [OLD, NEW, { ...NEW, id: true }].map((value) => sourceOf("PROTOBUF", value));
  const compiled = await resultsOf<string>("schemas-python", "descriptors", sources);
  return (type: Format, topic: string, mode: string, value: { id: unknown } = NEW) => {
    const source = sourceOf(type, value);
    const descriptors = compiled[sources.findIndex(({ schema }) => schema === source.schema)];
    return { url, bootstrap, type, topic, mode, value, message: MESSAGE, descriptors, ...source };
  };
}

Deno.test("Records with schemas round-trip between client serializers and kaas tools", needs(...CLIENTS), async (t) => {
  await using broker = await startServed();
  const rest = Rest.at(broker.registryUrl);
  const kaas = (line: string, input: unknown = "") =>
    startCommand(broker.bootstrap, line, [submitted(input).schema]).output();
  const taskOf = await tasksFor(broker);
  const register = ({ type, topic, schema }: ReturnType<typeof taskOf>) =>
    rest.register(`${topic}-value`, schema, { schemaType: type, ...uses(formats[type].name, formats[type].name) });
  const written: (ReturnType<typeof taskOf> & Written)[] = [];

  for (const client of CLIENTS) {
    await t.step(`${client} writes, with and without registering`, async () => {
      const tasks = [];
      for (const type of FORMATS) {
        const own = `${client}-${type}`;
        const derivesSchema = client === "schemas-node" && type !== "PROTOBUF";
        // Python's positions are not those of a text with a map, so it finds only its own registration.
        const needsOwn = client === "schemas-python" && type === "PROTOBUF";
        const prepared = taskOf(type, needsOwn ? own : `${own}-prepared`, derivesSchema ? "latest" : "lookup");
        if (!needsOwn) await register(prepared);
        const history = derivesSchema ? [NEW] : [OLD, NEW, { ...NEW, id: true }];
        tasks.push(
          ...history.map((value) => taskOf(type, own, "register", value)),
          taskOf(type, own, "lookup"),
          prepared,
        );
      }
      const results = await resultsOf<Written>(client, "write", tasks);
      assert.deepEqual(
        results.map(({ error }) => error),
        tasks.map(({ value }) => value.id === true ? 40901 : undefined),
      );
      written.push(...tasks.map((task, at) => ({ ...task, ...results[at] })).filter(({ data }) => data));
    });
  }

  await t.step("kaas produce writes, with the schemas of all clients", async () => {
    for (const type of FORMATS) {
      const topic = `kaas-${type}`;
      await kaas(`topics create ${topic} --partitions 1`);
      for (const client of CLIENTS) {
        await kaas(`produce ${topic} --schema ${client}-${type}-value --message Order`, NEW);
      }
      const { messages } = await broker.search({ topic });
      assert.equal(messages.length, CLIENTS.length);
      written.push(...messages.map(({ value }) => ({ ...taskOf(type, topic, ""), data: value!.base64 })));
    }
  });

  const values = written.map(({ value }) => value);
  for (const client of CLIENTS) {
    await t.step(`${client} reads`, async () => assert.deepEqual(await resultsOf(client, "read", written), values));
  }

  await t.step("Protobuf message indexes select the right message type under Java's rules", async () => {
    for (const { topic, data } of written.filter(({ type }) => type === "PROTOBUF")) {
      const { id, rest: bytes } = splitSchemaId(Uint8Array.fromBase64(data!))!;
      const [depth, ...position] = Array.from(bytes, (zigzag) => zigzag / 2);
      assert.equal(
        javaMessageAt((await rest.ok(`GET /schemas/ids/${id}`)).schema, position.slice(0, depth)),
        "Order",
        topic,
      );
    }
  });

  await t.step("kaas consume and the console read, also with a GUID in a header", async () => {
    await kaas("topics create orders --partitions 1");
    await broker.write("orders", written.map(({ data }) => ({ value: Uint8Array.fromBase64(data!) })));
    await rest.ok("PUT /config/orders-value", { compatibility: "NONE" });
    const tasks = FORMATS.flatMap((type) => ["register", "header"].map((mode) => taskOf(type, "orders", mode)));
    await resultsOf("schemas-python", "write", tasks);
    const expected = [...values, ...FORMATS.map(() => NEW)];
    assert.deepEqual((await kaas("consume orders")).trim().split("\n").map((line) => JSON.parse(line)), expected);
    assert.deepEqual((await broker.search({})).messages.map(({ value }) => JSON.parse(value!.text)), expected);
  });
});

// This client neither writes nor reads Protobuf's message indexes, so it cannot take part in the test above.
Deno.test(
  "KafkaJS's registry client registers and reads schemas with references",
  needs("schemas-kafkajs"),
  async () => {
    await using broker = await startServed();
    const url = broker.registryUrl;
    const message =
      'syntax = "proto3"; package shop; import "shop/city.proto"; message Order { string id = 1; City to = 2; }';
    const tasks = await Array.fromAsync(FORMATS, async (type) => {
      const { name, city, order } = formats[type];
      // The client finds a referenced JSON schema by its `$id`.
      await Rest.at(url).register(type, type === "JSON" ? { ...formats.JSON.city, $id: name } : city, {
        schemaType: type,
      });
      const schema = type === "PROTOBUF" ? message : order("string", false);
      return { url, type, topic: type, value: OLD, ...submitted(schema, uses(name, type)) };
    });
    const written = await resultsOf<Written>("schemas-kafkajs", "write", tasks);
    const read = await resultsOf("schemas-kafkajs", "read", written.map(({ data }) => ({ url, data })));
    assert.deepEqual(read, [OLD, OLD, OLD]);
  },
);
