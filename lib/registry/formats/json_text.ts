/** JSON as schemas use it: with comments, as Java Avro allows, and with numbers that keep their spelling, such as `1.0`. */

import { MAX_DEPTH, SchemaError, SchemaLimitError } from "./parsed_schema.ts";

export type JsonObject = Record<string, unknown>;

/** TypeScript does not know JSON's access to source text yet. */
const sourceJson = JSON as unknown as {
  parse(text: string, revive: (key: string, value: unknown, context: { source: string }) => unknown): unknown;
  rawJSON(text: string): unknown;
  isRawJSON(value: unknown): value is { rawJSON: string };
};

const STRING_OR_COMMENT = /"[^"\\]*(?:\\.[^"\\]*)*"?|\/\/.*|\/\*[^]*?(?:\*\/|$)/g;
/** A double keeps this many digits. */
const EXACT_DIGITS = 15;
const [QUOTE, BACKSLASH, COLON, SLASH, MINUS, OPENING_BRACKET, CLOSING_BRACKET, OPENING_BRACE, CLOSING_BRACE] = Array
  .from('"\\:/-[]{}', (char) => char.charCodeAt(0));

/** What one pass over a text tells, before it is parsed. */
interface Outline {
  /** The text without comments. */
  readonly bare: string;
  /** The number of members in all objects. */
  readonly members: number;
  /** Whether some number is not spelled as JavaScript prints it. */
  readonly hasSpellings: boolean;
}

/** Read the result's numbers with {@link numberText}. `JSON.stringify` prints them as they were. @throws {SchemaError} */
export function parseJson(text: string): unknown {
  return parseOutlined(outlineOf(text));
}

/** Like {@link parseJson}, for a record's data. @throws {SchemaError} also if a part of the text would be lost */
export function parseData(text: string): unknown {
  const outline = outlineOf(text);
  const value = parseOutlined(outline);
  // Only an escape can put half of a pair into the strings of a text that has none.
  const checksStrings = text.includes("\\u") || !text.isWellFormed();
  if (countMembers(value, checksStrings) < outline.members) throw new SchemaError("an object has the same key twice");
  return value;
}

/** @throws {SchemaLimitError} */
function outlineOf(text: string, mayHaveComments = true): Outline {
  let depth = 0;
  let members = 0;
  let hasSpellings = false;
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === QUOTE) at = endOfString(text, at);
    else if (code === COLON) members++;
    else if (code === CLOSING_BRACKET || code === CLOSING_BRACE) depth--;
    else if (code === OPENING_BRACKET || code === OPENING_BRACE) {
      if (++depth > MAX_DEPTH) throw new SchemaLimitError(`nested more than ${MAX_DEPTH} levels deep`);
    } else if (code === SLASH && mayHaveComments) {
      return outlineOf(text.replace(STRING_OR_COMMENT, (token) => token.startsWith("/") ? " " : token), false);
    } else if (code === MINUS || isDigit(code)) {
      const end = endOfNumber(text, at);
      hasSpellings ||= !isPrintedAsSpelled(text, at, end);
      at = end - 1;
    }
  }
  return { bare: text, members, hasSpellings };
}

/** Returns the position of the quote that ends the string at `start`, or the end of the text. */
function endOfString(text: string, start: number): number {
  for (let at = start; (at = text.indexOf('"', at + 1)) >= 0;) {
    let backslashes = 0;
    while (text.charCodeAt(at - backslashes - 1) === BACKSLASH) backslashes++;
    if (backslashes % 2 === 0) return at;
  }
  return text.length;
}

function endOfNumber(text: string, start: number): number {
  let at = start + 1;
  while (at < text.length && (isDigit(text.charCodeAt(at)) || isNumberMark(text[at]))) at++;
  return at;
}

/** Converts a number only if a look at its characters leaves a doubt. */
function isPrintedAsSpelled(text: string, start: number, end: number): boolean {
  let isPlain = end - start <= EXACT_DIGITS && text[start] !== "0";
  for (let at = start; isPlain && at < end; at++) {
    isPlain = isDigit(text.charCodeAt(at)) || (text[at] === "." && text[end - 1] !== "0");
  }
  return isPlain || `${Number(text.slice(start, end))}` === text.slice(start, end);
}

function isNumberMark(char: string): boolean {
  return char === "." || char === "e" || char === "E" || char === "+" || char === "-";
}

function isDigit(code: number): boolean {
  return code >= 0x30 && code <= 0x39;
}

function parseOutlined({ bare, hasSpellings }: Outline): unknown {
  try {
    // A reviver makes parsing several times slower.
    return !hasSpellings ? JSON.parse(bare) : sourceJson.parse(
      bare,
      (_, value, { source }) => typeof value === "number" && `${value}` !== source ? sourceJson.rawJSON(source) : value,
    );
  } catch (error) {
    throw new SchemaError(`not JSON: ${(error as Error).message}`);
  }
}

/** Counts the members of all objects in a value. @throws {SchemaError} at a string that UTF-8 cannot hold */
function countMembers(value: unknown, checksStrings: boolean): number {
  if (checksStrings && typeof value === "string" && !value.isWellFormed()) {
    throw new SchemaError(`${excerpt(value)} has half of a surrogate pair, which UTF-8 cannot hold`);
  }
  let count = 0;
  if (Array.isArray(value)) { for (const item of value) count += countMembers(item, checksStrings); }
  else if (isObject(value)) {
    for (const key in value) {
      if (checksStrings) countMembers(key, true);
      const member = value[key];
      count += checksStrings || typeof member === "object" ? 1 + countMembers(member, checksStrings) : 1;
    }
  }
  return count;
}

/** Returns a text that is equal for equal values, whatever the order of their keys and the spelling of their numbers. */
export function canonicalJson(text: string): string {
  return JSON.stringify(withSortedKeys(parseJson(text)), (_, value) => {
    const number = numberText(value);
    // Clients keep the digits of an integer, and read any other number as a double.
    return /[.e]/i.test(number) && Number.isFinite(Number(number)) ? Number(number) : value;
  });
}

/** Returns a number as it was written, and "" for any other value. */
export function numberText(value: unknown): string {
  return typeof value === "number" ? `${value}` : isRawJson(value) ? value.rawJSON : "";
}

/** The first test spares most objects the second, which is a call into the runtime. */
function isRawJson(value: unknown): value is { rawJSON: string } {
  return (value as JsonObject | null | undefined)?.rawJSON !== undefined && sourceJson.isRawJSON(value);
}

export function isObject(value: unknown): value is JsonObject {
  return typeof value === "object" && value !== null && !Array.isArray(value) && !isRawJson(value);
}

/** Returns a copy in which all objects have their keys in order. */
export function withSortedKeys<T>(value: T): T {
  if (Array.isArray(value)) return value.map(withSortedKeys) as T;
  if (!isObject(value)) return value;
  return Object.fromEntries(Object.keys(value).sort().map((key) => [key, withSortedKeys(value[key])])) as T;
}

/** Returns the start of a value, for messages. */
export function excerpt(value: unknown): string {
  const shallow = (key: string, part: unknown) => key !== "" && (isObject(part) || Array.isArray(part)) ? "…" : part;
  return (JSON.stringify(value, shallow) ?? "nothing").slice(0, 80);
}
