/** Avro to JSON. Longs and decimals keep all their digits, and bytes become base64. */

import { Buffer } from "node:buffer";
import avro from "avsc";
import { exactJson } from "../../../../base/int64.ts";

interface Readable {
  _read(tap: { pos: number; readLong(): number }): unknown;
}

const MAX_ITEMS = 1 << 20;
const MAX_DECIMAL_BYTES = 32;
const MAX_SCALE = 76;
let itemsLeft = 0;

function spend(items: number): void {
  itemsLeft -= items;
  if (!(itemsLeft >= 0)) throw new Error(`more than ${MAX_ITEMS} items`);
}

// avsc trusts the declared length of an array or map and has no limit, so a few bytes could fill the memory.
for (const [type, items] of [[avro.types.ArrayType, "itemsType"], [avro.types.MapType, "valuesType"]] as const) {
  const prototype = type.prototype as unknown as Readable & Record<typeof items, Readable>;
  const read = prototype._read;
  prototype._read = function (tap) {
    // The first block is counted before it is allocated, and later blocks item by item.
    const { pos } = tap;
    let counted = Math.abs(tap.readLong());
    tap.pos = pos;
    spend(counted);
    const _read = () => {
      if (counted-- <= 0) spend(1);
      return this[items]._read(tap);
    };
    return read.call({ [items]: { _read } }, tap);
  };
}

// Fields count too. A null takes no bytes, and avsc reads on past the end of the data.
const records = avro.types.RecordType.prototype as unknown as { fields: unknown[]; _createReader(): Readable["_read"] };
const createReader = records._createReader;
records._createReader = function () {
  const read = createReader.call(this);
  return (tap) => {
    spend(this.fields.length);
    return read(tap);
  };
};

const long = avro.types.LongType.__with({
  fromBuffer: (bytes: Buffer) => bytes.readBigInt64LE(),
  toBuffer: (value: bigint) => Buffer.from(BigInt64Array.of(value).buffer),
  fromJSON: BigInt,
  toJSON: Number,
  isValid: (value: unknown) => typeof value === "bigint",
  compare: (a: bigint, b: bigint) => Math.sign(Number(a - b)),
});

/** An amount, as text with all its digits. */
class Decimal extends avro.types.LogicalType {
  readonly #scale: number;

  constructor(schema: avro.Schema, options?: unknown) {
    super(schema, options);
    this.#scale = Object(schema).scale ?? 0;
  }

  override _fromValue(bytes: Buffer): unknown {
    const scale = this.#scale;
    if (bytes.length > MAX_DECIMAL_BYTES || !(scale >= 0 && scale <= MAX_SCALE)) return bytes;
    const units = BigInt.asIntN(8 * bytes.length, BigInt(`0x0${bytes.toString("hex")}`));
    const digits = `${units}`.replace(/\d+/, (all) => all.padStart(scale + 1, "0"));
    return scale === 0 ? digits : `${digits.slice(0, -scale)}.${digits.slice(-scale)}`;
  }
}

function plain(value: unknown): unknown {
  if (Buffer.isBuffer(value)) return value.toString("base64");
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, one]) => [name, plain(one)]));
}

/** Returns the decoder for the last schema, which may use the types of the others. */
export function avroDecoder(schemas: readonly string[]): (data: Buffer) => string {
  const typeHook = (schema: unknown) => (Object(schema).type ?? schema) === "long" ? long : undefined;
  const options = { registry: {}, typeHook, logicalTypes: { decimal: Decimal } };
  // Decoding never uses defaults, and compiling nested defaults takes exponential memory.
  const parse = (schema: string) => JSON.parse(schema, (key, value) => key === "default" ? undefined : value);
  const type = schemas.map((schema) => avro.Type.forSchema(parse(schema), options)).at(-1)!;
  return (data) => {
    itemsLeft = MAX_ITEMS;
    return exactJson(plain(type.fromBuffer(data)));
  };
}
