/** Records as filters and people see them: as text, as JSON, or decoded with a registered schema. */

import { Buffer, isUtf8 } from "node:buffer";
import { errorText } from "../../base/observability/logger.ts";
import type { ReadRecord } from "../../network/client/record_reader.ts";
import type { RecordPart } from "../../registry/schema_ids.ts";
import { type Decoded, isOutage, type RecordDecoder } from "../schemas/record_decoder.ts";
import { parseValues } from "./values.ts";

/** Larger data is not parsed, since the result can take many times its size. */
const MAX_PARSED_BYTES = 4 << 20;
const MAX_PROBLEM_LENGTH = 1024;

/** Replaces the escapes of JSON with their characters. */
export function unescaped(text: string): string {
  return text.replace(/\\(?:u[\da-fA-F]{4}|["\\/bfnrt])/g, (escape) => JSON.parse(`"${escape}"`));
}

/** A key, a value or a header's value. */
export class Content {
  readonly bytes: Buffer;
  #text: string | undefined;
  #json: { value: unknown } | null | undefined;

  /**
   * @param problem why a filter sees only the bytes: they are too large, or name a schema and could not be decoded
   * @param isOutage whether that is because the registry does not answer
   */
  constructor(
    bytes: Uint8Array,
    readonly decoded: Decoded | null = null,
    readonly problem?: string,
    readonly isOutage = false,
  ) {
    this.bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  /** JSON for data with a schema. Binary data is read as UTF-8. */
  get text(): string {
    return this.#text ??= this.decoded?.json ?? this.bytes.toString();
  }

  /** The text as a reader means it. JSON may spell any character as an escape. */
  get plainText(): string {
    return this.text.includes("\\") && this.json ? unescaped(this.text) : this.text;
  }

  /** Null unless the text is JSON. Numbers have the types of the schema. */
  get json(): { value: unknown } | null {
    if (this.#json !== undefined) return this.#json;
    try {
      const { decoded } = this;
      if (decoded) return this.#json = { value: parseValues(decoded.known.schema.decode(decoded.data, "typed"), true) };
      const mayBeJson = this.bytes.length <= MAX_PARSED_BYTES && /^\s*[[{"]/.test(this.text);
      return this.#json = mayBeJson ? { value: parseValues(this.text.trimStart()) } : null;
    } catch {
      return this.#json = null;
    }
  }

  get isBinary(): boolean {
    return !isUtf8(this.bytes) || /[^\P{Cc}\t\n\r]/u.test(this.text);
  }

  /** Why data without {@link json} may have fields all the same. Plain text has none. */
  get obstacle(): string | undefined {
    if (this.problem !== undefined) return this.problem;
    if (this.decoded || /^\s*"?[[{]/.test(this.text)) return "the text is not valid JSON";
    return this.isBinary ? "binary data has no schema; search it with contains" : undefined;
  }

  toJSON(): string {
    return this.text;
  }
}

export interface DecodedRecord extends Pick<ReadRecord, "partition" | "offset"> {
  readonly timestamp: number;
  readonly key: Content | null;
  readonly value: Content | null;
  readonly headers: readonly (readonly [string, Content | null])[];
}

async function contentOf(record: ReadRecord, part: RecordPart, decoder: RecordDecoder): Promise<Content> {
  const bytes = record[part]!;
  if (bytes.length > MAX_PARSED_BYTES) return new Content(bytes, null, "data of more than 4 MiB is not decoded");
  try {
    return new Content(bytes, await decoder.decode(record, part));
  } catch (error) {
    return new Content(
      bytes,
      null,
      errorText(error, { forPeople: true }).slice(0, MAX_PROBLEM_LENGTH),
      isOutage(error),
    );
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
