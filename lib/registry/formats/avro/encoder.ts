/**
 * JSON to Avro's binary encoding: the reverse of `decoder.ts`. A union's value may always name its branch.
 *
 * The JSON of Avro's specification has one character for each byte, and such text may also be base64 or a number. That
 * form names all branches, so a value that names one needlessly, and has bytes as text, is refused unless the form is given.
 */

import { Buffer } from "node:buffer";
import type { Int64 } from "../../../base/int64.ts";
import { ByteSink } from "../../../protocol/records/byte_sink.ts";
import { varlongSize, writeVarlong } from "../../../protocol/records/varint.ts";
import { excerpt, isObject, type JsonObject, numberText } from "../json_text.ts";
import { isExactAs } from "../numbers.ts";
import { SchemaError, workLimit } from "../parsed_schema.ts";
import { isAmbiguous, scaleOf } from "./decoder.ts";
import { timeFormOf, unitsOfTime } from "./times.ts";
import { type AvroField, type AvroType, nameOf } from "./types.ts";

const UUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i;
const UNITS_PER_DAY = new Map<unknown, number>([["time-millis", 864e5], ["time-micros", 864e8]]);
const MAX_VARLONG_BYTES = 10;

/** Encoding never pauses, so one buffer serves all encoders. */
const out = new ByteSink();
const real = new DataView(new ArrayBuffer(8));
const realBytes = { float: new Uint8Array(real.buffer, 0, 4), double: new Uint8Array(real.buffer) };

/** A value from `parseJson`, and where it is. In a field's default, bytes are Latin-1 and no branch is named. */
interface Datum {
  readonly value: unknown;
  readonly path: string;
  readonly isDefault: boolean;
}

/** Returns what follows a value's path in the text of a mismatch. That is built only if no other branch of a union fits. */
type Mismatch = () => string;

/** Encodes values, within one limit of work. */
export class AvroEncoder {
  readonly #spend = workLimit("items");

  #namesBranch = false;
  #bytesText: string | undefined;

  /** @param form `checks` if the bytes are not needed. As in Java, any text then passes as bytes or a symbol. */
  constructor(private readonly form: "portable" | "avroJson" | "checks") {}

  /** @throws {SchemaError} that names the field which does not fit */
  encode(type: AvroType, { value, path, isDefault }: Datum): Uint8Array {
    try {
      const mismatch = this.#write(type, value, isDefault);
      if (this.form === "portable" && this.#namesBranch && this.#bytesText !== undefined) {
        throw new SchemaError(
          `${path}: ${
            excerpt(this.#bytesText)
          } is ambiguous. If this is Avro's own JSON, with one character for each ` +
            "byte, give --avro-json; otherwise leave out the names of the unions' branches",
        );
      }
      if (mismatch) throw new SchemaError(path + mismatch());
      return out.take();
    } finally {
      out.clear();
    }
  }

