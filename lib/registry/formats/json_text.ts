/** JSON as schemas use it: with comments, as Java Avro allows, and with numbers that keep their spelling, such as `1.0`. */

import { MAX_DEPTH, SchemaError, SchemaLimitError } from "./parsed_schema.ts";

export type JsonObject = Record<string, unknown>;

/** TypeScript does not know JSON's access to source text yet. */
const sourceJson = JSON as unknown as {
  parse(text: string, revive: (key: string, value: unknown, context: { source: string }) => unknown): unknown;
  rawJSON(text: string): unknown;
  isRawJSON(value: unknown): value is { rawJSON: string };
};

const STRING_COMMENT_OR_BRACKET = /"[^"\\]*(?:\\.[^"\\]*)*"?|\/\/.*|\/\*[^]*?(?:\*\/|$)|[[\]{}]/g;

/** Read the result's numbers with {@link numberText}. `JSON.stringify` prints them as they were. @throws {SchemaError} */
export function parseJson(text: string): unknown {
  let depth = 0;
  const bare = text.replace(STRING_COMMENT_OR_BRACKET, (token) => {
    if (token === "]" || token === "}") depth--;
    if (token === "[" || token === "{") depth++;
    if (depth > MAX_DEPTH) throw new SchemaLimitError(`nested more than ${MAX_DEPTH} levels deep`);
    return token.startsWith("/") ? " " : token;
  });
  try {
    return sourceJson.parse(
      bare,
      (_, value, { source }) => typeof value === "number" && `${value}` !== source ? sourceJson.rawJSON(source) : value,
    );
  } catch (error) {
    throw new SchemaError(`not JSON: ${(error as Error).message}`);
  }
}

/** Like {@link parseJson}, for a record's data. @throws {SchemaError} also if a part of the text would be lost */
export function parseData(text: string): unknown {
  const stringsIn = (json: string) => json.match(STRING_COMMENT_OR_BRACKET)?.filter((one) => one[0] === '"') ?? [];
  const value = parseJson(text);
  const kept = stringsIn(JSON.stringify(value));
  if (kept.length < stringsIn(text).length) throw new SchemaError("an object has the same key twice");
  const broken = kept.find((one) => one.includes("\\ud") && !JSON.parse(one).isWellFormed());
  if (broken) throw new SchemaError(`${broken.slice(0, 80)} has half of a surrogate pair, which UTF-8 cannot hold`);
  return value;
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
  return typeof value === "number" ? `${value}` : sourceJson.isRawJSON(value) ? value.rawJSON : "";
}

export function isObject(value: unknown): value is JsonObject {
  return typeof value === "object" && value !== null && !Array.isArray(value) && !sourceJson.isRawJSON(value);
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
