/** Writes a message as Protobuf's JSON. Unlike the library, it keeps floats short, and shows an `Any` of an unknown type. */

import {
  type DescField,
  type DescMessage,
  fromBinary,
  type Message,
  type Registry,
  ScalarType,
  toJson,
} from "@bufbuild/protobuf";
import { reflect, type ReflectMessage } from "@bufbuild/protobuf/reflect";
import { type Any, AnySchema, EmptySchema, isWrapperDesc } from "@bufbuild/protobuf/wkt";
import { exactJson } from "../../../base/int64.ts";
import { parseJson } from "../json_text.ts";
import { decimalText, shortestFloat } from "../numbers.ts";
import type { JsonForm } from "../parsed_schema.ts";

type JsonObject = Record<string, unknown>;

/** The types that the library writes with other fields than their own. */
const SPECIAL = /^google\.protobuf\.(Timestamp|Duration|FieldMask|Struct|Value|ListValue)$/;
const LONGS = [ScalarType.INT64, ScalarType.UINT64, ScalarType.SINT64, ScalarType.FIXED64, ScalarType.SFIXED64];

const MAX_DECIMAL_BYTES = 32;

/** Returns Confluent's decimal as a number with all its digits. */
function decimalOf(message: Message): unknown {
  const { value, scale } = message as Message & { value?: unknown; scale?: unknown };
  if (!(value instanceof Uint8Array) || value.length > MAX_DECIMAL_BYTES || !Number.isInteger(scale)) return null;
  return parseJson(decimalText(value, Number(scale)));
}

export function messageJson(type: DescMessage, message: Message, known: Registry, form: JsonForm): string {
  function ofMessage(own: ReflectMessage, json: unknown): unknown {
    const { desc } = own;
    if (SPECIAL.test(desc.typeName)) {
      return form === "typed" && /Timestamp|Duration/.test(desc.name) ? { $time: [desc.name, json] } : json;
    }
    if (isWrapperDesc(desc)) return ofItem(desc.fields[0], null, json);
    const object = json as JsonObject;
    if (form === "typed" && desc.typeName === "confluent.type.Decimal") return decimalOf(own.message) ?? object;
    if (desc.typeName === AnySchema.typeName) return ofAny(own.message as Any, object);
    for (const field of desc.fields) {
      if (Object.hasOwn(object, field.name)) object[field.name] = ofField(own, field, object[field.name]);
    }
    const unknown = form === "typed" && own.getUnknown()?.map(({ data }) => ofBytes(data.toBase64()));
    return unknown ? { ...object, "": unknown } : object;
  }

  function ofBytes(base64: unknown): unknown {
    return form === "typed" ? { $bytes: base64 } : base64;
  }

  function ofField(own: ReflectMessage, field: DescField, json: unknown): unknown {
    if (field.fieldKind === "list") {
      return Array.from(own.get(field), (item, at) => ofItem(field, item, (json as unknown[])[at]));
    }
    if (field.fieldKind !== "map") return ofItem(field, own.get(field), json);
    return Object.fromEntries(
      Array.from(own.get(field), ([key, item]) => [key, ofItem(field, item, (json as JsonObject)[`${key}`])]),
    );
  }

  function ofItem({ message, scalar }: DescField, item: unknown, json: unknown): unknown {
    if (message) return ofMessage(item as ReflectMessage, json);
    if (scalar === ScalarType.BYTES) return ofBytes(json);
    if (scalar === ScalarType.FLOAT && typeof json === "number") return shortestFloat(json);
    return form === "typed" && LONGS.includes(scalar!) ? BigInt(json as string) : json;
  }

  function ofAny({ typeUrl, value }: Any, json: JsonObject): unknown {
    if (typeUrl === "") return json;
    const desc = known.getMessage(typeUrl.split("/").at(-1)!);
    if (desc === undefined) return { "@type": typeUrl, value: ofBytes(value.toBase64()) };
    const inner = reflect(desc, fromBinary(desc, value));
    const isWrapped = isWrapperDesc(desc) || SPECIAL.test(desc.typeName) || desc.typeName === AnySchema.typeName;
    return isWrapped ? { ...json, value: ofMessage(inner, json.value) } : ofMessage(inner, json);
  }

  // The library fails at an unknown type, so it is told that such a type has no fields.
  const registry: Registry = {
    ...known,
    getMessage: (typeName) => known.getMessage(typeName) ?? { ...EmptySchema, typeName },
  };
  const json = toJson(type, message, { registry, useProtoFieldName: true, alwaysEmitImplicit: true });
  const adjusted = ofMessage(reflect(type, message), json);
  return form === "typed" ? exactJson(adjusted) : JSON.stringify(adjusted);
}