  #write(type: AvroType, value: unknown, isDefault: boolean): Mismatch | undefined {
    this.#spend();
    if (type.kind === "union") return this.#union(type.branches, value, isDefault);
    if (type.kind === "record" && isObject(value)) return this.#record(type.fields, value, isDefault);
    if ((type.kind === "map" && isObject(value)) || (type.kind === "array" && Array.isArray(value))) {
      const entries = Object.entries(value);
      if (entries.length > 0) addLong(entries.length);
      for (const [key, item] of entries) {
        if (type.kind === "map") addString(key);
        const mismatch = this.#write(type.element, item, isDefault);
        if (mismatch) return within(`[${key}]`, mismatch);
      }
      return void addLong(0);
    }
    const isBytesText = (type.kind === "bytes" || type.kind === "fixed") && typeof value === "string";
    if (this.form === "checks" && (isBytesText || (type.kind === "enum" && typeof value === "string"))) return;
    if (isBytesText && !isDefault && value !== "") this.#bytesText ??= value;
    // Such bytes are spelled as in a default. Java does not hold defaults to the rules of `flawOf`.
    const isLiteral = isDefault || (isBytesText && this.form === "avroJson");
    if (isLiteral && !isDefault && /[^\0-\xff]/.test(`${value}`)) return () => `: ${excerpt(value)} is not bytes`;
    if (!addScalar(type, value, isLiteral)) return unexpected(type, value, isDefault);
    const flaw = isLiteral ? null : flawOf(type, value);
    return flaw ? () => `: ${excerpt(value)} ${flaw}` : undefined;
  }

  #record(fields: readonly AvroField[], value: JsonObject, isDefault: boolean): Mismatch | undefined {
    const keys = Object.keys(value);
    let given = 0;
    for (const { name, type, json } of fields) {
      // Most values have their fields in the order of the schema.
      const isGiven = keys[given] === name || Object.hasOwn(value, name);
      if (isGiven) given++;
      const mismatch = isGiven ? this.#write(type, value[name], isDefault) : this.#write(type, json.default, true);
      if (mismatch) return within(`.${name}`, mismatch);
    }
    if (isDefault || keys.length === given) return;
    return () => {
      const known = new Set(fields.map(({ name }) => name));
      return `.${keys.find((key) => !known.has(key))}: the schema has no such field`;
    };
  }

  #union(branches: readonly AvroType[], given: unknown, isDefault: boolean): Mismatch | undefined {
    const start = out.length;
    let closest: Mismatch | undefined;
    for (const { index, value } of candidatesOf(branches, given, isDefault)) {
      addLong(index);
      const mismatch = this.#write(branches[index], value, isDefault);
      if (value !== given && !isAmbiguous(branches)) this.#namesBranch = true;
      if (!mismatch) return;
      if (branches[index].kind !== "null") closest ??= mismatch;
      out.length = start;
    }
    return closest ?? (() => `: no branch of the union fits ${excerpt(given)}`);
  }
}

/** Returns the branches that a value may be meant for, the likeliest first, each with what it would hold. */
function candidatesOf(branches: readonly AvroType[], value: unknown, isDefault: boolean) {
  const bare = branches.map((_, index) => ({ index, value }));
  // Text is a time only if no branch takes it as it is.
  const isTime = ({ index }: { index: number }) => Number(timeFormOf(branches[index]) !== null);
  if (typeof value === "string" && bare.some(isTime)) return bare.sort((a, b) => isTime(a) - isTime(b));
  const entries = isObject(value) && !isDefault ? Object.entries(value) : [];
  if (entries.length !== 1) return bare;
  const named = bare.filter(({ index }) => entries[0][0] === nameOf(branches[index]))
    .map(({ index }) => ({ index, value: entries[0][1] }));
  return isAmbiguous(branches) ? [...named, ...bare] : [...bare, ...named];
}

function within(step: string, mismatch: Mismatch): Mismatch {
  return () => step + mismatch();
}

function unexpected(type: AvroType, value: unknown, isDefault: boolean): Mismatch {
  return () => {
    const timeForm = isDefault ? null : timeFormOf(type);
    return `: expected ${nameOf(type)}${timeForm ? ` or ${timeForm}` : ""}, found ${excerpt(value)}`;
  };
}

/** Appends a value that has no parts. Returns false if it does not fit. */
function addScalar(type: AvroType, value: unknown, isDefault: boolean): boolean {
  switch (type.kind) {
    case "null":
      return value === null;
    case "boolean":
      if (typeof value !== "boolean") return false;
      out.addByte(Number(value));
      return true;
    case "int":
    case "long": {
      const integer = typeof value === "string" && !isDefault ? unitsOfTime(type, value) : integerOf(value);
      const limit = type.kind === "int" ? 2 ** 31 : 2 ** 63;
      if (integer === null || integer < -limit || integer >= limit) return false;
      addLong(integer);
      return true;
    }
    case "float":
    case "double": {
      const number = realOf(value);
      if (number === null) return false;
      if (type.kind === "float") real.setFloat32(0, number, true);
      else real.setFloat64(0, number, true);
      out.add(realBytes[type.kind]);
      return true;
    }
    case "string":
      if (typeof value !== "string") return false;
      addString(value);
      return true;
    case "enum": {
      const index = type.symbols.indexOf(value as string);
      if (index < 0) return false;
      addLong(index);
      return true;
    }
    case "bytes":
    case "fixed": {
      const bytes = bytesOf(type, value, isDefault);
      if (!bytes || (type.kind === "fixed" && bytes.length !== type.size)) return false;
      if (type.kind === "bytes") addLong(bytes.length);
      out.add(bytes);
      return true;
    }
    default:
      return false;
  }
}

