/** Preprocesses JSON for the Protobuf library, which would read numbers as doubles and round those that do not fit. */

import { Buffer } from "node:buffer";
import { type DescField, type DescMessage, type JsonValue, type Registry, ScalarType } from "@bufbuild/protobuf";
import { isWrapperDesc } from "@bufbuild/protobuf/wkt";
import { excerpt, isObject, numberText, parseData } from "../json_text.ts";
import { integerOf, isExactAs } from "../numbers.ts";
import { SchemaError } from "../parsed_schema.ts";

/** Undefined for an enum, an unknown field, and any JSON inside a `google.protobuf.Struct`. */
type Type = DescMessage | ScalarType | undefined;

const FREE_FORM = /^google\.protobuf\.(Struct|Value|ListValue)$/;

/**
 * Parses a message's JSON, with its integers as texts. Values of the wrong shape are left to the library.
 * @throws {SchemaError} that names the field whose value would change
 */
export function exactJson(root: DescMessage, text: string, registry: Registry): JsonValue {
  function exact(json: unknown, type: Type, path: string): unknown {
    if (typeof type === "number") return exactScalar(json, type, path);
    if (type && isWrapperDesc(type)) return exactScalar(json, type.fields[0].scalar, path);
    if (type?.typeName === "google.protobuf.Timestamp") requireRealDay(json, path);
    if (type?.typeName === "google.protobuf.Duration") requireDuration(json, path);
    if (numberText(json) !== "") return exactScalar(json, ScalarType.DOUBLE, path);
    if (!type || FREE_FORM.test(type.typeName)) {
      return mapped(json, (item, key) => exact(item, undefined, `${path}.${key}`));
    }
    if (type.typeName === "google.protobuf.Any" && isObject(json)) return exactAny(json, path);
    return mapped(json, (item, key) => {
      const field = type.fields.find(({ name, jsonName }) => key === name || key === jsonName) ??
        registry.getExtension(key.slice(1, -1));
      return exactField(item, field, `${path}.${key}`);
    });
  }

  function exactField(
    json: unknown,
    field: Pick<DescField, "fieldKind" | "message" | "scalar"> | undefined,
    path: string,
  ) {
    const type = field?.message ?? field?.scalar;
    const hasItems = field?.fieldKind === "list" || field?.fieldKind === "map";
    return hasItems ? mapped(json, (item, key) => exact(item, type, `${path}[${key}]`)) : exact(json, type, path);
  }

  /** A well-known type with a JSON form of its own is under the key `value`. */
  function exactAny(json: Record<string, unknown>, path: string): unknown {
    const type = registry.getMessage(`${json["@type"]}`.split("/").at(-1)!);
    const isWrapped = type?.typeName.startsWith("google.protobuf.") && "value" in json;
    if (isWrapped) return { ...json, value: exact(json.value, type, path) };
    return exact(json, type?.typeName === "google.protobuf.Any" ? undefined : type, path);
  }

  return exact(parseData(text), root, root.typeName) as JsonValue;
}

function exactScalar(json: unknown, type: ScalarType, path: string): unknown {
  const name = ScalarType[type].toLowerCase();
  const text = typeof json === "string" ? json : numberText(json);
  if (name === "bytes" && typeof json === "string") requireBase64(json, path);
  if (["string", "bytes", "bool"].includes(name) || (text === "" && json !== "")) return json;
  const exact = name === "float" || name === "double"
    ? isExactAs(name, text) && (typeof json === "string" ? json : Number(text))
    : integerOf(text)?.toString() ?? false;
  if (exact === false) throw new SchemaError(`${path}: ${excerpt(json)} would change as ${name}`);
  return exact;
}

/** JavaScript takes February 30 for a day in March. */
function requireRealDay(json: unknown, path: string): void {
  const day = typeof json === "string" ? json.slice(0, 10) : "";
  if (new Date(day).toJSON()?.startsWith(day) === false) throw new SchemaError(`${path}: there is no day ${day}`);
}

/** The library skips spaces and drops the bits that are left over, so it takes most plain texts for other bytes. */
function requireBase64(text: string, path: string): void {
  const urlSafe = text.replace(/={1,2}$/, "").replaceAll("+", "-").replaceAll("/", "_");
  const reprinted = Buffer.from(urlSafe, "base64url").toString("base64url");
  if (reprinted !== urlSafe) throw new SchemaError(`${path}: ${excerpt(text)} is not base64`);
}

/** The library ignores what follows the first `s`, as in `1s500ms`. */
function requireDuration(json: unknown, path: string): void {
  if (typeof json !== "string" || /^-?\d+(\.\d{1,9})?s$/.test(json)) return;
  throw new SchemaError(`${path}: ${excerpt(json)} is not a duration such as "1.5s"`);
}

function mapped(json: unknown, convert: (item: unknown, key: string) => unknown): unknown {
  if (Array.isArray(json)) return json.map((item, at) => convert(item, `${at}`));
  if (!isObject(json)) return numberText(json) === "" ? json : Number(numberText(json));
  return Object.fromEntries(Object.entries(json).map(([key, item]) => [key, convert(item, key)]));
}
