/** Field encoding for journal keys and values. Big-endian; a string is its byte length followed by UTF-8. */

import { type Int64, toInt64 } from "../../base/int64.ts";

const utf8 = new TextEncoder();
const text = new TextDecoder("utf-8", { ignoreBOM: true });

const SCRATCH_BYTES = 1024;

/** The memory of the writer that finished last. Allocating it costs more than writing a small entry. */
let spareBytes: Uint8Array | null = null;
let spareView: DataView | null = null;

/** Builds one key or value. */
export class FieldWriter {
  #bytes = spareBytes ?? new Uint8Array(SCRATCH_BYTES);
  #view = spareView ?? new DataView(this.#bytes.buffer);
  #at = 0;

  constructor() {
    spareBytes = spareView = null;
  }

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
    if (value === null) return this.bytes(null);
    this.#room(4 + value.length);
    // Most strings are short and ASCII, for which the encoder is slow.
    for (let index = 0; index < value.length; index++) {
      const code = value.charCodeAt(index);
      if (code > 0x7f) return this.bytes(utf8.encode(value));
      this.#bytes[this.#at + 4 + index] = code;
    }
    this.int32(value.length);
    this.#at += value.length;
    return this;
  }

  /** Returns the bytes. The writer must not be used afterwards. */
  finish(): Uint8Array {
    if (this.#bytes.length === SCRATCH_BYTES) {
      spareBytes = this.#bytes;
      spareView = this.#view;
    }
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

  /** Whether all fields were read. An entry of an earlier version ends before the fields that were added since. */
  get isAtEnd(): boolean {
    return this.#at === this.#bytes.length;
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
