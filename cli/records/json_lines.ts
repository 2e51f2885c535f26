/** Records as lines of JSON. Bytes that are not UTF-8 are written as `{"base64": "…"}`, so that nothing is lost. */

import { Buffer, isUtf8 } from "node:buffer";
import { parseInputJson } from "../../lib/base/input_json.ts";
import { exactJson } from "../../lib/base/int64.ts";
import { misspelledName } from "../../lib/config/settings.ts";
import type { NewRecord } from "../../lib/network/client/record_writer.ts";
import type { InputLayout, Printer } from "./format.ts";

const NEWLINE = Buffer.from("\n");
const FIELDS: readonly string[] = ["key", "value", "headers", "timestamp"];
const USUAL_FIELDS: ReadonlySet<string> = new Set([...FIELDS, "topic", "partition", "offset"]);
const HEADERS_FORM = '"headers" must be a list of {"key": …, "value": …} or of [NAME, VALUE]';
/** Begins each record of `diverged --export`, which mixes topics. */
export const DIVERGED = { diverged: true };

export const jsonPrinter: Printer = (record) => {
  const headers = record.headers.map(({ key, value }) => ({ key, value: toJson(value) }));
  return [
    Buffer.from(exactJson({ ...record, key: toJson(record.key), value: toJson(record.value), headers })),
    NEWLINE,
  ];
};

/** Reads what {@link jsonPrinter} prints, except for topic, partition and offset. Only `value` is required. */
export const jsonLayout: InputLayout = {
  terminator: NEWLINE,
  whySkipped(bytes, topic) {
    // Other lines are parsed only once. Tools such as jq may have changed the order of the fields.
    if (!["diverged", "uncommitted", "schemas"].some((field) => bytes.includes(`"${field}"`))) return null;
    const line = Object(parseInputJson(`${bytes}`));
    if (line.schemas !== undefined && line.value === undefined) return "of schemas";
    if (line.diverged === true && line.topic !== topic) return `of topic ${line.topic}`;
    return line.uncommitted === true ? "of uncommitted transactions" : null;
  },
  parse(bytes) {
    const line = parseInputJson(`${bytes}`);
    if (typeof line !== "object" || Array.isArray(line)) throw new SyntaxError('expected an object with a "value"');
    const { key = null, value, headers = [], timestamp } = withoutMisspelling(Object(line));
    if (timestamp !== undefined && !Number.isSafeInteger(timestamp) && typeof timestamp !== "bigint") {
      throw new SyntaxError('"timestamp" must be in ms since 1970');
    }
    if (!Array.isArray(headers)) throw new SyntaxError(HEADERS_FORM);
    return {
      timestamp: timestamp as NewRecord["timestamp"],
      key: fromJson("key", key),
      value: fromJson("value", value),
      headers: headers.map(headerOf),
    };
  },
};

/** Other fields are ignored, but not one that was meant to be part of the record. */
function withoutMisspelling(line: Record<string, unknown>): Record<string, unknown> {
  for (const name in line) {
    const meant = !USUAL_FIELDS.has(name) && misspelledName(name, FIELDS.filter((field) => !(field in line)));
    if (meant) throw new SyntaxError(`unknown field ${JSON.stringify(name)}, did you mean "${meant}"?`);
  }
  return line;
}

/** The console's downloads have pairs. */
function headerOf(json: unknown): { key: string; value: Uint8Array | string | null } {
  const { key, value } = Array.isArray(json) && json.length === 2 ? { key: json[0], value: json[1] } : Object(json);
  if (typeof key !== "string") throw new SyntaxError(HEADERS_FORM);
  return { key, value: fromJson("value", value) };
}

function toJson(bytes: Uint8Array | null) {
  if (bytes === null) return null;
  return isUtf8(bytes) ? `${Buffer.from(bytes)}` : { base64: bytes.toBase64() };
}

function fromJson(name: string, json: unknown): Uint8Array | string | null {
  if (json === null || typeof json === "string") return json;
  const { base64 } = Object(json);
  if (typeof base64 === "string") return Uint8Array.fromBase64(base64);
  throw new SyntaxError(`"${name}" must be a string, null or {"base64": …}`);
}
