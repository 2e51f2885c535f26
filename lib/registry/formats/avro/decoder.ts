/** Avro's binary encoding to JSON. Longs and decimals keep all their digits, and bytes become base64. */

import type { Int64 } from "../../../base/int64.ts";
import { ByteSink } from "../../../protocol/records/byte_sink.ts";
import { addJsonString } from "../../../protocol/records/json_string.ts";
import { VarintReader } from "../../../protocol/records/varint.ts";
import { decimalText, shortestFloat } from "../numbers.ts";
import { type JsonForm, SchemaError, workLimit } from "../parsed_schema.ts";
import { type AvroType, nameOf } from "./types.ts";

const MAX_DECIMAL_BYTES = 32;
const MAX_SCALE = 76;
const TIME_TYPE = /^(date|(time|timestamp|local-timestamp)-(millis|micros|nanos))$/;
/** A name from the schema counts as one item for this many characters, since each record repeats the name. */
const CHARACTERS_PER_ITEM = 32;
/** The kinds that look alike in JSON. The other three are null, boolean and array. */
const LOOKALIKES = [["int", "long", "float", "double"], ["string", "bytes", "fixed", "enum"], ["record", "map"]];
const SHAPE_COUNT = LOOKALIKES.length + 3;

/** Decoding never pauses, so one buffer serves all calls. */
const out = new ByteSink();
const utf8 = new TextDecoder();
const real = new DataView(new ArrayBuffer(8));
/** The names and symbols of each type, in quotes. */
const quotedNames = new WeakMap<AvroType, readonly string[]>();

/** Returns the digits after the point of a decimal, and null for any other type. */
export function scaleOf({ json: { logicalType, scale = 0 } }: AvroType): number | null {
  const isValid = typeof scale === "number" && Number.isInteger(scale) && scale >= 0 && scale <= MAX_SCALE;
  return logicalType === "decimal" && isValid ? scale : null;
}

/** Returns whether JSON could not tell two branches apart. A value of such a union is written as `{"BRANCH": value}`. */
export function isAmbiguous(branches: readonly AvroType[]): boolean {
  return branches.length > SHAPE_COUNT ||
    LOOKALIKES.some((kinds) => branches.filter(({ kind }) => kinds.includes(kind)).length > 1);
}

/** @throws {SchemaError} */
export function decodeAvro(root: AvroType, bytes: Uint8Array, form: JsonForm = "portable"): string {
  const decoder = new AvroDecoder(bytes, form);
  try {
    decoder.read(root);
    if (decoder.at < bytes.length) throw new SchemaError("bytes are left over after the data");
    return utf8.decode(out.written());
  } finally {
    out.clear();
  }
}

/** Reads values, and appends their JSON to {@link out}. */
class AvroDecoder extends VarintReader {
  // A null takes no bytes, so the size of the data does not bound the result.
  readonly #spend = workLimit("items");

  constructor(bytes: Uint8Array, private readonly form: JsonForm) {
    super(bytes);
  }

  read(type: AvroType): void {
    this.#spend();
    switch (type.kind) {
      case "null":
        return out.addText("null");
      case "boolean":
        return out.addText(this.bytes[this.#take(1)] === 0 ? "false" : "true");
      case "int":
      case "long":
        if (this.form === "portable" || !TIME_TYPE.test(`${type.json.logicalType}`)) {
          return out.addText(`${this.#long()}`);
        }
        return out.addText(`{"$time":["${type.json.logicalType}",${this.#long()}]}`);
      case "float":
      case "double": {
        const size = type.kind === "float" ? 4 : 8;
        for (let at = 0, start = this.#take(size); at < size; at++) real.setUint8(at, this.bytes[start + at]);
        const value = size === 4 ? shortestFloat(real.getFloat32(0, true)) : real.getFloat64(0, true);
        return out.addText(Number.isFinite(value) ? `${value}` : `"${value}"`);
      }
      case "string":
        return this.#string();
      case "bytes":
      case "fixed": {
        const content = this.bytes.subarray(
          this.#take(type.kind === "fixed" ? type.size : Number(this.#long())),
          this.at,
        );
        return out.addText(bytesJson(content, type, this.form));
      }
      case "enum":
        return this.#name(namesOf(type)[this.#choice(type.symbols)]);
      case "array":
      case "map":
        return this.#blocks(type.element, type.kind === "map");
      case "record": {
        const names = namesOf(type);
        out.addText("{");
        for (let at = 0; at < names.length; at++) {
          if (at > 0) out.addText(",");
          this.#member(names[at], type.fields[at].type);
        }
        return out.addText("}");
      }
      case "union": {
        const index = this.#choice(type.branches);
        const branch = type.branches[index];
        const names = namesOf(type);
        if (branch.kind === "null" || names.length === 0) return this.read(branch);
        out.addText("{");
        this.#member(names[index], branch);
        return out.addText("}");
      }
    }
  }

  /** Skips `count` bytes, and returns where they start. */
  #take(count: number): number {
    if (count < 0 || this.at + count > this.end) throw new SchemaError("the data ends too early");
    return (this.at += count) - count;
  }

  #long(): Int64 {
    const value = this.varlong();
    if (this.bad) throw new SchemaError("the data ends too early, or has a malformed number");
    return value;
  }

  #choice(choices: readonly unknown[]): number {
    const index = Number(this.#long());
    if (choices[index] === undefined) throw new SchemaError("the data names a branch or symbol that does not exist");
    return index;
  }

  #string(): void {
    addJsonString(out, this.bytes, this.#take(Number(this.#long())), this.at);
  }

  #name(quoted: string): void {
    this.#spend(Math.floor(quoted.length / CHARACTERS_PER_ITEM));
    out.addText(quoted);
  }

  #member(quoted: string, type: AvroType): void {
    this.#name(quoted);
    out.addText(":");
    this.read(type);
  }

  #blocks(element: AvroType, isMap: boolean): void {
    out.addText(isMap ? "{" : "[");
    const start = out.length;
    for (let count; (count = Number(this.#long())) !== 0;) {
      // A negative count is followed by the block's size in bytes.
      if (count < 0) this.#long();
      for (let left = Math.abs(count); left > 0; left--) {
        if (out.length > start) out.addText(",");
        if (isMap) {
          this.#string();
          out.addText(":");
        }
        this.read(element);
      }
    }
    out.addText(isMap ? "}" : "]");
  }
}

/** Returns a record's field names, an enum's symbols, or the branch names of a union that needs them. */
function namesOf(type: AvroType & { kind: "record" | "enum" | "union" }): readonly string[] {
  const known = quotedNames.get(type);
  if (known) return known;
  const names = type.kind === "enum"
    ? type.symbols
    : type.kind === "record"
    ? type.fields.map(({ name }) => name)
    : isAmbiguous(type.branches)
    ? type.branches.map(nameOf)
    : [];
  const quoted = names.map((name) => JSON.stringify(name));
  quotedNames.set(type, quoted);
  return quoted;
}

/** Returns a decimal as its digits, and other bytes in base64. */
export function bytesJson(bytes: Uint8Array, type: AvroType, form?: JsonForm): string {
  const scale = scaleOf(type);
  const isDecimal = scale !== null && bytes.length <= MAX_DECIMAL_BYTES;
  const text = isDecimal ? decimalText(bytes, scale) : bytes.toBase64();
  return form !== "typed" ? `"${text}"` : isDecimal ? text : `{"$bytes":"${text}"}`;
}
