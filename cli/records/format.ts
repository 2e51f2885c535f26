/** The `--format` of records, such as `%k %v\n`, for output and input. Keys and values pass through as bytes. */

import { Buffer } from "node:buffer";
import { UsageError } from "../../lib/base/command_errors.ts";
import type { ReadRecord } from "../../lib/network/client/record_reader.ts";
import type { NewRecord } from "../../lib/network/client/record_writer.ts";

export const DEFAULT_FORMAT = "%v\\n";

/** Turns a record into pieces of output. */
export type Printer = (record: ReadRecord) => Uint8Array[];

/** How input is cut into records. */
export interface InputLayout {
  /** What ends a record; null for the end of the file. */
  readonly terminator: Uint8Array | null;
  /** Whether every piece is a record, so that a file need not be parsed before it is written. */
  readonly takesAnything?: boolean;
  /** Returns why a piece of the input is not to be written, to follow "N lines"; null for a record. */
  whySkipped?(bytes: Buffer, topic: string): string | null;
  /** @throws {SyntaxError} */
  parse(bytes: Buffer): NewRecord;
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

const parsed: Readonly<Record<string, (bytes: Buffer) => NewRecord>> = {
  "%k": (key) => ({ key: key.length === 0 ? null : key }),
  "%v": (value) => ({ value }),
  "%h": (bytes) => ({ headers: bytes.length === 0 ? [] : parseHeaders(bytes) }),
  "%p": (bytes) => ({ partition: integerOf(`${bytes}`) }),
  "%T": (bytes) => ({ timestamp: integerOf(`${bytes}`) }),
};

/** What kcat calls the value and its size. */
const ALIASES: Readonly<Record<string, string>> = { "%s": "%v", "%S": "%V" };

/** @throws {UsageError} */
export function formatPrinter(format: string): Printer {
  const { fields, literals } = compile(format, printed);
  if (fields.length === 0) {
    throw new UsageError(["--format: expected a field, such as '%k %v\\n'; for JSON, use --json"]);
  }
  return (record) => {
    const pieces: Uint8Array[] = [literals[0]];
    fields.forEach((field, at) => {
      const value = field(record);
      pieces.push(value instanceof Uint8Array ? value : Buffer.from(`${value ?? ""}`), literals[at + 1]);
    });
    return pieces;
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
  return {
    terminator: terminator.length === 0 ? Buffer.from("\n") : terminator,
    takesAnything: prefix.length === 0 && fields.length === 1 && fields[0] === parsed["%v"],
    parse(bytes) {
      const record: NewRecord = {};
      let start = prefix.length;
      if (start > 0 && bytes.indexOf(prefix) !== 0) throw new SyntaxError(`does not match the format ${format}`);
      fields.forEach((field, at) => {
        const end = at < separators.length ? bytes.indexOf(separators[at], start) : bytes.length;
        if (end < 0) throw new SyntaxError(`does not match the format ${format}`);
        Object.assign(record, field(bytes.subarray(start, end)));
        start = end + (separators.at(at)?.length ?? 0);
      });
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
function parseHeaders(bytes: Buffer): NewRecord["headers"] {
  return bytes.toString("latin1").split(",").map(parseHeader).map(({ key, value }) => ({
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
  return { fields, literals: texts.map((text) => Buffer.from(text)) };
}

function integerOf(text: string): number {
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw new SyntaxError(`${JSON.stringify(text)} is not a number`);
}
