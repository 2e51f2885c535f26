/** Cuts the input of `kaas produce` into records. */

import { Buffer } from "node:buffer";
import type { InputRecord } from "../../lib/admin/records/json_lines.ts";
import type { RecordLoader } from "../../lib/admin/records/loader.ts";
import { ByteSearch } from "../../lib/base/byte_search.ts";
import { CommandFailure } from "../../lib/base/command_errors.ts";
import { utf8Chunks } from "../../lib/base/text_decoding.ts";
import { sizeText } from "../../lib/base/text_table.ts";
import { concatenate } from "../../lib/protocol/records/concatenate.ts";
import type { Input } from "../streams.ts";
import type { InputLayout } from "./format.ts";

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

/** Whole pieces of the input. */
interface Pieces {
  readonly bytes: ByteSearch;
  readonly start: number;
  /** Each piece but the first starts after the terminator at the end of the one before. */
  readonly ends: readonly number[];
}

/** Input is parsed in portions of this size. Few records are then alive at a time, which spares the garbage collector. */
const PORTION_BYTES = 64 * 1024;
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
    const gap = terminator?.length ?? 0;
    for await (const pieces of split(asText(input, text), terminator)) {
      const { bytes, ends } = pieces;
      const records: InputRecord[] = [];
      let problem: string | null = null;
      try {
        for (let at = 0, start = pieces.start; at < ends.length; start = ends[at++] + gap) {
          const end = ends[at];
          const why = skipsBlanks && isBlank(bytes, start, end)
            ? BLANK
            : whySkipped?.(bytes.subarray(start, end), topic) ?? null;
          if (why === null) {
            const record = parse(bytes, start, end);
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
      yield { records, bytes: ends.at(-1)! + gap - pieces.start };
      if (problem !== null) throw failure(problem);
    }
  } catch (error) {
    throw error instanceof SyntaxError
      ? failure(`${error.message}; save it in that encoding, or ${text?.advice}`)
      : error;
  }
}

/** Returns whether {@link readRecords} is known to accept a file, which takes only a look at its bytes. */
export async function isPlainlyValid(file: Input, { layout, text }: Reading): Promise<boolean> {
  const { takesAnything, matches, terminator } = layout;
  try {
    if (takesAnything) {
      if (text !== null) { for await (const _ of utf8Chunks(file.chunks)); }
      return true;
    }
    if (matches === undefined) return false;
    for await (const { bytes, start: first, ends } of split(asText(file, text), terminator)) {
      for (let at = 0, start = first; at < ends.length; start = ends[at++] + terminator!.length) {
        if (!matches(bytes, start, ends[at])) return false;
      }
    }
    return true;
  } catch {
    return false;
  }
}

function asText(input: Input, text: TextRules | null): Input {
  return text ? { ...input, chunks: textOf(input, text) } : input;
}

async function* textOf({ chunks }: Input, { keepsCrlf }: TextRules): AsyncGenerator<Uint8Array> {
  for await (const chunk of utf8Chunks(chunks)) yield keepsCrlf ? chunk : withoutCrlf(chunk);
}

/** Returns a text with LF in place of each CRLF. */
function withoutCrlf(text: Uint8Array): Uint8Array {
  if (new ByteSearch(text).indexOfByte(CR) < 0) return text;
  const kept = new Uint8Array(text.length);
  let length = 0;
  for (let at = 0; at < text.length; at++) if (text[at] !== CR || text[at + 1] !== LF) kept[length++] = text[at];
  return kept.subarray(0, length);
}

function isBlank(bytes: ByteSearch, start: number, end: number): boolean {
  for (let at = start; at < end; at++) {
    if (bytes.at(at) > 0x20 || !/\s/.test(String.fromCharCode(bytes.at(at)))) return false;
  }
  return true;
}

/** Cuts the input at each terminator. The last piece needs none. */
async function* split({ name, chunks }: Input, terminator: Uint8Array | null): AsyncGenerator<Pieces> {
  let held: Uint8Array[] = [];
  let heldBytes = 0;
  for await (const chunk of chunks) {
    const firstEnd = terminator === null ? 0 : new ByteSearch(chunk).indexOfByte(terminator.at(-1)!) + 1;
    // Only the start of a chunk is joined with what is held, so that the rest need not be copied.
    const joinedBytes = heldBytes === 0 ? 0 : firstEnd;
    for (const part of [chunk.subarray(0, joinedBytes), chunk.subarray(joinedBytes)]) {
      if (part.length === 0) continue;
      held.push(part);
      heldBytes += part.length;
      if (heldBytes > MAX_RECORD_BYTES) {
        throw new CommandFailure(`${name}: a record is larger than ${sizeText(MAX_RECORD_BYTES)}`);
      }
      if (terminator === null || firstEnd === 0) continue;
      const bytes = new ByteSearch(concatenate(held));
      let start = 0;
      for (let ends; (ends = endsOfPortion(bytes, terminator, start)).length > 0;) {
        yield { bytes, start, ends };
        start = ends.at(-1)! + terminator.length;
      }
      heldBytes = bytes.length - start;
      held = heldBytes > 0 ? [bytes.subarray(start)] : [];
    }
  }
  if (terminator !== null && heldBytes === 0) return;
  const last = terminator === null ? Buffer.concat(held) : withoutClosing(Buffer.concat(held), terminator);
  yield { bytes: new ByteSearch(last), start: 0, ends: [last.length] };
}

/** Returns where the next terminators are. */
function endsOfPortion(bytes: ByteSearch, terminator: Uint8Array, start: number): number[] {
  const ends: number[] = [];
  for (
    let at = start;
    at < start + PORTION_BYTES && (at = bytes.indexOf(terminator, at)) >= 0;
    at += terminator.length
  ) {
    ends.push(at);
  }
  return ends;
}

/** Strips the terminator from a last line that lacks only the newline: the `;` if the format ends in `;\n`. */
function withoutClosing(line: Buffer, terminator: Uint8Array): Buffer {
  const closing = Buffer.from(`${Buffer.from(terminator)}`.replace(/\r?\n$/, ""));
  const end = line.length - closing.length;
  return end >= 0 && line.subarray(end).equals(closing) ? line.subarray(0, end) : line;
}
