/**
 * Turns keys and values that name a registered schema into JSON.
 *
 * Keys are often binary without any schema, and a large `Long` begins like an ID. So unless the topic has a subject for
 * its keys, a key counts as plain bytes if its ID is unknown, belongs to values only, or does not decode it.
 */

import type { Clock } from "../../base/clock.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import { KafkaError } from "../../base/errors.ts";
import { isDenial } from "../../network/client/broker_refusal.ts";
import { UnsupportedApi } from "../../network/client/connection.ts";
import type { ReadRecord } from "../../network/client/record_reader.ts";
import { concatenate } from "../../protocol/records/concatenate.ts";
import type { RecordHeader } from "../../protocol/records/record.ts";
import { ignoreMissing, MAX_SOURCE_LENGTH, RegistryError } from "../../registry/api.ts";
import { type RecordPart, schemaHeaderOf, type SchemaId, splitSchemaId } from "../../registry/schema_ids.ts";
import { type RegistryClient, restPath } from "./client.ts";
import { fetchSchema, type KnownSchema } from "./known_schema.ts";

/** A parsed schema takes many times the size of its text, so the decoders of a thread share this many characters. */
const MAX_CACHED_LENGTH = MAX_SOURCE_LENGTH;
const ENTRY_LENGTH = 1024;
/** Any binary data can look like an ID. This many recent failures suspend the lookups for a topic's keys or values. */
const MAX_FAILURES = 20;
const FAILURE_MS = 10_000;

const isSchemaHeader = {
  key: ({ key }: RecordHeader) => key === schemaHeaderOf("key"),
  value: ({ key }: RecordHeader) => key === schemaHeaderOf("value"),
};

const cache = {
  byDecoder: new WeakMap<RecordDecoder, Map<string, KnownSchema>>(),
  length: 0,
};

export interface NamedSchema {
  readonly id: SchemaId;
  /** What follows the ID. */
  readonly data: Uint8Array;
}

export interface Decoded extends NamedSchema {
  readonly known: KnownSchema;
  readonly json: string;
}

/** Returns the schema that a key or value seems to name, in a header or in its first bytes. */
export function namedSchemaOf(record: ReadRecord, part: RecordPart): NamedSchema | null {
  const bytes = part === "key" ? record.key : record.value;
  if (bytes === null) return null;
  const header = record.headers.length > 0 ? record.headers.findLast(isSchemaHeader[part])?.value : null;
  const named = splitSchemaId(header ?? bytes);
  return named?.id ? { id: named.id, data: header ? concatenate([named.rest, bytes]) : named.rest } : null;
}

/** Returns whether {@link RecordDecoder.decode} has failed for lack of an answer, so that a later try may succeed. */
export function isOutage(failure: unknown): boolean {
  const { cause } = failure as Error;
  if (cause instanceof RegistryError) return cause.status >= 500 || [200, 408, 429].includes(cause.status);
  if (cause instanceof UnsupportedApi || isDenial(cause)) return false;
  return cause instanceof CommandFailure || cause instanceof KafkaError;
}

/** Decodes for one user, one record at a time. */
export class RecordDecoder {
  readonly #failures = new Map<string, { readonly error: unknown; readonly atMs: number }>();
  /** By topic: whether it has a subject for its keys. */
  readonly #hasKeySubject = new Map<string, boolean>();

  constructor(private readonly registry: RegistryClient, private readonly clock: Clock) {}

  /**
   * Returns null if the data has no schema. Returns a promise if the schema has to be looked up, and one that rejects
   * if the data cannot be decoded.
   */
  decode(record: ReadRecord, part: RecordPart): Decoded | Promise<Decoded | null> | null {
    const named = namedSchemaOf(record, part);
    if (named === null) return null;
    const known = this.knownSchema(named.id, record.topic, part);
    try {
      if (known) return decodedWith(known, named);
    } catch {
      // The slower path says why.
    }
    return this.#decodeLater(record, part, named, known);
  }

  /** Returns the schema of an ID if it has been looked up. */
  knownSchema(id: SchemaId, topic: string, part: RecordPart): KnownSchema | undefined {
    return cache.byDecoder.get(this)?.get(`${id} ${topic}-${part}`);
  }

  async #decodeLater(record: ReadRecord, part: RecordPart, named: NamedSchema, known: KnownSchema | undefined) {
    try {
      return decodedWith(known ?? await this.#lookUp(named.id, record.topic, part), named);
    } catch (cause) {
      const whose = part === "key" ? "the key " : "";
      const failure = new Error(`cannot decode ${whose}with schema ${named.id}`, { cause });
      if (part === "value" || isOutage(failure) || record.headers.some(isSchemaHeader.key)) throw failure;
      if (await this.#expectsKeys(record.topic).catch(() => true)) throw failure;
      return null;
    }
  }

  async #expectsKeys(topic: string): Promise<boolean> {
    if (!this.#hasKeySubject.has(topic)) {
      // If the call fails, it is not repeated for each record.
      this.#hasKeySubject.set(topic, true);
      const versions = await this.registry.versions(`${topic}-key`, true)
        .catch((error) => error instanceof UnsupportedApi ? undefined : ignoreMissing(error));
      this.#hasKeySubject.set(topic, versions !== undefined);
    }
    return this.#hasKeySubject.get(topic)!;
  }

  async #lookUp(id: SchemaId, topic: string, part: RecordPart): Promise<KnownSchema> {
    const subject = `${topic}-${part}`;
    const key = `${id} ${subject}`;
    for (const [failed, { atMs }] of this.#failures) {
      if (this.clock.monotonicMs() - atMs > FAILURE_MS) this.#failures.delete(failed);
    }
    if (this.#failures.has(key)) throw this.#failures.get(key)!.error;
    const recent = [...this.#failures.keys()].filter((failed) => failed.endsWith(` ${subject}`));
    if (recent.length >= MAX_FAILURES) throw new Error("too many lookups have failed; try again later");
    try {
      const known = await fetchSchema(this.registry, id, subject);
      if (part === "key" && await this.#isForValues(id, subject)) throw new Error("that is a schema of values");
      const { source } = known;
      if (cache.length > MAX_CACHED_LENGTH) Object.assign(cache, { byDecoder: new WeakMap(), length: 0 });
      cache.length += [source, ...source.imports].reduce((sum, { text }) => sum + text.length, ENTRY_LENGTH);
      cache.byDecoder.set(this, (cache.byDecoder.get(this) ?? new Map()).set(key, known));
      return known;
    } catch (error) {
      this.#failures.set(key, { error, atMs: this.clock.monotonicMs() });
      throw error;
    }
  }

  /** Not every registry lists the subjects of an ID. */
  async #isForValues(id: SchemaId, subject: string): Promise<boolean> {
    if (typeof id !== "number") return false;
    const path = restPath`/schemas/ids/${id}/subjects?subject=${subject}&deleted=true`;
    const subjects = await this.registry.list<string>(path).catch(() => []);
    return subjects.length > 0 && subjects.every((one) => `${one}`.endsWith("-value"));
  }
}

function decodedWith(known: KnownSchema, { id, data }: NamedSchema): Decoded {
  return { id, data, known, json: known.schema.decode(data) };
}
