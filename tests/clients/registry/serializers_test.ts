/**
 * Real serializers, in all formats, with a reference and three versions. For each task, a client registers `schema`,
 * encodes `value`, and decodes both that and `foreign`, which `kaas produce` has encoded with the first version.
 */

import assert from "node:assert/strict";
import { startCommand } from "../../support/clients/record_commands.ts";
import { needs, resultsOf } from "../../support/schemas/programs.ts";
import { record, Rest, submitted } from "../../support/schemas/rest.ts";
import { startServed } from "../console/served.ts";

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
    order: (type: string, hasNote: boolean) =>
      `syntax = "proto3"; package shop; import "shop/city.proto"; import "google/protobuf/timestamp.proto";
      message Other { map<string, google.protobuf.Timestamp> times = 1; oneof kind { int32 a = 2; } }
      message Order { ${type.replace("boolean", "bool")} id = 1; City to = 2; ${
        hasNote ? "optional string note = 3;" : ""
      } }`,
  },
};

for (const part of ["schemas-python", "schemas-node", "schemas-go"] as const) {
  Deno.test(`${part} registers, evolves and reads all formats`, needs(part, "schemas-python"), async () => {
    await using broker = await startServed();
    const { bootstrap, registryUrl: url } = broker;
    const kaas = (line: string, input: unknown = "") =>
      startCommand(bootstrap, line, [submitted(input).schema]).output();
    const tasks = [];
    for (const [type, { name, city, order }] of Object.entries(formats)) {
      const flags = `- --type ${type.toLowerCase()}`;
      await kaas(`topics create ${type} --partitions 1 --config confluent.value.schema.validation=true`);
      await kaas(`schemas register ${name} ${flags}`, city);
      await kaas(`schemas register ${type}-value ${flags} --reference ${name}=${name}`, order("string", false));
      await kaas(`produce ${type} --schema ${type}-value --message Order`, OLD);
      const foreign = btoa(await kaas(`consume ${type} --raw -f %v`));
      for (const value of [OLD, NEW, { ...NEW, id: true }]) {
        const imports = [{ name, text: submitted(city).schema }];
        tasks.push({
          url,
          bootstrap,
          topic: type,
          type,
          imports,
          value,
          foreign,
          ...submitted(order(typeof value.id, "note" in value)),
        });
      }
    }
    const descriptors = await resultsOf(
      "schemas-python",
      "descriptors",
      tasks.map(({ schema, imports }) => ({ schema, imports })),
    );
    const results = await resultsOf<{ data: string }>(
      part,
      "serialize",
      tasks.map((task, at) => ({ ...task, descriptors: descriptors[at] })),
    );
    for (const type of Object.keys(formats)) {
      const [first, second, third] = results.splice(0, 3);
      assert.deepEqual([first, second, third], [{ data: first.data, read: [OLD, OLD] }, {
        data: second.data,
        read: [NEW, OLD],
      }, { error: 40901 }]);
      await Rest.at(url).is(`GET /subjects/${type}-value/versions`, [1, 2]);
      await broker.write(type, [{ value: Uint8Array.fromBase64(second.data) }]);
      const values = (await kaas(`consume ${type}`)).trim().split("\n").map((line) => JSON.parse(line));
      assert.deepEqual(values, [OLD, ...part === "schemas-python" ? [OLD, NEW] : [], NEW]);
    }
  });
}
