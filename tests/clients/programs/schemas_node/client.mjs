// Drives the serializers of @confluentinc/schemaregistry; see tests/clients/registry/serializers_test.ts.
// Arguments: the folder whose node_modules holds the client, and the command.

import { Buffer } from "node:buffer";
import { createRequire } from "node:module";
import process from "node:process";
import { json } from "node:stream/consumers";

const require = createRequire(`${process.argv[2]}/`);
const confluent = require("@confluentinc/schemaregistry");
const { createFileRegistry, fromBinary, fromJson, toJson } = require("@bufbuild/protobuf");
const { FileDescriptorSetSchema } = require("@bufbuild/protobuf/wkt");

function create(kind, { url, type }, config) {
  const format = { AVRO: "Avro", JSON: "Json", PROTOBUF: "Protobuf" }[type];
  const registry = new confluent.SchemaRegistryClient({ baseURLs: [url] });
  return new confluent[format + kind](registry, confluent.SerdeType.VALUE, config);
}

function filesOf({ descriptors }) {
  return createFileRegistry(fromBinary(FileDescriptorSetSchema, Buffer.from(descriptors, "base64")));
}

const commands = {
  /** Unless it takes the latest version, this client derives an Avro or JSON schema from the value. */
  async write(task) {
    const { mode, topic } = task;
    const config = { autoRegisterSchemas: mode === "register", useLatestVersion: mode === "latest", validate: true };
    const serializer = create("Serializer", task, config);
    const message = task.type === "PROTOBUF" && filesOf(task).getMessage(task.message);
    if (message) serializer.registry.add(message);
    const data = await serializer.serialize(topic, message ? fromJson(message, task.value) : task.value);
    return { data: data.toString("base64") };
  },

  async read(task) {
    const value = await create("Deserializer", task, {}).deserialize(task.topic, Buffer.from(task.data, "base64"));
    if (task.type !== "PROTOBUF") return value;
    const message = filesOf(task).getMessage(value.$typeName);
    return toJson(message, { ...fromJson(message, {}), ...value });
  },
};

const results = [];
for (const task of await json(process.stdin)) {
  results.push(await commands[process.argv[3]](task).catch((error) => ({ error: error.errorCode ?? error.stack })));
}
console.log(JSON.stringify(results));
