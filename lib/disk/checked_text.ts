/**
 * The checksum of JSON files. One flipped bit can leave a file valid, and turn a `retention.ms` of -1 into 1.
 *
 * The last line is the CRC-32 of all before it: 32 spaces (0) and tabs (1), the highest bit first. That is white space
 * to any JSON parser, so earlier versions read the file, and drop the line when they change it. A file without such a
 * line is not checked.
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
  const bytes = encoder.encode(`${text}${" ".repeat(BITS)}\n`);
  const end = bytes.length - BITS - 1;
  const crc = crc32(bytes.subarray(0, end));
  for (let bit = 0; bit < BITS; bit++) if (crc << bit < 0) bytes[end + bit] = TAB;
  return bytes;
}

/** Returns the text of a file, without its checksum. @throws {WrongChecksum} @throws {TypeError} unless it is UTF-8 */
export function decodeChecked(bytes: Uint8Array): string {
  const end = bytes.length - BITS - 1;
  const line = bytes.subarray(end, -1);
  const isChecked = bytes[end - 1] === NEWLINE && line.every((byte) => byte === SPACE || byte === TAB);
  if (!isChecked) return decoder.decode(bytes);
  const crc = line.reduce((bits, byte) => bits * 2 + Number(byte === TAB), 0);
  if (crc !== crc32(bytes.subarray(0, end))) throw new WrongChecksum("the file was damaged or edited");
  return decoder.decode(bytes.subarray(0, end));
}
