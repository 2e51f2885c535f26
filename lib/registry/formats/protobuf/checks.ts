/** The rules of protoc without which a consumer could not load a schema, or would misread its data. */

import { fromText } from "@bufbuild/protobuf/txtpb";
import * as wkt from "@bufbuild/protobuf/wkt";
import { SchemaError } from "../parsed_schema.ts";
import type { Part } from "./declarations.ts";
import { FieldLabel, FieldType } from "./parser.ts";

/** Protobuf keeps these field numbers for itself. */
const IMPLEMENTATION_RANGE = { start: 19_000, end: 20_000 };

const WRAPPERS = [
  [/^(S?INT|SFIXED)32$/, wkt.Int32ValueSchema],
  [/^(S?INT|SFIXED)64$/, wkt.Int64ValueSchema],
  [/32$/, wkt.UInt32ValueSchema],
  [/64$/, wkt.UInt64ValueSchema],
  [/FLOAT|DOUBLE/, wkt.DoubleValueSchema],
  [/BOOL/, wkt.BoolValueSchema],
  [/STRING/, wkt.StringValueSchema],
  [/BYTES/, wkt.BytesValueSchema],
] as const;

/** Checks a part whose standard options are set. @throws {SchemaError} */
export function checkPart(part: Part, isProto3: boolean): void {
  if ("field" in part) {
    if (isProto3 && part.extensionRange.length > 0) throw new SchemaError("proto3 has no extension ranges");
    checkReserved(part.field, [IMPLEMENTATION_RANGE, ...part.reservedRange, ...part.extensionRange], part.reservedName);
    checkDistinct(part.field, "number", ({ number }) => number);
    if (isProto3) checkDistinct(part.field, "JSON name", ({ jsonName }) => jsonName);
  } else if ("value" in part) {
    if (part.value.length === 0) throw new SchemaError("an enum needs a value");
    if (isProto3 && part.value[0].number !== 0) throw new SchemaError("the first value of an enum must be 0 in proto3");
    checkReserved(part.value, part.reservedRange.map(({ start, end }) => ({ start, end: end + 1 })), part.reservedName);
    if (!part.options?.allowAlias) checkDistinct(part.value, "number", ({ number }) => number);
  }
}

/** Converts a written default to its form in a descriptor. `type` is the field's enum or message. @throws {Error} */
export function defaultValueOf(field: wkt.FieldDescriptorProto, type: Part | undefined, written: string): string {
  if (field.label === FieldLabel.REPEATED) throw new SchemaError("a repeated field has no default");
  if (type && "value" in type && type.value.some(({ name }) => name === written)) return written;
  const wrapper = WRAPPERS.find(([pattern]) => pattern.test(FieldType[field.type]))?.[1];
  if (!wrapper) throw new SchemaError(`the default ${written} does not fit the type`);
  const { value } = fromText(wrapper, `value: ${written}`);
  if (typeof value === "number") return `${value}`.replace("Infinity", "inf").toLowerCase();
  if (!(value instanceof Uint8Array)) return `${value}`;
  return Array.from(value, (byte) => String.fromCharCode(byte)).join("")
    .replace(/[^ -~]|["'\\]/g, (one) => `\\${one.charCodeAt(0).toString(8).padStart(3, "0")}`);
}

function checkReserved(
  members: readonly { name: string; number: number }[],
  ranges: readonly { start: number; end: number }[],
  names: readonly string[],
): void {
  for (const { name, number } of members) {
    if (names.includes(name)) throw new SchemaError(`the name ${name} is reserved`);
    if (ranges.some(({ start, end }) => start <= number && number < end)) {
      throw new SchemaError(`the number ${number} of ${name} is reserved`);
    }
  }
}

function checkDistinct<T extends { name: string }>(members: readonly T[], what: string, keyOf: (member: T) => unknown) {
  for (const [key, [first, second]] of Map.groupBy(members, keyOf)) {
    if (second) throw new SchemaError(`${first.name} and ${second.name} both have the ${what} ${key}`);
  }
}
