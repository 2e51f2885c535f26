/**
 * The checksum of JSON files. One flipped bit can leave a file valid, and turn a `retention.ms` of -1 into 1.
 *
 * The last line is the CRC-32 of all before it: 32 spaces (0) and tabs (1), the highest bit first. That is white space
 * to any JSON parser. A file without such a line, as the Rust system or a person writes it, is not checked.
 */

import { crc32 } from "node:zlib";

const BITS = 32;
const [SPACE, TAB, NEWLINE] = [0x20, 0x09, 0x0a];

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true });

/** A text does not match its checksum. */
export class WrongChecksum extends Error {
  override readonly name = "WrongChecksum";
}

/** Encodes a text that ends with a newline as UTF-8, followed by its checksum. */
export function encodeChecked(text: string): Uint8Array {
  return joinChecked([encoder.encode(text)]);
}

/** Like {@link encodeChecked}, for a text that is already encoded, in pieces. */
export function joinChecked(pieces: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(pieces.reduce((sum, { length }) => sum + length, BITS + 1));
  let end = 0;
  for (const piece of pieces) {
    bytes.set(piece, end);
    end += piece.length;
  }
  const crc = crc32(bytes.subarray(0, end));
  for (let bit = 0; bit < BITS; bit++) bytes[end + bit] = crc << bit < 0 ? TAB : SPACE;
  bytes[end + BITS] = NEWLINE;
  return bytes;
}

/** Returns the text of a file, without its checksum. @throws {WrongChecksum} @throws {TypeError} unless it is UTF-8 */
export function decodeChecked(bytes: Uint8Array): string {
  return decoder.decode(checkedContent(bytes));
}

/** Returns the bytes of a file, without its checksum. @throws {WrongChecksum} */
export function checkedContent(bytes: Uint8Array): Uint8Array {
  const end = bytes.length - BITS - 1;
  const line = bytes.subarray(end, -1);
  const isChecked = bytes[end - 1] === NEWLINE && line.every((byte) => byte === SPACE || byte === TAB);
  if (!isChecked) return bytes;
  const crc = line.reduce((bits, byte) => bits * 2 + Number(byte === TAB), 0);
  if (crc !== crc32(bytes.subarray(0, end))) throw new WrongChecksum("the file was damaged or edited");
  return bytes.subarray(0, end);
}
