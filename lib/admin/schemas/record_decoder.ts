/** Turns keys and values that name a registered schema into JSON. */

import type { Clock } from "../../base/clock.ts";
import type { ReadRecord } from "../../network/client/record_reader.ts";
import { concatenate } from "../../protocol/records/concatenate.ts";
import type { RecordHeader } from "../../protocol/records/record.ts";
import { MAX_SOURCE_LENGTH, type RegisteredSchema } from "../../registry/api.ts";
import { parseSchema } from "../../registry/formats/parse_schema.ts";
import type { ParsedSchema, SchemaType } from "../../registry/formats/parsed_schema.ts";
import { type RecordPart, schemaHeaderOf, type SchemaId, splitSchemaId } from "../../registry/schema_ids.ts";
import { type RegistryClient, restPath } from "./client.ts";

/** A parsed schema takes many times the size of its text, so the decoders of a thread share this many characters. */
const MAX_CACHED_LENGTH = MAX_SOURCE_LENGTH;
const ENTRY_LENGTH = 1024;
/** Any binary data can look like an ID. This many recent failures suspend the lookups for a topic's keys or values. */
const MAX_FAILURES = 20;
const FAILURE_MS = 10_000;

interface KnownSchema {
  readonly type: SchemaType;
  readonly schema: ParsedSchema;
}

const isSchemaHeader = {
  key: ({ key }: RecordHeader) => key === schemaHeaderOf("key"),
  value: ({ key }: RecordHeader) => key === schemaHeaderOf("value"),
};

const cache = {
  byDecoder: new WeakMap<RecordDecoder, Map<string, KnownSchema>>(),
  length: 0,
};

export interface Decoded {
  readonly type: SchemaType;
  readonly json: string;
  /** Decodes again, with all numbers as numbers. */
  typedJson(): string;
}

/** Decodes for one user, one record at a time. */
export class RecordDecoder {
  readonly #failures = new Map<string, { readonly error: unknown; readonly atMs: number }>();

  constructor(private readonly registry: RegistryClient, private readonly clock: Clock) {}

  /**
   * Returns null if the data names no schema. Returns a promise if the schema has to be looked up, and one that rejects
   * if the data cannot be decoded.
   */
  decode(record: ReadRecord, part: RecordPart): Decoded | Promise<Decoded> | null {
    const bytes = part === "key" ? record.key : record.value;
    if (bytes === null) return null;
    const header = record.headers.length > 0 ? record.headers.findLast(isSchemaHeader[part])?.value : null;
    const named = splitSchemaId(header ?? bytes);
    if (!named?.id) return null;
    return this.#decodeWith(
      named.id,
      `${record.topic}-${part}`,
      header ? concatenate([named.rest, bytes]) : named.rest,
    );
  }

  #decodeWith(id: SchemaId, subject: string, data: Uint8Array): Decoded | Promise<Decoded> {
    const failure = (cause: unknown) => Promise.reject(new Error(`cannot decode with schema ${id}`, { cause }));
    const decoded = ({ type, schema }: KnownSchema) => (
      { type, json: schema.decode(data), typedJson: () => schema.decode(data, "typed") }
    );
    const key = `${id} ${subject}`;
    const known = cache.byDecoder.get(this)?.get(key);
    try {
      return known ? decoded(known) : this.#lookUp(key, id, subject).then(decoded).catch(failure);
    } catch (cause) {
      return failure(cause);
    }
  }

  async #lookUp(key: string, id: SchemaId, subject: string): Promise<KnownSchema> {
    for (const [failed, { atMs }] of this.#failures) {
      if (this.clock.monotonicMs() - atMs > FAILURE_MS) this.#failures.delete(failed);
    }
    if (this.#failures.has(key)) throw this.#failures.get(key)!.error;
    const recent = [...this.#failures.keys()].filter((failed) => failed.endsWith(` ${subject}`));
    if (recent.length >= MAX_FAILURES) throw new Error("too many lookups have failed; try again later");
    try {
      const path = restPath`/schemas/${typeof id === "number" ? "ids" : "guids"}/${id}?subject=${subject}`;
      const source = await this.registry.sourceOf(await this.registry.call<RegisteredSchema>("GET", path));
      const parsed = { type: source.type, schema: await parseSchema(source) };
      if (cache.length > MAX_CACHED_LENGTH) Object.assign(cache, { byDecoder: new WeakMap(), length: 0 });
      cache.length += [source, ...source.imports].reduce((sum, { text }) => sum + text.length, ENTRY_LENGTH);
      cache.byDecoder.set(this, (cache.byDecoder.get(this) ?? new Map()).set(key, parsed));
      return parsed;
    } catch (error) {
      this.#failures.set(key, { error, atMs: this.clock.monotonicMs() });
      throw error;
    }
  }
}
