/**
 * The one place where people's files become text: UTF-8, or what a byte order mark says. Nothing is guessed. Modules that
 * every broker loads import this one lazily.
 */

import { Buffer, isUtf8 } from "node:buffer";
import { getBOMEncoding, legacyHookDecode } from "@exodus/bytes/encoding-lite.js";
import { ByteSearch } from "./byte_search.ts";

const LF = 0x0a;
const CR = 0x0d;
const LONGEST_MARK_BYTES = 3;

/** Decodes a whole file. @throws {SyntaxError} that names the line, but not the file */
export function decodeText(bytes: Uint8Array): string {
  const text = legacyHookDecode(bytes);
  // U+FFFD stands for what did not decode. NUL is in binary files, and in UTF-16 without its mark.
  const at = text.search(/[\0\ufffd]/);
  if (at < 0) return text;
  const line = text.slice(0, at).split("\n").length;
  throw new SyntaxError(`line ${line} is not UTF-8 text; save the file in that encoding`);
}

/** Decodes a file that may be PEM. Only its blocks count, so the notes between them may hold any bytes. */
export function decodePem(bytes: Uint8Array): string {
  return legacyHookDecode(bytes);
}

/**
 * Yields a stream of text as UTF-8 without a byte order mark. UTF-8 is only checked, which is much faster than decoding
 * it. No chunk ends within a character or a CRLF.
 * @throws {SyntaxError} after the last line that is text, so that the caller can count the lines
 */
export async function* utf8Chunks(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer> {
  let held: Buffer = Buffer.alloc(0);
  for await (const chunk of transcoded(chunks)) {
    const bytes = held.length === 0 ? chunk : Buffer.concat([held, chunk]);
    const end = bytes.length - unfinishedBytes(bytes);
    yield* checked(bytes.subarray(0, end));
    held = bytes.subarray(end);
  }
  yield* checked(held);
}

async function* transcoded(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer> {
  // `checked` refuses NUL, and finds its line.
  const encoded = (text: string) => Buffer.from(text.replaceAll("\ufffd", "\0"));
  let head: Buffer | null = Buffer.alloc(0);
  let decoder: TextDecoder | undefined;
  for await (const chunk of chunks) {
    let bytes = Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length);
    if (head !== null) {
      bytes = head = Buffer.concat([head, bytes]);
      // A mark has no ASCII, so a typed line never waits here.
      if (head.length < LONGEST_MARK_BYTES && head.every((byte) => byte >= 0x80)) continue;
      head = null;
      const encoding = getBOMEncoding(bytes);
      if (encoding === "utf-8") bytes = bytes.subarray(LONGEST_MARK_BYTES);
      else if (encoding !== null) decoder = new TextDecoder(encoding);
    }
    yield decoder ? encoded(decoder.decode(bytes, { stream: true })) : bytes;
  }
  yield encoded(head === null ? decoder?.decode() ?? "" : legacyHookDecode(head));
}

/** Returns the length of a final CR or non-ASCII character, which the next chunk may continue. */
function unfinishedBytes(bytes: Buffer): number {
  const tail = bytes.subarray(-4);
  const lead = tail.findLastIndex((byte) => (byte & 0xc0) !== 0x80);
  return lead >= 0 && (tail[lead] >= 0x80 || tail[lead] === CR) ? tail.length - lead : 0;
}

function* checked(bytes: Buffer): Generator<Buffer> {
  const isText = (part: Buffer) => isUtf8(part) && new ByteSearch(part).indexOfByte(0) < 0;
  if (isText(bytes)) return yield bytes;
  let start = 0;
  for (let end; (end = bytes.indexOf(LF, start)) >= 0 && isText(bytes.subarray(start, end));) start = end + 1;
  yield bytes.subarray(0, start);
  throw new SyntaxError("not UTF-8 text");
}
