/** Plain JSON Lines, as databases export them: each line is a value, and fields of it give the key and the time. */

import { timestampOf } from "../../lib/admin/records/json_lines.ts";
import { parseInstant } from "../../lib/base/time_text.ts";
import { excerpt, isObject, numberText, parseData } from "../../lib/registry/formats/json_text.ts";
import { SchemaError } from "../../lib/registry/formats/parsed_schema.ts";
import { type InputLayout, textOf } from "./format.ts";

export interface FieldOptions {
  /** A name, or names with dots between them. */
  readonly keyField?: string | undefined;
  readonly timeField?: string | undefined;
  readonly keySchema?: string | undefined;
}

export function fieldLayout({ keyField, timeField, keySchema }: FieldOptions): InputLayout {
  // A schema takes JSON, in which a string has quotes.
  const keyOf = (json: unknown) =>
    json === null || (typeof json === "string" && keySchema === undefined) ? json : JSON.stringify(json);
  return {
    terminator: Uint8Array.of(0x0a),
    parse(bytes, start, end) {
      const value = bytes.subarray(start, end);
      const json = parseLine(textOf(value));
      return {
        key: keyField === undefined ? null : keyOf(fieldOf(json, keyField)),
        timestamp: timeField === undefined ? undefined : timeOf(fieldOf(json, timeField), timeField),
        value,
      };
    },
  };
}

function parseLine(text: string): unknown {
  try {
    return parseData(text);
  } catch (error) {
    throw error instanceof SchemaError ? new SyntaxError(error.message) : error;
  }
}

/** A name that has dots itself comes before a path. @throws {SyntaxError} */
function fieldOf(line: unknown, path: string): unknown {
  const names = isObject(line) && Object.hasOwn(line, path) ? [path] : path.split(".");
  return names.reduce((owner, name) => {
    if (isObject(owner) && Object.hasOwn(owner, name)) return owner[name];
    throw new SyntaxError(`there is no field ${JSON.stringify(path)}`);
  }, line);
}

/** An export may count in any unit, so a number must look like milliseconds. @throws {SyntaxError} */
function timeOf(json: unknown, name: string): number | bigint {
  const digits = numberText(json);
  if (digits === "") return timestampOf(json, name);
  if (/^\d{12,13}$/.test(digits)) return parseInstant(`@${digits}`, 0);
  throw new SyntaxError(`"${name}" is ${excerpt(json)}, which does not look like ms since 1970`);
}
