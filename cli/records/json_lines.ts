/**
 * Records as lines of JSON. A key or value is a string, or `{"base64": "…"}` for bytes that are not UTF-8, so that nothing
 * is lost. Any other object or array stands for its own text. That text is copied, so its numbers keep their digits.
 */

import { isUtf8 } from "node:buffer";
import { parseInputJson } from "../../lib/base/input_json.ts";
import { parseInstant } from "../../lib/base/time_text.ts";
import { misspelledName } from "../../lib/config/settings.ts";
import type { ReadRecord } from "../../lib/network/client/record_reader.ts";
import type { NewRecord } from "../../lib/network/client/record_writer.ts";
import { ByteSink } from "../../lib/protocol/records/byte_sink.ts";
import { addJsonString } from "../../lib/protocol/records/json_string.ts";
import { type InputLayout, type Printer, textOf } from "./format.ts";

const FIELDS: readonly string[] = ["key", "value", "headers", "timestamp"];
const USUAL_FIELDS: ReadonlySet<string> = new Set([...FIELDS, "topic", "partition", "offset"]);
const HEADERS_FORM = '"headers" must be a list of {"key": …, "value": …} or of [NAME, VALUE]';
/** Begins each record of `diverged --export`, which mixes topics. */
export const DIVERGED = { diverged: true };

const ZONED_TIME = /^\d{4}-\d\d-\d\d[T ].*:.*(Z|[+-]\d\d(:?\d\d)?)$/i;
const STRING_OR_BRACKET = /"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{}]/g;

/** A record, with the marks of `diverged --export`. */
interface MarkedRecord extends ReadRecord {
  readonly diverged?: boolean;
  readonly uncommitted?: boolean;
}

/** @param isNested whether keys and values that are JSON objects or arrays are printed as such, and not as strings */
export function jsonLinePrinter(isNested: boolean): Printer {
  const addContent = isNested ? addNested : addBytes;
  let topic = { name: "", json: '""' };
  return (record: MarkedRecord, out) => {
    if (topic.name !== record.topic) topic = { name: record.topic, json: JSON.stringify(record.topic) };
    out.addText(record.diverged ? '{"diverged":true,"topic":' : '{"topic":');
    out.addText(topic.json);
    out.addText(',"partition":');
    out.addText(`${record.partition}`);
    out.addText(',"offset":');
    out.addText(`${record.offset}`);
    out.addText(',"timestamp":');
    out.addText(`${record.timestamp}`);
    out.addText(',"key":');
    addContent(out, record.key);
    out.addText(',"value":');
    addContent(out, record.value);
    out.addText(',"headers":[');
    for (let at = 0; at < record.headers.length; at++) {
      out.addText(`${at > 0 ? "," : ""}{"key":${JSON.stringify(record.headers[at].key)},"value":`);
      addBytes(out, record.headers[at].value);
      out.addText("}");
    }
    out.addText(record.uncommitted ? '],"uncommitted":true}\n' : "]}\n");
  };
}

/** Returns the pieces of one record's line. */
export function jsonPrinter(record: MarkedRecord): Uint8Array[] {
  const out = new ByteSink();
  jsonLinePrinter(false)(record, out);
  return [out.written()];
}

/** Reads what {@link jsonLinePrinter} prints, except for topic, partition and offset. Only `value` is required. */
export const jsonLayout: InputLayout = {
  terminator: Uint8Array.of(0x0a),
  whySkipped(bytes, topic) {
    const text = textOf(bytes);
    // Other lines are parsed only once. Tools such as jq may have changed the order of the fields.
    if (!/"(diverged|uncommitted|schemas)"/.test(text)) return null;
    const line = Object(parseInputJson(text));
    if (line.schemas !== undefined && line.value === undefined) return "of schemas";
    if (line.diverged === true && line.topic !== topic) return `of topic ${line.topic}`;
    return line.uncommitted === true ? "of uncommitted transactions" : null;
  },
  parse(bytes) {
    const text = textOf(bytes);
    const line = parseInputJson(text);
    if (typeof line !== "object" || Array.isArray(line)) throw new SyntaxError('expected an object with a "value"');
    const { key = null, value, headers = [], timestamp } = withoutMisspelling(Object(line));
    if (!Array.isArray(headers)) throw new SyntaxError(HEADERS_FORM);
    const contentOf = (name: string, json: unknown) =>
      isNestable(json)
        ? memberText(text, name)
        : fromJson(json, `"${name}" must be a string, an object, an array or null`);
    return {
      timestamp: timestampOf(timestamp),
      key: contentOf("key", key),
      value: contentOf("value", value),
      headers: headers.map(headerOf),
    };
  },
};

/** A file may come from another machine, so its times need a zone. */
function timestampOf(json: unknown): NewRecord["timestamp"] {
  const time = typeof json === "string" && ZONED_TIME.test(json) ? parseInstant(json, 0) : json;
  if (time === undefined || typeof time === "bigint" || Number.isSafeInteger(time)) {
    return time as NewRecord["timestamp"];
  }
  throw new SyntaxError('"timestamp" must be in ms since 1970, or a time with a zone, such as "2026-01-31T12:00:00Z"');
}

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
  return { key, value: fromJson(value, 'the value of a header must be a string, null or {"base64": …}') };
}

function addBytes(out: ByteSink, bytes: Uint8Array | null): void {
  if (bytes === null) return out.addText("null");
  const start = out.length;
  if (addJsonString(out, bytes) || isUtf8(bytes)) return;
  out.length = start;
  out.addText(`{"base64":"${bytes.toBase64()}"}`);
}

function addNested(out: ByteSink, bytes: Uint8Array | null): void {
  const text = bytes !== null && isUtf8(bytes) ? textOf(bytes) : "";
  // Valid JSON has line breaks only between its tokens.
  if (isNestableText(text)) out.addText(text.replace(/[\r\n]/g, ""));
  else addBytes(out, bytes);
}

function isNestableText(text: string): boolean {
  if (!/^\s*[[{]/.test(text)) return false;
  try {
    // In its line, the value is one level deeper, and must still be accepted.
    const values = parseInputJson(`[${text}]`) as unknown[];
    return values.length === 1 && isNestable(values[0]);
  } catch {
    return false;
  }
}

/** Returns whether a value is an array, or an object that does not stand for bytes. */
function isNestable(json: unknown): boolean {
  if (typeof json !== "object" || json === null) return false;
  return !("base64" in json && typeof json.base64 === "string" && Object.keys(json).length === 1);
}

/** Returns the text of an object or array that is a member of the valid JSON object `line`. The last of a name counts. */
function memberText(line: string, name: string): string {
  let found = "";
  let lastString = "";
  let depth = 0;
  let start = 0;
  for (const { 0: token, index } of line.matchAll(STRING_OR_BRACKET)) {
    if (token[0] === '"') lastString = depth === 1 ? token : lastString;
    else if (token === "{" || token === "[") start = ++depth === 2 ? index : start;
    else if (--depth === 1 && JSON.parse(lastString) === name) found = line.slice(start, index + 1);
  }
  return found;
}

function fromJson(json: unknown, problem: string): Uint8Array | string | null {
  if (json === null || typeof json === "string") return json;
  const { base64 } = Object(json);
  if (typeof base64 === "string") return Uint8Array.fromBase64(base64);
  throw new SyntaxError(problem);
}