/** Returns null unless a value is a number, or a string that holds one. */
function realOf(value: unknown): number | null {
  if (typeof value === "number") return value;
  const text = typeof value === "string" ? value.trim() : numberText(value);
  return text === "" || (text !== "NaN" && Number.isNaN(Number(text))) ? null : Number(text);
}

/** Returns null unless a value is written as an integer. */
function integerOf(value: unknown): Int64 | null {
  if (Number.isSafeInteger(value)) return value as number;
  const text = numberText(value);
  return /^-?\d{1,19}$/.test(text) ? BigInt(text) : null;
}

function addLong(value: Int64): void {
  out.length = writeVarlong(out.withRoom(MAX_VARLONG_BYTES), out.length, value);
}

function addString(text: string): void {
  // The length comes first. It is taken to be that of ASCII, and the text is written again if that was wrong.
  const start = out.length;
  addLong(text.length);
  out.addText(text);
  const size = out.length - start - varlongSize(text.length);
  if (size === text.length) return;
  out.length = start;
  addLong(size);
  out.addText(text);
}

/** Returns why readers would get another value than this one, which fits the encoding of its type. Otherwise null. */
function flawOf(type: AvroType, value: unknown): string | null {
  const { kind, json: { logicalType, precision } } = type;
  // `parseJson` keeps a number as a double only if that has all its digits.
  const isExact = kind === "double" ? typeof value === "number" : kind !== "float" && logicalType === undefined;
  if (isExact) return null;
  const text = typeof value === "string" ? value : numberText(value);
  const scale = scaleOf(type);
  if (kind === "float" || kind === "double") return isExactAs(kind, text) ? null : `would change as a ${kind}`;
  if (kind === "string") return logicalType === "uuid" && !UUID.test(text) ? "is not a UUID" : null;
  if ((kind === "bytes" || kind === "fixed") && scale !== null) {
    const isTooLong = /^-?0*(\d*)/.exec(text)![1].length + scale > Number(precision);
    return isTooLong ? `has too many digits for decimal(${precision},${scale})` : null;
  }
  const unitsPerDay = UNITS_PER_DAY.get(logicalType);
  return unitsPerDay && (Number(text) < 0 || Number(text) >= unitsPerDay) ? "is not a time of day" : null;
}

function bytesOf(type: AvroType, value: unknown, isDefault: boolean): Uint8Array | false {
  if (isDefault) return typeof value === "string" && Buffer.from(value, "latin1");
  const scale = scaleOf(type);
  if (scale === null) {
    const bytes = typeof value === "string" && Buffer.from(value, "base64");
    return bytes && bytes.toString("base64") === value && bytes;
  }
  const [, whole, fraction = ""] =
    /^(-?\d+)(?:\.(\d+))?$/.exec(typeof value === "string" ? value : numberText(value)) ?? [];
  if (whole === undefined || fraction.length > scale) return false;
  const units = BigInt(whole + fraction.padEnd(scale, "0"));
  let size = type.kind === "fixed" ? type.size : 1;
  while (!fits(units, size)) size++;
  return Buffer.from(BigInt.asUintN(8 * size, units).toString(16).padStart(2 * size, "0"), "hex");
}

function fits(value: bigint, bytes: number): boolean {
  return BigInt.asIntN(8 * bytes, value) === value;
}
