/** JSON to Avro's binary encoding: the reverse of `decoder.ts`. A union's value may always name its branch. */

import { Buffer } from "node:buffer";
import { excerpt, isObject, numberText } from "../json_text.ts";
import { isExactAs } from "../numbers.ts";
import { SchemaError, workLimit } from "../parsed_schema.ts";
import { isAmbiguous, scaleOf } from "./decoder.ts";
import { type AvroType, nameOf } from "./types.ts";

const UUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i;
const UNITS_PER_DAY = new Map<unknown, number>([["time-millis", 864e5], ["time-micros", 864e8]]);

/** A value from `parseJson`, and where it is. In a field's default, bytes are Latin-1 and no branch is named. */
interface Datum {
  readonly value: unknown;
  readonly path: string;
  readonly isDefault: boolean;
}

/** Returns the text of a mismatch, which is built only if no other branch of a union fits. */
type Mismatch = () => string;

/** Encodes values, within one limit of work. */
export class AvroEncoder {
  readonly #spend = workLimit("items");
  /** Numbers and strings are converted at the end. */
  readonly #pieces: (Uint8Array | bigint | string)[] = [];

  /** @param checksOnly whether {@link bytes} is not needed. As in Java, any text then passes as bytes or a symbol. */
  constructor(private readonly checksOnly = false) {}

  /** Appends a value. @throws {SchemaError} that names the field which does not fit */
  add(type: AvroType, datum: Datum): this {
    const mismatch = this.#write(type, datum);
    if (mismatch) throw new SchemaError(mismatch());
    return this;
  }

  bytes(): Uint8Array {
    return Buffer.concat(this.#pieces.flatMap((piece) => {
      if (typeof piece === "string") return [zigzag(BigInt(Buffer.byteLength(piece))), Buffer.from(piece)];
      return [typeof piece === "bigint" ? zigzag(piece) : piece];
    }));
  }

  #write(type: AvroType, datum: Datum): Mismatch | undefined {
    this.#spend();
    const { value, path, isDefault } = datum;
    if (type.kind === "union") return this.#union(type.branches, datum);
    if (type.kind === "record" && isObject(value)) {
      const unknown = new Set(isDefault ? [] : Object.keys(value));
      for (const { name, type: fieldType, json } of type.fields) {
        unknown.delete(name);
        const own = Object.hasOwn(value, name)
          ? { value: value[name], isDefault }
          : { value: json.default, isDefault: true };
        const mismatch = this.#write(fieldType, { ...own, path: `${path}.${name}` });
        if (mismatch) return mismatch;
      }
      return unknown.size === 0 ? undefined : () => `${path}.${[...unknown][0]}: the schema has no such field`;
    }
    if ("element" in type && (type.kind === "map" ? isObject(value) : Array.isArray(value))) {
      const entries = Object.entries(value as object);
      if (entries.length > 0) this.#pieces.push(BigInt(entries.length));
      for (const [key, item] of entries) {
        if (type.kind === "map") this.#pieces.push(key);
        const mismatch = this.#write(type.element, { value: item, isDefault, path: `${path}[${key}]` });
        if (mismatch) return mismatch;
      }
      return void this.#pieces.push(0n);
    }
    if (this.checksOnly && typeof value === "string" && ["bytes", "fixed", "enum"].includes(type.kind)) return;
    const pieces = scalarPieces(type, datum);
    if (!pieces) return () => `${path}: expected ${nameOf(type)}, found ${excerpt(value)}`;
    // Java does not hold defaults to these rules.
    const flaw = isDefault ? null : flawOf(type, value);
    return flaw ? () => `${path}: ${excerpt(value)} ${flaw}` : void this.#pieces.push(...pieces);
  }

  #union(branches: readonly AvroType[], datum: Datum): Mismatch | undefined {
    const entries = isObject(datum.value) && !datum.isDefault ? Object.entries(datum.value) : [];
    const bare = branches.map((branch, index) => ({ branch, index, value: datum.value }));
    const named = bare.filter(({ branch }) => entries.length === 1 && entries[0][0] === nameOf(branch))
      .map((one) => ({ ...one, value: entries[0][1] }));
    const start = this.#pieces.length;
    let closest: Mismatch | undefined;
    for (const { branch, index, value } of isAmbiguous(branches) ? [...named, ...bare] : [...bare, ...named]) {
      this.#pieces.push(BigInt(index));
      const mismatch = this.#write(branch, { ...datum, value });
      if (!mismatch) return;
      if (branch.kind !== "null") closest ??= mismatch;
      this.#pieces.length = start;
    }
    return closest ?? (() => `${datum.path}: no branch of the union fits ${excerpt(datum.value)}`);
  }
}

/** Returns false if the value does not fit. */
function scalarPieces(type: AvroType, datum: Datum): (Uint8Array | bigint | string)[] | false {
  const { value } = datum;
  const number = numberText(value);
  switch (type.kind) {
    case "null":
      return value === null && [];
    case "boolean":
      return typeof value === "boolean" && [Uint8Array.of(Number(value))];
    case "int":
    case "long":
      return /^-?\d{1,19}$/.test(number) && fits(BigInt(number), type.kind === "int" ? 4 : 8) && [BigInt(number)];
    case "float":
    case "double": {
      const text = typeof value === "string" ? value.trim() : number;
      const isNumber = text === "NaN" || (text !== "" && !Number.isNaN(Number(text)));
      return isNumber &&
        [new Uint8Array((type.kind === "float" ? Float32Array : Float64Array).of(Number(text)).buffer)];
    }
    case "string":
      return typeof value === "string" && [value];
    case "enum":
      return typeof value === "string" && type.symbols.includes(value) && [BigInt(type.symbols.indexOf(value))];
    case "bytes":
    case "fixed": {
      const bytes = bytesOf(type, datum);
      return bytes && (type.kind === "fixed" ? bytes.length === type.size && [bytes] : [BigInt(bytes.length), bytes]);
    }
    default:
      return false;
  }
}

/** Returns why readers would get another value than this one, which fits the encoding of its type. Otherwise null. */
function flawOf(type: AvroType, value: unknown): string | null {
  const { kind, json: { logicalType, precision } } = type;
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

function bytesOf(type: AvroType, { value, isDefault }: Datum): Uint8Array | false {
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

function zigzag(value: bigint): Uint8Array {
  const bytes: number[] = [];
  let bits = value << 1n ^ value >> 63n;
  for (; bits >= 0x80n; bits >>= 7n) bytes.push(Number(bits & 0x7fn) | 0x80);
  return Uint8Array.of(...bytes, Number(bits));
}
