// Drives @kafkajs/confluent-schema-registry; see tests/clients/registry/serializers_test.ts.
// Arguments: the folder whose node_modules holds the client, and the command.

import { Buffer } from "node:buffer";
import { createRequire } from "node:module";
import process from "node:process";
import { json } from "node:stream/consumers";

const { SchemaRegistry } = createRequire(`${process.argv[2]}/`)("@kafkajs/confluent-schema-registry");

const commands = {
  async write(registry, { type, schema, references, topic, value }) {
    const { id } = await registry.register({ type, schema, references }, { subject: `${topic}-value` });
    return { data: (await registry.encode(id, value)).toString("base64") };
  },

  read: (registry, { data }) => registry.decode(Buffer.from(data, "base64")),
};

const results = [];
for (const task of await json(process.stdin)) {
  results.push(await commands[process.argv[3]](new SchemaRegistry({ host: task.url }), task));
}
console.log(JSON.stringify(results));
