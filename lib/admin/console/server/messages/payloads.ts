/** Makes records readable: recognizes text, JSON, and data with a registered schema. */

import { Buffer, isUtf8 } from "node:buffer";
import { parseExactJson } from "../../../../base/int64.ts";
import { errorText } from "../../../../base/observability/logger.ts";
import type { ReadRecord } from "../../../../network/client/record_reader.ts";
import type { RecordPart } from "../../../../registry/schema_ids.ts";
import type { RecordDecoder } from "../../../schemas/record_decoder.ts";
import type { Message, Payload } from "../../api.ts";

/** Larger data is not parsed, since the result can take many times its size. */
const MAX_PARSED_BYTES = 4 << 20;
const FORMATS = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON Schema" } as const;
const LISTED = { length: 1024, headers: 16, headerLength: 128 };
const WHOLE = { length: Infinity, headers: Infinity, headerLength: Infinity };

/** A key or a value. */
export class Content {
  readonly bytes: Buffer;
  #json: { value: unknown } | null | undefined;

  constructor(bytes: Uint8Array, private readonly decoded: Partial<Pick<Payload, "format" | "text" | "problem">> = {}) {
    this.bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  /** The text that a search matches. Binary data is searched as UTF-8. */
  get text(): string {
    return this.decoded.text ??= this.bytes.toString();
  }

  /** Null unless the text is JSON. */
  get json(): { value: unknown } | null {
    if (this.#json !== undefined) return this.#json;
    try {
      const isCandidate = this.bytes.length <= MAX_PARSED_BYTES && /^\s*[[{]/.test(this.text);
      return this.#json = isCandidate || this.decoded.format ? { value: parseExactJson(this.text) } : null;
    } catch {
      return this.#json = null;
    }
  }

  /** Returns at most `length` bytes and characters. */
  payload(length: number): Payload {
    const start = this.bytes.subarray(0, length);
    // A character takes up to three bytes for each of its code units.
    const head = (this.decoded.text ?? this.bytes.subarray(0, 3 * length).toString()).slice(0, length);
    const isText = isUtf8(this.bytes) && !/[^\P{Cc}\t\n\r]/u.test(head);
    const format = this.decoded.format ?? (!isText ? "binary" : this.json ? "JSON" : "text");
    // A slice alone would keep the whole text in memory.
    const text = format === "binary" ? start.toString("hex") : Buffer.from(head).toString();
    return { ...this.decoded, size: this.bytes.length, format, text, base64: start.toString("base64") };
  }
}

export interface DecodedRecord extends Pick<Message, "partition" | "offset" | "timestamp"> {
  readonly key: Content | null;
  readonly value: Content | null;
  readonly headers: readonly (readonly [string, Content | null])[];
}

async function contentOf(record: ReadRecord, part: RecordPart, decoder: RecordDecoder): Promise<Content> {
  const bytes = record[part]!;
  try {
    const decoded = bytes.length <= MAX_PARSED_BYTES && await decoder.decode(record, part);
    return new Content(bytes, decoded ? { format: FORMATS[decoded.type], text: decoded.json } : {});
  } catch (error) {
    return new Content(bytes, { problem: errorText(error, { forPeople: true }).slice(0, LISTED.length) });
  }
}

export async function decodeRecord(record: ReadRecord, decoder: RecordDecoder): Promise<DecodedRecord> {
  const { partition, offset, timestamp, key, value, headers } = record;
  return {
    partition,
    offset,
    timestamp: Number(timestamp),
    key: key && await contentOf(record, "key", decoder),
    value: value && await contentOf(record, "value", decoder),
    headers: headers.map(({ key, value }) => [key, value && new Content(value)]),
  };
}

/** Returns a record for the browser. For a list, it is shortened. */
export function messageOf({ key, value, headers, ...position }: DecodedRecord, form: "listed" | "whole"): Message {
  const limits = form === "listed" ? LISTED : WHOLE;
  const kept = headers.slice(0, limits.headers).filter(([name]) => name.length <= limits.headerLength);
  let isCut = kept.length < headers.length;
  const shown = (content: Content | null, length: number) => {
    isCut ||= content !== null && (content.bytes.length > length || content.text.length > length);
    return content && content.payload(length);
  };
  return {
    ...position,
    key: shown(key, limits.length),
    value: shown(value, limits.length),
    headers: kept.map(([name, content]) => [name, shown(content, limits.headerLength)]),
    isCut,
  };
}
