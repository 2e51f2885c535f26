/** The `--format` of records, such as `%k %v\n`, for output and input. Keys and values pass through as bytes. */

import { Buffer } from "node:buffer";
import type { InputRecord } from "../../lib/admin/records/json_lines.ts";
import type { ByteSearch } from "../../lib/base/byte_search.ts";
import { UsageError } from "../../lib/base/command_errors.ts";
import { printable } from "../../lib/base/text_table.ts";
import type { ReadRecord } from "../../lib/network/client/record_reader.ts";
import type { NewRecord } from "../../lib/network/client/record_writer.ts";
import type { ByteSink } from "../../lib/protocol/records/byte_sink.ts";

export const DEFAULT_FORMAT = "%v\\n";

/** Appends a record, or a part of it, to the output. */
export type Printer = (record: ReadRecord, out: ByteSink) => void;

/** How input is cut into records. */
export interface InputLayout {
  /** What ends a record; null for the end of the file. */
  readonly terminator: Uint8Array | null;
  /** Whether every piece is a record, so that a file need not be parsed before it is written. */
  readonly takesAnything?: boolean;
  /** Returns whether a piece is a record, without making one. Only for records that need no other check. */
  readonly matches?: ((bytes: ByteSearch, start: number, end: number) => boolean) | undefined;
  /** Returns why a piece of the input is not to be written, to follow "N lines"; null for a record. */
  whySkipped?(bytes: Uint8Array, topic: string): string | null;
  /** Parses the piece `[start, end)`. @throws {SyntaxError} */
  parse(bytes: ByteSearch, start: number, end: number): InputRecord;
}

const ESCAPES: Readonly<Record<string, string>> = {
  "\\n": "\n",
  "\\r": "\r",
  "\\t": "\t",
  "\\0": "\0",
  "\\\\": "\\",
  "%%": "%",
};

const printed: Readonly<Record<string, (record: ReadRecord) => Uint8Array | string | number | bigint | null>> = {
  "%k": ({ key }) => key,
  "%v": ({ value }) => value,
  "%h": ({ headers }) =>
    Buffer.concat(headers.flatMap(({ key, value }, at) => {
      const name = `${at > 0 ? "," : ""}${key}`;
      return value === null ? [Buffer.from(name)] : [Buffer.from(`${name}=`), value];
    })),
  "%t": ({ topic }) => topic,
  "%p": ({ partition }) => partition,
  "%o": ({ offset }) => offset,
  "%T": ({ timestamp }) => timestamp,
  "%d": ({ timestamp }) => timestamp < 0 ? null : new Date(Number(timestamp)).toJSON(),
  "%K": ({ key }) => key?.length ?? -1,
  "%V": ({ value }) => value?.length ?? -1,
};

const parsed: Readonly<Record<string, (record: NewRecord, bytes: Uint8Array) => unknown>> = {
  "%k": (record, key) => record.key = key.length === 0 ? null : key,
  "%v": (record, value) => record.value = value,
  "%h": (record, bytes) => record.headers = bytes.length === 0 ? [] : parseHeaders(bytes),
  "%p": (record, bytes) => record.partition = integerOf(textOf(bytes)),
  "%T": (record, bytes) => record.timestamp = integerOf(textOf(bytes)),
};

/** What kcat calls the value and its size. */
const ALIASES: Readonly<Record<string, string>> = { "%s": "%v", "%S": "%V" };

const utf8 = new TextDecoder("utf-8", { ignoreBOM: true });

export function textOf(bytes: Uint8Array): string {
  return utf8.decode(bytes);
}

/** Returns a printer whose output cannot control a terminal. Bytes that are not UTF-8 become U+FFFD. */
export function escaping(printer: Printer): Printer {
  return (record, out) => {
    const start = out.length;
    printer(record, out);
    const text = printable(textOf(out.written(start)), "\n\t");
    out.length = start;
    out.addText(text);
  };
}

/**
 * @param isEscaping whether the fields are {@link escaping}. The text between them is the user's own, and stays as it is
 * @throws {UsageError}
 */
