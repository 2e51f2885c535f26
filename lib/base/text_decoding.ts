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
  const decoded = text.includes("\ufffd") ? decodedStart(bytes, text) : text;
  // NUL is in binary files, and in UTF-16 without its mark.
  const nul = decoded.indexOf("\0");
  const at = nul < 0 && decoded.length < text.length ? decoded.length : nul;
  if (at < 0) return text;
  const line = text.slice(0, at).split("\n").length;
  throw new SyntaxError(`line ${line} is not UTF-8 text; save the file in that encoding`);
}

/**
 * Returns the text up to the first U+FFFD that stands for bytes that did not decode. A file may also hold that character
 * itself, and only then does encoding the text give the same bytes again.
 */
function decodedStart(bytes: Uint8Array, text: string): string {
  const encoding = getBOMEncoding(bytes);
  const again = Buffer.from(encoding ? `\ufeff${text}` : text, encoding?.startsWith("utf-16") ? "utf16le" : "utf8");
  if (encoding === "utf-16be") again.swap16();
  const at = again.findIndex((byte, index) => byte !== bytes[index]);
  // The difference may lie within the character, whose first bytes then decode to U+FFFD once more.
  return at < 0 ? text : legacyHookDecode(again.subarray(0, at)).replace(/\ufffd$/, "");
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
  let head: Buffer | null = Buffer.alloc(0);
  let transcode: Transcoder | undefined;
  for await (const chunk of chunks) {
    let bytes = Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length);
    if (head !== null) {
      bytes = head = Buffer.concat([head, bytes]);
      // A mark has no ASCII, so a typed line never waits here.
      if (head.length < LONGEST_MARK_BYTES && head.every((byte) => byte >= 0x80)) continue;
      head = null;
      const encoding = getBOMEncoding(bytes);
      if (encoding === "utf-8") bytes = bytes.subarray(LONGEST_MARK_BYTES);
      else if (encoding !== null) transcode = transcoder(encoding);
    }
    yield transcode ? transcode(bytes, true) : bytes;
  }
  if (head !== null) yield transcoder(getBOMEncoding(head) ?? "utf-8")(head, false);
  else if (transcode) yield transcode(new Uint8Array(), false);
}

type Transcoder = (bytes: Uint8Array, hasMore: boolean) => Buffer;

/** Converts to UTF-8. What does not decode becomes NUL, which `checked` refuses with its line. */
function transcoder(encoding: string): Transcoder {
  const lenient = new TextDecoder(encoding);
  const strict = new TextDecoder(encoding, { fatal: true });
  return (bytes, stream) => {
    const text = lenient.decode(bytes, { stream });
    try {
      return Buffer.from(strict.decode(bytes, { stream }));
    } catch {
      return Buffer.from(text.replaceAll("\ufffd", "\0"));
    }
  };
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
