/**
 * Readers for primitive types that need more than one DataView call, used by generated and hand-written decoders.
 * Callers must check bounds unless a function documents otherwise.
 */

import { Buffer } from "node:buffer";
import { MalformedFrame } from "./malformed_frame.ts";
import { ZERO_UUID } from "./schema.ts";

/** No header has tagged fields yet, and skipping millions would hold up other clients. */
const MAX_SKIPPED_FIELDS = 1024;

/** The longest string that the protocol carries. */
export const MAX_STRING_BYTES = 0x7fff;
/** Strings up to this size are read in a loop, which is faster than calling TextDecoder. */
const SHORT_STRING_BYTES = 24;

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
const hex = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, "0"));

/** A read position, advanced by variable-length reads. */
export interface Cursor {
  position: number;
  /** Returns another limit of elements. Called only for a large message. */
  readonly maxElements?: () => number | undefined;
  /** Set by a decoder: what the message counts towards the limit of elements. */
  elements?: number;
}

/** Reads `length` bytes of UTF-8 at `position`. @throws {MalformedFrame} if the result could not be encoded again */
export function readText(bytes: Uint8Array, position: number, length: number): string {
  const end = position + length;
  if (length > SHORT_STRING_BYTES) {
    const text = decoder.decode(bytes.subarray(position, end));
    // An invalid byte becomes U+FFFD, which takes three. If that were stored, responses to others could not be encoded.
    if (3 * length <= MAX_STRING_BYTES || Buffer.byteLength(text) <= MAX_STRING_BYTES) return text;
    throw new MalformedFrame("a long string is not valid UTF-8", position);
  }
  let text = "";
  let index = position;
  // Reading four bytes at a time halves the cost for typical names.
  for (; index + 4 <= end; index += 4) {
    const a = bytes[index], b = bytes[index + 1], c = bytes[index + 2], d = bytes[index + 3];
    if ((a | b | c | d) > 127) return decoder.decode(bytes.subarray(position, end));
    text += String.fromCharCode(a, b, c, d);
  }
  for (; index < end; index++) {
    const byte = bytes[index];
    if (byte > 127) return decoder.decode(bytes.subarray(position, end));
    text += String.fromCharCode(byte);
  }
  return text;
}

/** Reads 16 bytes at `position` as a UUID in canonical text. */
export function readUuid(bytes: Uint8Array, position: number): string {
  const b = bytes;
  const p = position;
  const text = hex[b[p]] + hex[b[p + 1]] + hex[b[p + 2]] + hex[b[p + 3]] + "-" + hex[b[p + 4]] + hex[b[p + 5]] + "-" +
    hex[b[p + 6]] + hex[b[p + 7]] + "-" + hex[b[p + 8]] + hex[b[p + 9]] + "-" + hex[b[p + 10]] + hex[b[p + 11]] +
    hex[b[p + 12]] + hex[b[p + 13]] + hex[b[p + 14]] + hex[b[p + 15]];
  return text === ZERO_UUID ? ZERO_UUID : text;
}

/**
 * Reads the rest of an unsigned varint whose first byte, `first`, has its continuation bit set; moves `cursor`.
 *
 * @throws MalformedFrame when the varint does not fit 32 bits.
 * @throws RangeError when the varint is truncated.
 */
export function readVarintRest(view: DataView, cursor: Cursor, first: number): number {
  let value = first & 127;
  let weight = 128;
  for (let count = 1; count < 5; count++) {
    const byte = view.getUint8(cursor.position);
    cursor.position += 1;
    value += (byte & 127) * weight;
    if (byte < 128) {
      if (value > 0xffffffff) break;
      return value;
    }
    weight *= 128;
  }
  throw new MalformedFrame("a varint does not fit 32 bits", cursor.position);
}

/** Reads an unsigned varint and moves `cursor`; throws as {@link readVarintRest} does. */
export function readVarint(view: DataView, cursor: Cursor): number {
  const first = view.getUint8(cursor.position);
  cursor.position += 1;
  return first < 128 ? first : readVarintRest(view, cursor, first);
}

/**
 * Skips a section of tagged fields (KIP-482) and moves `cursor`; checks bounds.
 *
 * @throws MalformedFrame when a field claims more bytes than are left.
 * @throws RangeError when the section is truncated.
 */
export function skipTaggedFields(view: DataView, cursor: Cursor): void {
  const count = readVarint(view, cursor);
  if (count > MAX_SKIPPED_FIELDS) throw new MalformedFrame(`${count} tagged fields`, cursor.position);
  for (let left = count; left > 0; left--) {
    readVarint(view, cursor);
    const size = readVarint(view, cursor);
    if (size > view.byteLength - cursor.position) {
      throw new MalformedFrame(`a tagged field claims ${size} bytes`, cursor.position);
    }
    cursor.position += size;
  }
}