export function formatPrinter(format: string, isEscaping: boolean): Printer {
  const { fields, literals } = compile(format, printed);
  if (fields.length === 0) {
    throw new UsageError(["--format: expected a field, such as '%k %v\\n'; for JSON, use --json"]);
  }
  const printers = fields.map((field): Printer => (record, out) => {
    const value = field(record);
    if (value instanceof Uint8Array) out.add(value);
    else if (value !== null) out.addText(`${value}`);
  }).map((printer) => isEscaping ? escaping(printer) : printer);
  return (record, out) => {
    out.add(literals[0]);
    for (let at = 0; at < printers.length; at++) {
      printers[at](record, out);
      out.add(literals[at + 1]);
    }
  };
}

/** A field ends at the first occurrence of the text after it. The last one ends at a newline by default. @throws {UsageError} */
export function formatLayout(format: string): InputLayout {
  const { fields, literals } = compile(format, parsed);
  const terminator = literals.pop()!;
  const [prefix, ...separators] = literals;
  if (fields.length === 0 || separators.some(({ length }) => length === 0)) {
    throw new UsageError([
      "--format: expected fields with text between them, such as '%k %v\\n'; for JSON, use --json",
    ]);
  }
  /** Returns whether a piece matches. Sets the fields of `record`, if there is one. */
  const matches = (bytes: ByteSearch, start: number, end: number, record?: NewRecord): boolean => {
    if (prefix.length > 0 && bytes.indexOf(prefix, start, end) !== start) return false;
    start += prefix.length;
    for (let at = 0; at < separators.length; at++) {
      const fieldEnd = bytes.indexOf(separators[at], start, end);
      if (fieldEnd < 0) return false;
      if (record) fields[at](record, bytes.subarray(start, fieldEnd));
      start = fieldEnd + separators[at].length;
    }
    if (record) fields[separators.length](record, bytes.subarray(start, end));
    return true;
  };
  // Numbers, and the tombstones of a format without a value, can be refused.
  const isAlwaysTaken = fields.includes(parsed["%v"]) && !fields.includes(parsed["%p"]) &&
    !fields.includes(parsed["%T"]);
  return {
    terminator: terminator.length === 0 ? Uint8Array.of(0x0a) : terminator,
    takesAnything: prefix.length === 0 && fields.length === 1 && fields[0] === parsed["%v"],
    matches: isAlwaysTaken ? matches : undefined,
    parse(bytes, start, end) {
      const record: NewRecord = { partition: undefined, key: null, value: undefined };
      if (!matches(bytes, start, end, record)) throw new SyntaxError(`does not match the format ${format}`);
      return record;
    },
  };
}

/** Parses `NAME=TEXT`. A name alone has a null value. */
export function parseHeader(text: string): { key: string; value: string | null } {
  const [key, ...rest] = text.split("=");
  return { key, value: rest.length === 0 ? null : rest.join("=") };
}

/** Parses headers with commas between them. Latin-1 keeps the bytes of their values as they are. */
function parseHeaders(bytes: Uint8Array): NewRecord["headers"] {
  return Buffer.from(bytes).toString("latin1").split(",").map(parseHeader).map(({ key, value }) => ({
    key: `${Buffer.from(key, "latin1")}`,
    value: value === null ? null : Buffer.from(value, "latin1"),
  }));
}

/** Returns the fields of a format, and the text before, between and after them. */
function compile<Field>(format: string, known: Readonly<Record<string, Field>>) {
  const fields: Field[] = [];
  const texts = [""];
  for (const [token] of format.matchAll(/[%\\].?|./gsu)) {
    const field = known[ALIASES[token] ?? token];
    if (field !== undefined) texts[fields.push(field)] = "";
    else if (token in ESCAPES || !/^[%\\]/.test(token)) texts[fields.length] += ESCAPES[token] ?? token;
    else {
      const expected = [...Object.keys(known), ...Object.keys(ESCAPES)].join(" ");
      throw new UsageError([`--format: ${token} is not accepted, expected one of ${expected}`]);
    }
  }
  return { fields, literals: texts.map((text) => new TextEncoder().encode(text)) };
}

function integerOf(text: string): number {
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw new SyntaxError(`${JSON.stringify(text)} is not a number`);
}
