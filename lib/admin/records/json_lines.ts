/**
 * Records as lines of JSON: the one form of `consume`, `produce` and the console's downloads. A key or value is a string,
 * or `{"base64": "…"}` for bytes that are not UTF-8, so that nothing is lost. Any other object or array stands for its
 * own text. That text is copied, so its numbers keep their digits.
 *
 * A line whose text would not give a key or value its bytes back lists that part under `inexact`.
 */

import { isUtf8 } from "node:buffer";
import { parseInputJson } from "../../base/input_json.ts";
import { parseInstant } from "../../base/time_text.ts";
import { misspelledName } from "../../config/settings.ts";
import type { ReadRecord } from "../../network/client/record_reader.ts";
import type { NewRecord } from "../../network/client/record_writer.ts";
import type { ByteSink } from "../../protocol/records/byte_sink.ts";
import { addJsonString } from "../../protocol/records/json_string.ts";
import type { RecordPart, SchemaId } from "../../registry/schema_ids.ts";

/** The schema of a key or value, as the source's registry has it. */
export interface SchemaMark {
  readonly id: SchemaId;
  readonly digest: string;
  /** Whether the line has JSON in place of the bytes. */
  readonly decoded?: boolean | undefined;
  readonly message?: string | undefined;
}

interface Marks {
  keySchema?: SchemaMark | undefined;
  valueSchema?: SchemaMark | undefined;
  inexact?: RecordPart[] | undefined;
}

/** A record to print. */
export interface LineRecord extends ReadRecord, Marks {
  /** The marks of `diverged --export`. */
  readonly diverged?: boolean;
  readonly uncommitted?: boolean;
}

/** A record to write, with what its line says about its origin. */
export interface InputRecord extends NewRecord, Marks {
  readonly formerTopic?: unknown;
  readonly formerPartition?: number | undefined;
}

export const MARK_FIELDS = { key: "keySchema", value: "valueSchema" } as const;

const FIELDS: readonly string[] = ["key", "value", "headers", "timestamp", "partition"];
const KNOWN_FIELDS: ReadonlySet<string> = new Set(
  [...FIELDS, "topic", "offset", "keySchema", "valueSchema", "inexact", "diverged", "uncommitted"],
);
const HEADERS_FORM = '"headers" must be a list of {"key": …, "value": …} or of [NAME, VALUE]';

const ZONED_TIME = /^\d{4}-\d\d-\d\d[T ].*:.*(Z|[+-]\d\d(:?\d\d)?)$/i;
const GUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/;
const STRING_OR_BRACKET = /"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{}]/g;

const utf8 = new TextDecoder("utf-8", { ignoreBOM: true });
/** Most lines have the topic of the line before. */
let lastTopic = { name: "", json: '""' };

/** @param isNested whether keys and values that are JSON objects or arrays are printed as such, and not as strings */
export function addJsonLine(record: LineRecord, out: ByteSink, isNested = false): void {
  if (lastTopic.name !== record.topic) lastTopic = { name: record.topic, json: JSON.stringify(record.topic) };
  out.addText(record.diverged ? '{"diverged":true,"topic":' : '{"topic":');
  out.addText(lastTopic.json);
  out.addText(',"partition":');
  out.addText(`${record.partition}`);
  out.addText(',"offset":');
  out.addText(`${record.offset}`);
  out.addText(',"timestamp":');
  out.addText(`${record.timestamp}`);
  out.addText(',"key":');
  if (isNested) addNested(out, record, "key");
  else addBytes(out, record.key);
  out.addText(',"value":');
  if (isNested) addNested(out, record, "value");
  else addBytes(out, record.value);
  out.addText(',"headers":[');
  for (let at = 0; at < record.headers.length; at++) {
    out.addText(`${at > 0 ? "," : ""}{"key":${JSON.stringify(record.headers[at].key)},"value":`);
    addBytes(out, record.headers[at].value);
    out.addText("}");
  }
  out.addText("]");
  if (record.keySchema) addMark(out, ',"keySchema":{"id":', record.keySchema);
  if (record.valueSchema) addMark(out, ',"valueSchema":{"id":', record.valueSchema);
  if (record.inexact) out.addText(`,"inexact":${JSON.stringify([...new Set(record.inexact)])}`);
  out.addText(record.uncommitted ? ',"uncommitted":true}\n' : "}\n");
}

/** Returns why a line of `diverged --export` is not for a topic, to follow "N lines"; null for a record. */
export function whySkipped(text: string, topic: string): string | null {
  // Other lines are parsed only once. Tools such as jq may have changed the order of the fields.
  if (!/"(diverged|uncommitted|schemas)"/.test(text)) return null;
  const line = Object(parseInputJson(text));
  if (line.schemas !== undefined && line.value === undefined) return "of schemas";
  if (line.diverged === true && line.topic !== topic) return `of topic ${line.topic}`;
  return line.uncommitted === true ? "of uncommitted transactions" : null;
}

