import { type ParsedSchema, SchemaError, type SchemaSource, type SchemaType } from "./parsed_schema.ts";

const formats = {
  AVRO: async () => (await import("./avro/avro_schema.ts")).AvroSchema,
  JSON: async () => (await import("./json/json_schema.ts")).JsonSchema,
  PROTOBUF: async () => (await import("./protobuf/protobuf_schema.ts")).ProtobufSchema,
};

export type SchemaParser = (source: SchemaSource) => ParsedSchema;

/** Returns the parser of a format, whose libraries load on first use. @throws {SchemaError} */
export async function parserOf(type: SchemaType): Promise<SchemaParser> {
  if (!Object.hasOwn(formats, type)) throw new SchemaError(`unknown schema type ${type}`);
  const Format = await formats[type]();
  return (source) => new Format(source);
}

/** @throws {Error} that says what is invalid */
export async function parseSchema(source: SchemaSource): Promise<ParsedSchema> {
  return (await parserOf(source.type))(source);
}
