/** Field encoding for journal keys and values. Big-endian; a string is its byte length followed by UTF-8. */

import { type Int64, toInt64 } from "../int64.ts";

const utf8 = new TextEncoder();
const text = new TextDecoder("utf-8", { ignoreBOM: true });

export class FieldWriter {
  #bytes = new Uint8Array(128);
  #view = new DataView(this.#bytes.buffer);
  #at = 0;

  int8(value: number): this {
    this.#room(1);
    this.#view.setInt8(this.#at, value);
    this.#at += 1;
    return this;
  }

  int32(value: number): this {
    this.#room(4);
    this.#view.setInt32(this.#at, value);
    this.#at += 4;
    return this;
  }

  int64(value: Int64): this {
    this.#room(8);
    this.#view.setBigInt64(this.#at, BigInt(value));
    this.#at += 8;
    return this;
  }

  /** Writes an integer from 0 to 2³¹ − 1 in one to five bytes. */
  varint(value: number): this {
    this.#room(5);
    for (; value > 0x7f; value >>>= 7) this.#bytes[this.#at++] = (value & 0x7f) | 0x80;
    this.#bytes[this.#at++] = value;
    return this;
  }

  /** Writes a UUID, given in canonical form, as 16 bytes. */
  uuid(value: string): this {
    this.#room(16);
    const hex = value.replaceAll("-", "");
    for (let at = 0; at < 32; at += 2) this.#bytes[this.#at++] = parseInt(hex.slice(at, at + 2), 16);
    return this;
  }

  bytes(value: Uint8Array | null): this {
    this.int32(value === null ? -1 : value.length);
    if (value === null) return this;
    this.#room(value.length);
    this.#bytes.set(value, this.#at);
    this.#at += value.length;
    return this;
  }

  string(value: string | null): this {
    return this.bytes(value === null ? null : utf8.encode(value));
  }

  finish(): Uint8Array {
    return this.#bytes.slice(0, this.#at);
  }

  #room(count: number): void {
    if (this.#at + count <= this.#bytes.length) return;
    const grown = new Uint8Array(Math.max(this.#bytes.length * 2, this.#at + count));
    grown.set(this.#bytes);
    this.#bytes = grown;
    this.#view = new DataView(grown.buffer);
  }
}

/** Reads the output of {@link FieldWriter}. @throws {RangeError} from every method if the input is truncated */
export class FieldReader {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  int8(): number {
    return this.#view.getInt8(this.#advance(1));
  }

  int32(): number {
    return this.#view.getInt32(this.#advance(4));
  }

  /** Reads an element count. It cannot exceed the remaining bytes, since each element takes at least one. */
  count(): number {
    const count = this.int32();
    if (count < 0 || count > this.#bytes.length - this.#at) throw new RangeError(`invalid element count ${count}`);
    return count;
  }

  int64Exact(): Int64 {
    return toInt64(this.#view.getBigInt64(this.#advance(8)));
  }

  /** Reads an integer that was written from a number. */
  int64(): number {
    return Number(this.#view.getBigInt64(this.#advance(8)));
  }

  varint(): number {
    let value = 0;
    for (let shift = 0; shift < 35; shift += 7) {
      const byte = this.#bytes[this.#advance(1)];
      value += (byte & 0x7f) * 2 ** shift;
      if (byte < 0x80) return value;
    }
    throw new RangeError("varint is too long");
  }

  uuid(): string {
    const start = this.#advance(16);
    const hex = Array.from(this.#bytes.subarray(start, start + 16), (byte) => byte.toString(16).padStart(2, "0")).join(
      "",
    );
    return hex.replace(/(.{8})(.{4})(.{4})(.{4})(.{12})/, "$1-$2-$3-$4-$5");
  }

  bytes(): Uint8Array | null {
    const length = this.int32();
    if (length < 0) return null;
    const start = this.#advance(length);
    return this.#bytes.slice(start, start + length);
  }

  string(): string | null {
    const bytes = this.bytes();
    return bytes === null ? null : text.decode(bytes);
  }

  #advance(count: number): number {
    const start = this.#at;
    if (start + count > this.#bytes.length) throw new RangeError(`input truncated at byte ${this.#bytes.length}`);
    this.#at += count;
    return start;
  }
}
