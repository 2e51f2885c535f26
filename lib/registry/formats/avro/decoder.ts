/** Avro's binary encoding to JSON. Longs and decimals keep all their digits, and bytes become base64. */

import { Buffer } from "node:buffer";
import { shortestFloat } from "../numbers.ts";
import { type JsonForm, SchemaError, workLimit } from "../parsed_schema.ts";
import { type AvroType, nameOf } from "./types.ts";

const MAX_DECIMAL_BYTES = 32;
const MAX_SCALE = 76;
/** A name from the schema counts as one item for this many characters, since each record repeats the name. */
const CHARACTERS_PER_ITEM = 32;

/** Returns the digits after the point of a decimal, and null for any other type. */
export function scaleOf({ json: { logicalType, scale = 0 } }: AvroType): number | null {
  const isValid = typeof scale === "number" && Number.isInteger(scale) && scale >= 0 && scale <= MAX_SCALE;
  return logicalType === "decimal" && isValid ? scale : null;
}

/** Returns whether JSON could not tell two branches apart. A value of such a union is written as `{"BRANCH": value}`. */
export function isAmbiguous(branches: readonly AvroType[]): boolean {
  const groups = [["int", "long", "float", "double"], ["string", "bytes", "fixed", "enum"], ["record", "map"]];
  const shapeCount = groups.length + ["null", "boolean", "array"].length;
  return branches.length > shapeCount || groups.some((kinds) => branches.filter(({ kind }) => kinds.includes(kind))[1]);
}

/** @throws {SchemaError} */
export function decodeAvro(root: AvroType, bytes: Uint8Array, form: JsonForm = "portable"): string {
  const data = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  // A null takes no bytes, so the size of the data does not bound the result.
  const spend = workLimit("items");
  let position = 0;

  function take(count: number): Buffer {
    if (count < 0 || position + count > data.length) throw new SchemaError("the data ends too early");
    return data.subarray(position, position += count);
  }

  function long(): bigint {
    for (let bits = 0n, shift = 0n; shift < 64n && position < data.length; shift += 7n) {
      const byte = data[position++];
      bits |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return bits >> 1n ^ -(bits & 1n);
    }
    throw new SchemaError("the data ends too early, or has a malformed number");
  }

  function chosen<T>(choices: readonly T[]): T {
    const choice = choices[Number(long())];
    if (choice === undefined) throw new SchemaError("the data names a branch or symbol that does not exist");
    return choice;
  }

  function blocks(item: () => string): string {
    const items: string[] = [];
    for (let count = long(); count !== 0n; count = long()) {
      // A negative count is followed by the block's size in bytes.
      if (count < 0n) long();
      for (let left = Math.abs(Number(count)); left > 0; left--) items.push(item());
    }
    return items.join();
  }

  function quoted(name: string): string {
    const text = JSON.stringify(name);
    spend(Math.floor(text.length / CHARACTERS_PER_ITEM));
    return text;
  }

  const string = () => JSON.stringify(take(Number(long())).toString());
  const real = (value: number) => Number.isFinite(value) ? `${value}` : `"${value}"`;

  function read(type: AvroType): string {
    spend();
    switch (type.kind) {
      case "null":
        return "null";
      case "boolean":
        return `${take(1)[0] !== 0}`;
      case "int":
      case "long":
        return `${long()}`;
      case "float":
        return real(shortestFloat(take(4).readFloatLE()));
      case "double":
        return real(take(8).readDoubleLE());
      case "string":
        return string();
      case "bytes":
      case "fixed": {
        const content = take(type.kind === "fixed" ? type.size : Number(long()));
        const text = bytesText(content, scaleOf(type));
        return form === "typed" && scaleOf(type) !== null && content.length <= MAX_DECIMAL_BYTES ? text : `"${text}"`;
      }
      case "enum":
        return quoted(chosen(type.symbols));
      case "array":
        return `[${blocks(() => read(type.element))}]`;
      case "map":
        return `{${blocks(() => `${string()}:${read(type.element)}`)}}`;
      case "record":
        return `{${type.fields.map((field) => `${quoted(field.name)}:${read(field.type)}`).join()}}`;
      case "union": {
        const branch = chosen(type.branches);
        const isWrapped = branch.kind !== "null" && isAmbiguous(type.branches);
        return isWrapped ? `{${quoted(nameOf(branch))}:${read(branch)}}` : read(branch);
      }
    }
  }

  const json = read(root);
  if (position < data.length) throw new SchemaError("bytes are left over after the data");
  return json;
}

/** Returns a decimal as its digits, and other bytes in base64. */
export function bytesText(bytes: Uint8Array, scale: number | null): string {
  if (scale === null || bytes.length > MAX_DECIMAL_BYTES) return bytes.toBase64();
  const units = BigInt.asIntN(8 * bytes.length, BigInt(`0x0${bytes.toHex()}`));
  const digits = `${units}`.replace(/\d+/, (all) => all.padStart(scale + 1, "0"));
  return scale === 0 ? digits : `${digits.slice(0, -scale)}.${digits.slice(-scale)}`;
}
