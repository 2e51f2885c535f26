import { type ParsedSchema, SchemaError, type SchemaSource } from "./parsed_schema.ts";

const formats = {
  AVRO: async () => (await import("./avro/avro_schema.ts")).AvroSchema,
  JSON: async () => (await import("./json/json_schema.ts")).JsonSchema,
  PROTOBUF: async () => (await import("./protobuf/protobuf_schema.ts")).ProtobufSchema,
};

/** Parses a schema. The libraries of its format load on first use. @throws {Error} that says what is invalid */
export async function parseSchema(source: SchemaSource): Promise<ParsedSchema> {
  if (!Object.hasOwn(formats, source.type)) throw new SchemaError(`unknown schema type ${source.type}`);
  return new (await formats[source.type]())(source);
}
