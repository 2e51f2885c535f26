// Drives the serializers of @confluentinc/schemaregistry; see tests/clients/registry/serializers_test.ts.
// Argument: the folder whose node_modules holds the client.

import { Buffer } from "node:buffer";
import { createRequire } from "node:module";
import process from "node:process";
import { json } from "node:stream/consumers";

const require = createRequire(`${process.argv[2]}/`);
const confluent = require("@confluentinc/schemaregistry");
const { createFileRegistry, fromBinary, fromJson, toJson } = require("@bufbuild/protobuf");
const { FileDescriptorSetSchema } = require("@bufbuild/protobuf/wkt");

async function serialize({ url, topic, type: schemaType, schema, imports, descriptors, value, foreign }) {
  const registry = () => new confluent.SchemaRegistryClient({ baseURLs: [url] });
  const format = { AVRO: "Avro", JSON: "Json", PROTOBUF: "Protobuf" }[schemaType];
  const create = (kind, config) => new confluent[format + kind](registry(), confluent.SerdeType.VALUE, config);
  let plain = (read) => read;
  let data;
  if (schemaType === "PROTOBUF") {
    const files = createFileRegistry(fromBinary(FileDescriptorSetSchema, Buffer.from(descriptors, "base64")));
    const message = files.getFile("default").messages.at(-1);
    const serializer = create("Serializer", { autoRegisterSchemas: true });
    serializer.registry.add(message);
    data = await serializer.serialize(topic, fromJson(message, value));
    plain = (read) => toJson(message, { ...fromJson(message, {}), ...read });
  } else {
    for (const { name, text } of imports) await registry().register(name, { schemaType, schema: text });
    const references = imports.map(({ name }) => ({ name, subject: name, version: 1 }));
    await registry().register(`${topic}-value`, { schemaType, schema, references });
    data = await create("Serializer", { useLatestVersion: true, validate: true }).serialize(topic, value);
  }
  const read = async (bytes) => plain(await create("Deserializer", {}).deserialize(topic, bytes));
  return { data: data.toString("base64"), read: [await read(data), await read(Buffer.from(foreign, "base64"))] };
}

const results = [];
for (const task of await json(process.stdin)) {
  results.push(await serialize(task).catch((error) => ({ error: error.errorCode ?? error.stack })));
}
console.log(JSON.stringify(results));
