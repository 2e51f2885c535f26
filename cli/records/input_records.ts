/** Cuts the input of `kaas produce` into records. */

import { Buffer } from "node:buffer";
import type { InputRecord } from "../../lib/admin/records/json_lines.ts";
import type { RecordLoader } from "../../lib/admin/records/loader.ts";
import { CommandFailure } from "../../lib/base/command_errors.ts";
import { utf8Chunks } from "../../lib/base/text_decoding.ts";
import { sizeText } from "../../lib/base/text_table.ts";
import { concatenate } from "../../lib/protocol/records/concatenate.ts";
import type { Input } from "../streams.ts";
import { indexOfBytes, type InputLayout } from "./format.ts";

/** How input that is text is read. */
export interface TextRules {
  readonly keepsCrlf: boolean;
  readonly keepsBlankLines: boolean;
  /** How to send bytes that are not text. */
  readonly advice: string;
}

/** How input becomes records. */
export interface Reading {
  readonly topic: string;
  readonly layout: InputLayout;
  readonly loader: RecordLoader;
  /** Null for exact bytes. */
  readonly text: TextRules | null;
}

const SMALL_CHUNK_BYTES = 32 * 1024;
const LF = 0x0a;
const CR = 0x0d;

export const BLANK = "without text";
/** The default of `socket.request.max.bytes`. */
const MAX_RECORD_BYTES = 100 * 1024 * 1024;

/**
 * Yields records as they arrive, with their size in the input.
 * @param skipped counts the pieces that are left out, by reason
 * @throws {CommandFailure} after the last good record
 */
export async function* readRecords(
  input: Input,
  { topic, layout, loader, text }: Reading,
  skipped = new Map<string, number>(),
): AsyncGenerator<{ records: InputRecord[]; bytes: number }> {
  const { terminator, whySkipped, parse } = layout;
  const unit = terminator?.filter((byte) => byte === LF).length === 1 ? "line" : "record";
  const skipsBlanks = text?.keepsBlankLines === false;
  let count = 0;
  const failure = (problem: string) => new CommandFailure(`${input.name}, ${unit} ${count + 1}: ${problem}`);
  try {
    for await (const pieces of split(text ? { ...input, chunks: textOf(input, text) } : input, terminator)) {
      const bytes = pieces.reduce((sum, { length }) => sum + length + (terminator?.length ?? 0), 0);
      const records: InputRecord[] = [];
      let problem: string | null = null;
      try {
        for (const piece of pieces) {
          const why = skipsBlanks && isBlank(piece) ? BLANK : whySkipped?.(piece, topic) ?? null;
          if (why === null) {
            const record = parse(piece);
            const lookup = loader.encode(record);
            if (lookup) await lookup;
            records.push(record);
          } else skipped.set(why, (skipped.get(why) ?? 0) + 1);
          count++;
        }
      } catch (error) {
        if (!(error instanceof SyntaxError)) throw error;
        problem = error.message;
      }
      yield { records, bytes };
      if (problem !== null) throw failure(problem);
    }
  } catch (error) {
    throw error instanceof SyntaxError
      ? failure(`${error.message}; save it in that encoding, or ${text?.advice}`)
      : error;
  }
}

/** Returns an input in smaller chunks. Few records are then alive at a time, which spares the garbage collector. */
export function inSmallChunks(input: Input): Input {
  async function* chunks(): AsyncGenerator<Uint8Array> {
    for await (const chunk of input.chunks) {
      for (let at = 0; at < chunk.length; at += SMALL_CHUNK_BYTES) yield chunk.subarray(at, at + SMALL_CHUNK_BYTES);
    }
  }
  return { ...input, chunks: chunks() };
}

/** Returns whether {@link readRecords} is known to accept a file, which takes only a look at its bytes. */
export async function isPlainlyValid(file: Input, { layout, text }: Reading): Promise<boolean> {
  if (!layout.takesAnything || text === null) return layout.takesAnything === true;
  try {
    for await (const _ of utf8Chunks(file.chunks));
    return true;
  } catch {
    return false;
  }
}

async function* textOf({ chunks }: Input, { keepsCrlf }: TextRules): AsyncGenerator<Uint8Array> {
  for await (const chunk of utf8Chunks(chunks)) yield keepsCrlf ? chunk : withoutCrlf(plainView(chunk));
}

/** Returns a text with LF in place of each CRLF. */
function withoutCrlf(text: Uint8Array): Uint8Array {
  if (!text.includes(CR)) return text;
  const kept = new Uint8Array(text.length);
  let length = 0;
  for (let at = 0; at < text.length; at++) if (text[at] !== CR || text[at + 1] !== LF) kept[length++] = text[at];
  return kept.subarray(0, length);
}

/** A Buffer's searches and views take several times as long as those of a plain array. */
function plainView(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
}

function isBlank(bytes: Uint8Array): boolean {
  for (let at = 0; at < bytes.length; at++) {
    if (bytes[at] > 0x20 || !/\s/.test(String.fromCharCode(bytes[at]))) return false;
  }
  return true;
}

/** Cuts the input at each terminator. The last piece needs none. */
async function* split({ name, chunks }: Input, terminator: Uint8Array | null): AsyncGenerator<Uint8Array[]> {
  let held: Uint8Array[] = [];
  let heldBytes = 0;
  for await (const chunk of chunks) {
    const pieces: Uint8Array[] = [];
    const bytes = plainView(chunk);
    const firstEnd = terminator === null ? 0 : bytes.indexOf(terminator.at(-1)!) + 1;
    // Only the start of a chunk is joined with what is held, so that the rest need not be copied.
    for (const part of [bytes.subarray(0, firstEnd), bytes.subarray(firstEnd)]) {
      held.push(part);
      heldBytes += part.length;
      if (heldBytes > MAX_RECORD_BYTES) {
        throw new CommandFailure(`${name}: a record is larger than ${sizeText(MAX_RECORD_BYTES)}`);
      }
      if (terminator === null || firstEnd === 0) continue;
      const rest = cutPieces(concatenate(held), terminator, pieces);
      held = rest.length > 0 ? [rest] : [];
      heldBytes = rest.length;
    }
    if (pieces.length > 0) yield pieces;
  }
  if (terminator === null) yield [Buffer.concat(held)];
  else if (heldBytes > 0) yield [withoutClosing(Buffer.concat(held), terminator)];
}

/** Adds the pieces that end with a terminator to `pieces`, and returns the rest. */
function cutPieces(bytes: Uint8Array, terminator: Uint8Array, pieces: Uint8Array[]): Uint8Array {
  let start = 0;
  for (let end; (end = indexOfBytes(bytes, terminator, start)) >= 0; start = end + terminator.length) {
    pieces.push(bytes.subarray(start, end));
  }
  return bytes.subarray(start);
}

/** Strips the terminator from a last line that lacks only the newline: the `;` if the format ends in `;\n`. */
function withoutClosing(line: Buffer, terminator: Uint8Array): Buffer {
  const closing = Buffer.from(`${Buffer.from(terminator)}`.replace(/\r?\n$/, ""));
  const end = line.length - closing.length;
  return end >= 0 && line.subarray(end).equals(closing) ? line.subarray(0, end) : line;
}
