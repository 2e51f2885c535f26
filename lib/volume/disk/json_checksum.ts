/**
 * The checksum of JSON files. One flipped bit can leave a file valid, and turn a `retention.ms` of -1 into 1.
 *
 * The last key of the object is `"crc32"`: the CRC-32 of all bytes before that key's line, in hexadecimal. A file
 * without the key, as the Rust implementation or a person writes it, is not checked.
 */

import { Buffer } from "node:buffer";
import { crc32 } from "node:zlib";

export const CHECKSUM_KEY = "crc32";

const PREFIX = `\n  "${CHECKSUM_KEY}": "`;
const SUFFIX = '"\n}\n';
const DIGITS = 8;
const TRAILER_BYTES = PREFIX.length + DIGITS + SUFFIX.length;
const [COMMA, OPENING_BRACE] = Buffer.from(",{");

/** Returns the bytes of a file. `pieces` are a JSON object in UTF-8, without its closing brace. */
export function withChecksum(pieces: readonly Uint8Array[]): Uint8Array {
  const separator = Buffer.from(pieces.at(-1)!.at(-1) === OPENING_BRACE ? "" : ",");
  const bytes = Buffer.concat([...pieces, separator, new Uint8Array(TRAILER_BYTES)]);
  const end = bytes.length - TRAILER_BYTES;
  bytes.write(PREFIX + digitsOf(bytes.subarray(0, end)) + SUFFIX, end);
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** The inverse of {@link withChecksum}. Returns null unless the file ends with the right checksum. */
export function withoutChecksum(bytes: Uint8Array): Uint8Array | null {
  const body = bytes.subarray(0, -TRAILER_BYTES);
  if (String.fromCharCode(...bytes.subarray(-DIGITS - SUFFIX.length, -SUFFIX.length)) !== digitsOf(body)) return null;
  return body.at(-1) === COMMA ? body.subarray(0, -1) : body;
}

function digitsOf(bytes: Uint8Array): string {
  return crc32(bytes).toString(16).padStart(DIGITS, "0");
}
