/** Records as the pages get them. */

import { Buffer, isUtf8 } from "node:buffer";
import type { Content, DecodedRecord } from "../../../records/content.ts";
import type { Message, Payload } from "../../api.ts";

const FORMATS = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON Schema" } as const;
const LISTED = { length: 1024, headers: 16, headerLength: 128 };
const WHOLE = { length: Infinity, headers: Infinity, headerLength: Infinity };

/** Returns at most `length` bytes and characters. */
function payloadOf(content: Content, length: number): Payload {
  const { bytes, decoded, problem } = content;
  const start = bytes.subarray(0, length);
  // A character takes up to three bytes for each of its code units.
  const head = (decoded?.json ?? bytes.subarray(0, 3 * length).toString()).slice(0, length);
  const isText = isUtf8(bytes) && !/[^\P{Cc}\t\n\r]/u.test(head);
  const format = decoded ? FORMATS[decoded.known.source.type] : !isText ? "binary" : content.json ? "JSON" : "text";
  // A slice alone would keep the whole text in memory.
  const text = format === "binary" ? start.toString("hex") : Buffer.from(head).toString();
  return { size: bytes.length, format, text, base64: start.toString("base64"), problem };
}

/** Returns a record for the browser. For a list, it is shortened. */
export function messageOf({ key, value, headers, ...position }: DecodedRecord, form: "listed" | "whole"): Message {
  const limits = form === "listed" ? LISTED : WHOLE;
  const kept = headers.slice(0, limits.headers).filter(([name]) => name.length <= limits.headerLength);
  let isCut = kept.length < headers.length;
  const shown = (content: Content | null, length: number) => {
    isCut ||= content !== null && (content.bytes.length > length || content.text.length > length);
    return content && payloadOf(content, length);
  };
  return {
    ...position,
    key: shown(key, limits.length),
    value: shown(value, limits.length),
    headers: kept.map(([name, content]) => [name, shown(content, limits.headerLength)]),
    isCut,
  };
}
