/**
 * Zigzag varints as records use them (Protocol Buffers' sint32/sint64): little-endian groups of 7 bits.
 */
import { type Int64, toInt64 } from "../../base/int64.ts";

/** Returns the size of `value` (int32) as a varint. */
export function varintSize(value: number): number {
  const zigzag = ((value << 1) ^ (value >> 31)) >>> 0;
  return zigzag < 0x80 ? 1 : zigzag < 0x4000 ? 2 : zigzag < 0x20_0000 ? 3 : zigzag < 0x1000_0000 ? 4 : 5;
}

/** Zigzag encoding doubles a value, so from this magnitude on it needs a bigint. */
const BIG = 2 ** 52;

/** Such a varlong is the same as a varint, which needs no division. */
function isInt32(value: Int64): boolean {
  return typeof value === "number" && (value | 0) === value;
}

function bigZigzag(value: Int64): bigint {
  return (BigInt(value) << 1n) ^ (BigInt(value) >> 63n);
}

/** Returns the size of `value` as a varlong. */
export function varlongSize(value: Int64): number {
  if (isInt32(value)) return varintSize(Number(value));
  if (typeof value === "bigint" || Math.abs(value) >= BIG) return Math.ceil(bigZigzag(value).toString(2).length / 7);
  let zigzag = value < 0 ? -2 * value - 1 : 2 * value;
  let size = 1;
  for (; zigzag >= 0x80; zigzag = Math.floor(zigzag / 0x80)) size++;
  return size;
}

/** Writes `value` (int32) at `at`; returns the position after it. */
export function writeVarint(bytes: Uint8Array, at: number, value: number): number {
  let zigzag = ((value << 1) ^ (value >> 31)) >>> 0;
  for (; zigzag >= 0x80; zigzag >>>= 7) bytes[at++] = (zigzag & 0x7f) | 0x80;
  bytes[at++] = zigzag;
  return at;
}

/** Writes `value` at `at`; returns the position after it. */
export function writeVarlong(bytes: Uint8Array, at: number, value: Int64): number {
  if (isInt32(value)) return writeVarint(bytes, at, Number(value));
  if (typeof value === "bigint" || Math.abs(value) >= BIG) {
    let zigzag = bigZigzag(value);
    for (; zigzag >= 0x80n; zigzag >>= 7n) bytes[at++] = Number(zigzag & 0x7fn) | 0x80;
    bytes[at++] = Number(zigzag);
    return at;
  }
  let zigzag = value < 0 ? -2 * value - 1 : 2 * value;
  for (; zigzag >= 0x80; zigzag = Math.floor(zigzag / 0x80)) bytes[at++] = (zigzag % 0x80) | 0x80;
  bytes[at++] = zigzag;
  return at;
}

/**
 * Reads varints from a byte range. A read past the end, or of an overlong varint, returns 0 and sets `bad`. The flag
 * stays set, so the caller can check it once at the end.
 */
export class VarintReader {
  /** Position of the next byte to read. */
  at: number;
  /** Whether any read has failed. */
  bad = false;

  constructor(readonly bytes: Uint8Array, start = 0, readonly end = bytes.length) {
    this.at = start;
  }

  /** Reads an int32. */
  varint(): number {
    // Most varints have one or two bytes. This part is small enough to be inlined.
    const { bytes, at } = this;
    if (at + 2 > this.end) return this.#anyVarint();
    let value = bytes[at];
    if (value < 0x80) this.at = at + 1;
    else if (bytes[at + 1] < 0x80) {
      value = (value & 0x7f) | (bytes[at + 1] << 7);
      this.at = at + 2;
    } else return this.#anyVarint();
    return (value >> 1) ^ -(value & 1);
  }

  #anyVarint(): number {
    let value = 0;
    for (let shift = 0; shift < 35 && this.at < this.end; shift += 7) {
      const byte = this.bytes[this.at++];
      value |= (byte & 0x7f) << shift;
      if (shift === 28 && byte > 0x0f) break; // more than 32 bits: clients disagree on the value
      if (byte < 0x80) return (value >>> 1) ^ -(value & 1);
    }
    this.bad = true;
    return 0;
  }

  /** Reads an int64. */
  varlong(): Int64 {
    if (this.bytes[this.at] < 0x80) return this.varint();
    const isNegative = (this.bytes[this.at] & 1) === 1;
    let zigzag = 0;
    for (let scale = 1; scale < 2 ** 49 && this.at < this.end; scale *= 0x80) {
      const byte = this.bytes[this.at++];
      zigzag += (byte & 0x7f) * scale;
      if (byte < 0x80) return isNegative ? -(zigzag + 1) / 2 : zigzag / 2;
    }
    return this.#restOfVarlong(BigInt(zigzag));
  }

  /** Continues a varlong after its first 49 bits. */
  #restOfVarlong(zigzag: bigint): Int64 {
    for (let shift = 49n; shift < 64n && this.at < this.end; shift += 7n) {
      const byte = this.bytes[this.at++];
      zigzag = BigInt.asUintN(64, zigzag | BigInt(byte & 0x7f) << shift);
      if (byte < 0x80) return toInt64((zigzag >> 1n) ^ -(zigzag & 1n));
    }
    this.bad = true;
    return 0;
  }

  /** Reads one byte. */
  byte(): number {
    if (this.at < this.end) return this.bytes[this.at++];
    this.bad = true;
    return 0;
  }

  /** Skips `length` bytes. A negative length means null and skips nothing. */
  skip(length: number): void {
    if (length <= 0) return;
    if (length > this.end - this.at) this.bad = true;
    else this.at += length;
  }
}
