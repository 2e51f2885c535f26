import { FULL_SIZES } from "../../config/memory_plan.ts";
import {
  BASE64,
  type ParsedSchema,
  SchemaError,
  type SchemaSource,
  type SchemaType,
  workLimit,
} from "./parsed_schema.ts";

/** A Protobuf declaration counts as this many parts. In a base64 descriptor, this many characters count as one part. */
const PROTOBUF_PARTS = 4;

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
  return (source) => {
    // Check stored schemas too, because an import stores any text, however large.
    requireFewParts(source, FULL_SIZES.schemas.maxParts);
    return new Format(source);
  };
}

/**
 * Bounds the memory for parsing a schema and its references, by counting *parts*: opening brackets and separators. A
 * part takes up to 1 KiB once it is parsed, however short its text is.
 * @throws {SchemaError}
 */
export function requireFewParts({ type, text, imports }: SchemaSource, maxParts: number): void {
  const spend = workLimit("parts, with those of its references", maxParts);
  for (const one of [text, ...imports.map(({ text }) => text)]) {
    if (type === "PROTOBUF" && BASE64.test(one)) spend(one.length / PROTOBUF_PARTS);
    for (const _ of one.matchAll(/[{[<,;]/g)) spend(type === "PROTOBUF" ? PROTOBUF_PARTS : 1);
  }
}

/** @throws {Error} that says what is invalid */
export async function parseSchema(source: SchemaSource): Promise<ParsedSchema> {
  return (await parserOf(source.type))(source);
}
