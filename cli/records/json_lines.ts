/** Records as lines of JSON. Bytes that are not UTF-8 are written as `{"base64": "…"}`, so that nothing is lost. */

import { Buffer, isUtf8 } from "node:buffer";
import { exactJson, parseExactJson } from "../../lib/base/int64.ts";
import type { InputLayout, Printer } from "./format.ts";

const NEWLINE = Buffer.from("\n");
const BLANKS = Buffer.from(" \t\r");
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
    if (bytes.every((byte) => BLANKS.includes(byte))) return "without text";
    // Other lines are parsed only once. Tools such as jq may have changed the order of the fields.
    if (!["diverged", "uncommitted", "schemas"].some((field) => bytes.includes(`"${field}"`))) return null;
    const line = Object(parseExactJson(`${bytes}`));
    if (line.schemas !== undefined && line.value === undefined) return "of schemas";
    if (line.diverged === true && line.topic !== topic) return `of topic ${line.topic}`;
    return line.uncommitted === true ? "of uncommitted transactions" : null;
  },
  parse(bytes) {
    if (!isUtf8(bytes)) throw new SyntaxError('not UTF-8; write other bytes as {"base64": …}');
    const { key = null, value, headers = [], timestamp } = Object(parseExactJson(`${bytes}`));
    if (timestamp !== undefined && !Number.isSafeInteger(timestamp) && typeof timestamp !== "bigint") {
      throw new SyntaxError('"timestamp" must be in ms since 1970');
    }
    if (!Array.isArray(headers) || headers.some((header) => typeof header?.key !== "string")) {
      throw new SyntaxError('"headers" must be a list of {"key": …, "value": …}');
    }
    return {
      timestamp,
      key: fromJson("key", key),
      value: fromJson("value", value),
      headers: headers.map(({ key, value }) => ({ key, value: fromJson("value", value) })),
    };
  },
};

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