/** Reads what {@link addJsonLine} prints. Only `value` is required. @throws {SyntaxError} */
export function parseJsonLine(text: string): InputRecord {
  const line = parseInputJson(text);
  if (typeof line !== "object" || Array.isArray(line)) throw new SyntaxError('expected an object with a "value"');
  const fields = withKnownFields(Object(line));
  const { key = null, value, headers = [], timestamp, topic, inexact } = fields;
  const partition = fields.partition ?? undefined;
  if (!Array.isArray(headers)) throw new SyntaxError(HEADERS_FORM);
  if (partition !== undefined && !isIndex(partition)) throw new SyntaxError('"partition" must be a number from 0 on');
  const contentOf = (name: string, json: unknown) =>
    isNestable(json)
      ? memberText(text, name)
      : fromJson(json, `"${name}" must be a string, an object, an array or null`);
  return {
    partition: undefined,
    timestamp: timestamp === undefined ? undefined : timestampOf(timestamp, "timestamp"),
    key: contentOf("key", key),
    value: contentOf("value", value),
    headers: headers.map(headerOf),
    formerTopic: topic,
    formerPartition: partition,
    keySchema: markOf(fields.keySchema, "keySchema"),
    valueSchema: markOf(fields.valueSchema, "valueSchema"),
    inexact: inexact === undefined ? undefined : [inexact].flat() as RecordPart[],
  };
}

/** A file may come from another machine, so its times need a zone. @throws {SyntaxError} */
export function timestampOf(json: unknown, name: string): number | bigint {
  const time = typeof json === "string" && ZONED_TIME.test(json) ? parseInstant(json, 0) : json;
  if (typeof time === "bigint" || Number.isSafeInteger(time)) return time as number | bigint;
  throw new SyntaxError(`"${name}" must be in ms since 1970, or a time with a zone, such as "2026-01-31T12:00:00Z"`);
}

function isIndex(json: unknown): json is number {
  return Number.isInteger(json) && json as number >= 0 && json as number < 2 ** 32;
}

/** A record has no place for any other field. @throws {SyntaxError} */
function withKnownFields(line: Record<string, unknown>): Record<string, unknown> {
  for (const name in line) {
    if (KNOWN_FIELDS.has(name)) continue;
    const meant = misspelledName(name, FIELDS.filter((field) => !(field in line)));
    const advice = meant
      ? `, did you mean "${meant}"?`
      : ", which would be lost. Remove it, or if each whole line is a " +
        "value, leave out --json; --key-field and --time-field then take the key and the time from it";
    throw new SyntaxError(`unknown field ${JSON.stringify(name)}${advice}`);
  }
  return line;
}

function markOf(json: unknown, name: string): SchemaMark | undefined {
  if (json === undefined || json === null) return undefined;
  const { id, digest, message = "" } = Object(json);
  if ((isIndex(id) || GUID.test(id)) && typeof digest === "string" && typeof message === "string") {
    return json as SchemaMark;
  }
  throw new SyntaxError(`"${name}" must have the "id" and the "digest" that kaas consume prints`);
}

function headerOf(json: unknown): { key: string; value: Uint8Array | string | null } {
  const { key, value } = Array.isArray(json) ? { key: json[0], value: json[1] } : Object(json);
  if (typeof key !== "string" || Object.keys(Object(json)).length > 2) throw new SyntaxError(HEADERS_FORM);
  return { key, value: fromJson(value, 'the value of a header must be a string, null or {"base64": …}') };
}

/** Takes a fraction of the time of `JSON.stringify`. */
function addMark(out: ByteSink, start: string, { id, digest, decoded, message }: SchemaMark): void {
  out.addText(start);
  out.addText(typeof id === "number" ? `${id}` : `"${id}"`);
  out.addText(',"digest":"');
  out.addText(digest);
  out.addText(decoded ? '","decoded":true' : '"');
  out.addText(message === undefined ? "}" : `,"message":${JSON.stringify(message)}}`);
}

function addBytes(out: ByteSink, bytes: Uint8Array | null): void {
  if (bytes === null) return out.addText("null");
  const start = out.length;
  // What begins with a NUL, as data with a schema does, is seldom text. Escaping it first would be wasted.
  const mayBeText = bytes[0] !== 0 || isUtf8(bytes);
  if (mayBeText && (addJsonString(out, bytes) || isUtf8(bytes))) return;
  out.length = start;
  out.addText('{"base64":"');
  out.addText(bytes.toBase64());
  out.addText('"}');
}

function addNested(out: ByteSink, record: LineRecord, part: RecordPart): void {
  const bytes = record[part];
  const text = bytes !== null && isUtf8(bytes) ? utf8.decode(bytes) : "";
  if (!isNestableText(text)) return addBytes(out, bytes);
  // Valid JSON has line breaks only between its tokens.
  const nested = text.replace(/[\r\n]/g, "").trim();
  if (nested.length === text.length) return out.add(bytes!);
  (record.inexact ??= []).push(part);
  out.addText(nested);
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
  if (typeof json === "string" && !json.isWellFormed()) {
    throw new SyntaxError(
      'a string has half of a surrogate pair, which UTF-8 cannot hold; write bytes as {"base64": …}',
    );
  }
  if (json === null || typeof json === "string") return json;
  if (typeof json !== "object" || isNestable(json)) throw new SyntaxError(problem);
  return Uint8Array.fromBase64(Object(json).base64);
}
