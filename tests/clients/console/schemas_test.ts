/** Messages with registered schemas. The bytes are written by hand from the formats' specifications. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { AvroSchema } from "../../../lib/registry/formats/avro/avro_schema.ts";
import { record, Rest } from "../../support/schemas/rest.ts";
import { browserTest } from "./browser.ts";
import { startServed } from "./served.ts";

const avro = (name: string, fields: object) =>
  JSON.stringify({ type: "record", name, fields: Object.entries(fields).map(([name, type]) => ({ name, type })) });

const decimal = { type: "bytes", logicalType: "decimal", precision: 9, scale: 2 };
const manyFields = Array.from({ length: 200 }, (_, at) => `int32 f${at} = ${at + 2};`);
const manyNulls = Array.from({ length: 200 }, (_, at) => [`f${at}`, "null"]);

const registered: Record<string, object> = {
  "/schemas/ids/1": {
    schema: avro("Order", { id: "long", note: ["null", "string"], to: "City", tags: { type: "map", values: "bytes" } }),
    references: [{ subject: "city", version: 1 }],
  },
  "/subjects/city/versions/1": { schema: avro("City", { name: "string" }) },
  "/schemas/ids/2": {
    schemaType: "PROTOBUF",
    schema: `syntax = "proto3"; package shop; import "city.proto"; import "google/protobuf/timestamp.proto";
      message Order { int64 order_id = 1; City to = 2; }
      message Outer { message Inner { google.protobuf.Timestamp at = 1; } }`,
    references: [{ name: "city.proto", subject: "city.proto", version: 3 }],
  },
  "/subjects/city.proto/versions/3": { schema: 'syntax = "proto3"; package shop; message City { string name = 1; }' },
  "/schemas/ids/3": { schemaType: "JSON", schema: "{}" },
  "/schemas/ids/4": { schema: '{"type":"array","items":"null"}' },
  "/schemas/ids/5": { schema: avro("Price", { net: decimal, off: ["null", decimal] }) },
  "/schemas/ids/7": { schema: `{"type":"array","items":${avro("Empty", Object.fromEntries(manyNulls))}}` },
  "/schemas/ids/6": {
    schemaType: "PROTOBUF",
    schema: `syntax = "proto3"; message Wide { repeated Wide all = 1; ${manyFields.join(" ")} }`,
  },
};

/** The last byte of the schema ID and the data; the format; the text or the problem. */
const cases: [string, string, string | RegExp][] = [
  [
    "01 8280808080808020 02046869 084564616d 02026102ff00",
    "Avro",
    '{"id":9007199254740993,"note":"hi","to":{"name":"Edam"},"tags":{"a":"/w=="}}',
  ],
  ["02 00 0807 12060a044564616d", "Protobuf", '{"order_id":"7","to":{"name":"Edam"}}'],
  ["02 0807", "Protobuf", '{"order_id":"7"}'],
  ["02 040200 0a020805", "Protobuf", '{"at":"1970-01-01T00:00:05Z"}'],
  ["03 7b2261223a317d", "JSON Schema", '{"a":1}'],
  ["04 040200", "Avro", "[null,null,null]"],
  ["04 feffffff0f", "binary", /more than \d+ items/],
  ["04 02feffffff0f", "binary", /more than \d+ items/],
  ["05 0404e2 0202fb", "Avro", '{"net":"12.50","off":"-0.05"}'],
  [`06 00 ${"0a00".repeat(6000)}`, "binary", /more than \d+ fields/],
  // The limit applies before the flaw at the end is reached.
  [`06 00 ${"0a00".repeat(6000)}0f`, "binary", /more than \d+ fields/],
  ["07 e05d00", "binary", /more than \d+ items/],
  ["02 0208", "binary", /no such message type/],
  ["09 00", "binary", /schema 9.*404/],
];

Deno.test("The console decodes Avro, Protobuf and JSON Schema through an external registry", async () => {
  await using registry = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, ({ url, headers }) => {
    const found = headers.get("authorization") === `Basic ${btoa("me:p@ss")}` && registered[new URL(url).pathname];
    return Response.json(found ?? {}, { status: found ? 200 : 404 });
  });
  await using broker = await startServed({
    flags: ["--console-registry", `http://me:p%40ss@127.0.0.1:${registry.addr.port}`],
  });
  await broker.admin("topics create orders --partitions 1");
  await broker.write(
    "orders",
    cases.map(([hex]) => ({ value: Buffer.from(`00000000${hex.replaceAll(" ", "")}`, "hex") })),
  );
  const { messages } = await broker.search({});
  for (const [at, [, format, expected]] of cases.entries()) {
    const { text, problem, ...value } = messages[at].value!;
    assert.equal(value.format, format, problem);
    if (typeof expected === "string") assert.equal(text, expected);
    else assert.match(problem!, expected);
  }
  const found = await broker.search({ filterIn: "expression", filter: 'value.to.name == "Edam"' });
  assert.deepEqual(found.messages.map(({ offset }) => offset), [0, 1]);
});

Deno.test("An Avro schema whose nested defaults expand exponentially is rejected", () => {
  let type: object = { type: "record", name: "R0", fields: [] };
  for (let depth = 1; depth <= 26; depth++) {
    const fields = [{ name: "a", type, default: {} }, { name: "b", type: `R${depth - 1}`, default: {} }];
    type = { type: "record", name: `R${depth}`, fields };
  }
  assert.throws(
    () => new AvroSchema({ type: "AVRO", text: JSON.stringify(type), imports: [] }).decode(Buffer.alloc(0)),
    /more than \d+ items/,
  );
});

browserTest("The console shows subjects and their differences, and decodes with the built-in registry", async (tab) => {
  await using broker = await startServed();
  const rest = Rest.at(broker.registryUrl);
  await tab.page.goto(broker.url);
  await tab.go("Schemas");
  await tab.sees("No subjects");
  await rest.register("orders-value", record("Order", { id: "int", city: "string" }));
  await rest.register("orders-value", record("Order", { id: "long", city: "string" }));
  await rest.register("shop/city.proto", 'syntax = "proto3"; message City { string name = 1; }', {
    schemaType: "PROTOBUF",
  });
  await broker.admin("topics create orders --partitions 1");
  await broker.write("orders", [{ value: Buffer.from("00000000020e084564616d", "hex") }]);
  await tab.go("Topics", "orders");
  await tab.sees(/"city": ?"Edam"/);
  await tab.go("Schemas");
  await tab.sees("orders-valueAvro22", "tr");
  await tab.inspect("schemas");
  await tab.go("shop/city.proto");
  await tab.sees("string name = 1;", "pre");
  await tab.go("Schemas", "orders-value");
  await tab.sees('"type": "int"', "del");
  await tab.sees('"type": "long"', "ins");
  await tab.inspect("subject");
  await tab.fill({ Show: "Version 1", "Compared with": "Version 2" }, tab.page.locator("main"));
  await tab.sees('"type": "int"', "ins");
});
