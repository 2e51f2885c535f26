/**
 * Schemas on a record's way out of a topic, and into one. An ID means something only in its own registry, so a line
 * carries a digest of each schema, and is refused where the ID means another.
 */

import { Buffer, isUtf8 } from "node:buffer";
import { UnsupportedApi } from "../../network/client/connection.ts";
import type { ReadRecord } from "../../network/client/record_reader.ts";
import { ByteSink } from "../../protocol/records/byte_sink.ts";
import { ignoreMissing } from "../../registry/api.ts";
import type { EncodingChoice } from "../../registry/formats/parsed_schema.ts";
import {
  RECORD_PARTS,
  type RecordPart,
  schemaHeaderOf,
  type SchemaId,
  schemaIdBytes,
  splitSchemaId,
} from "../../registry/schema_ids.ts";
import type { RegistryClient } from "../schemas/client.ts";
import { fetchSchema, KnownSchema } from "../schemas/known_schema.ts";
import { type Decoded, isOutage, namedSchemaOf, type RecordDecoder } from "../schemas/record_decoder.ts";
import { type InputRecord, type LineRecord, MARK_FIELDS, type SchemaMark } from "./json_lines.ts";

/** Binary data may look like any number of IDs. */
const MAX_REMEMBERED_IDS = 10_000;
const FLAGS = { key: "--key-schema", value: "--schema" } as const;

const utf8 = new TextDecoder();

/**
 * Returns a function that marks the encoded parts of a record with their schemas. It is synchronous for known IDs.
 * @param onOutage is called if a part stays unmarked because the registry does not answer
 */
export function schemaMarker(
  decoder: RecordDecoder,
  onOutage: (error: Error, record: ReadRecord) => void,
): (record: LineRecord) => LineRecord | Promise<LineRecord> {
  /** Null for an ID that the registry has given no schema for. */
  const marks = new Map<string, SchemaMark | null>();
  /** Most records have the schemas of the one before. */
  const last: Partial<Record<RecordPart, { id: SchemaId; topic: string; name: string }>> = {};

  /** Data has a schema only if that decodes it. One such record proves the ID for the others. */
  async function learn(record: LineRecord, part: RecordPart, id: SchemaId, name: string): Promise<void> {
    if (marks.size > MAX_REMEMBERED_IDS) marks.clear();
    try {
      const decoded = await decoder.decode(record, part);
      if (decoded !== null) marks.set(name, record[MARK_FIELDS[part]] = markOf(decoded));
    } catch (error) {
      if (isOutage(error)) onOutage(error as Error, record);
    }
    if (!marks.has(name) && !decoder.knownSchema(id, record.topic, part)) marks.set(name, null);
  }

  function markParts(record: LineRecord, first: number): LineRecord | Promise<LineRecord> {
    for (let at = first; at < RECORD_PARTS.length; at++) {
      const part = RECORD_PARTS[at];
      const named = namedSchemaOf(record, part);
      if (named === null) continue;
      const { id } = named;
      const { topic } = record;
      if (last[part]?.id !== id || last[part].topic !== topic) {
        last[part] = { id, topic, name: `${id} ${topic}-${part}` };
      }
      const { name } = last[part];
      const mark = marks.get(name);
      if (mark === undefined) return learn(record, part, id, name).then(() => markParts(record, at + 1));
      if (mark !== null) record[MARK_FIELDS[part]] = mark;
    }
    return record;
  }

  return (record) => markParts(record, 0);
}

function markOf({ id, known }: Decoded): SchemaMark {
  return { id, digest: known.digest };
}

/** Marks a part that is about to be replaced by its JSON, and notes if that would not give the same bytes again. */
export function markDecoded(record: LineRecord, part: RecordPart, decoded: Decoded): void {
  const { id, known: { schema, digest }, json, data } = decoded;
  const message = schema.messageOf?.(data);
  record[MARK_FIELDS[part]] = { id, digest, decoded: true, message };
  let isExact = false;
  try {
    isExact = Buffer.compare(schema.encode(json, { message }), data) === 0;
  } catch {
    // Its producer was less strict than the encoder.
  }
  if (!isExact) (record.inexact ??= []).push(part);
}

export interface EncodingOptions extends EncodingChoice {
  /** `SUBJECT` or `SUBJECT:VERSION`. */
  readonly schema?: string | undefined;
  readonly keySchema?: string | undefined;
  /** Whether schema IDs that cannot be compared are trusted. */
  readonly yes?: true | undefined;
}

/** What an ID means at the target. Undefined for nothing, and null if the target has no registry to ask. */
type Target = KnownSchema | undefined | null;

type Content = Uint8Array | string;

/** A schema that the user has named. */
interface Chosen {
  /** For messages. */
  readonly name: string;
  readonly prefix: Uint8Array;
  readonly known: KnownSchema;
}

/** Gives the keys and values of input their bytes for one topic. */
export class RecordEncoder {
  readonly #targets = { key: new Map<SchemaId, Target>(), value: new Map<SchemaId, Target>() };
  readonly #out = new ByteSink();

  private constructor(
    private readonly registry: RegistryClient,
    private readonly topic: string,
    private readonly options: EncodingOptions,
    private readonly chosen: Readonly<Record<RecordPart, Chosen | undefined>>,
  ) {}

  /** @throws {RegistryError} if a schema of the options does not exist */
  static async open(registry: RegistryClient, topic: string, options: EncodingOptions): Promise<RecordEncoder> {
    const choose = async (name: string | undefined): Promise<Chosen | undefined> => {
      if (name === undefined) return undefined;
      const [, subject, version] = /^(.*?)(?::(\d+))?$/s.exec(name)!;
      const registered = await registry.version(subject, version ? Number(version) : undefined);
      const { id } = registered;
      const known = await KnownSchema.of(registry, registered);
      return { name: `the schema of ${subject}`, prefix: schemaIdBytes(id), known };
    };
    const chosen = { key: await choose(options.keySchema), value: await choose(options.schema) };
    return new RecordEncoder(registry, topic, options, chosen);
  }

  /** Changes the record. Returns a promise if it has to look up a schema. @throws {SyntaxError} */
  encode(record: InputRecord): Promise<void> | void {
    const { chosen } = this;
    const checking = record.formerTopic === undefined || this.options.yes
      ? undefined
      : this.#refuseForeign(record, "value", record.value, record.valueSchema ?? chosen.value) ??
        this.#refuseForeign(record, "key", record.key, record.keySchema ?? chosen.key);
    if (checking) return checking.then(() => this.encode(record));
    if (!(chosen.key ?? chosen.value ?? record.keySchema ?? record.valueSchema ?? record.inexact)) return;
    const lookup = this.#lookUpNew(record.valueSchema, "value") ?? this.#lookUpNew(record.keySchema, "key");
    if (lookup) return lookup.then(() => this.encode(record));
    const { key = null, value = null } = record;
    if (value !== null) record.value = this.#encoded(record, "value", value, record.valueSchema, chosen.value);
    if (key !== null) record.key = this.#encoded(record, "key", key, record.keySchema, chosen.key);
  }

  /**
   * An export from kaas marks all that its registry decodes. Other data that a schema of this cluster decodes may have its ID
   * from another registry, and consumers would then misread it. Returns a promise if it has to look that up first.
   */
  #refuseForeign(record: InputRecord, part: RecordPart, content: Content | null = null, schema: object | undefined) {
    if (schema !== undefined || content === null) return;
    const header = record.headers?.findLast(({ key }) => key === schemaHeaderOf(part))?.value;
    if (!header && content[0] !== 0 && content[0] !== "\0") return;
    const named = splitSchemaId(Buffer.from(header ?? content));
    if (!named?.id) return;
    if (!this.#targets[part].has(named.id)) {
      // Binary data may look like any number of IDs, and a user need not have access to the registry.
      if (this.#targets[part].size > MAX_REMEMBERED_IDS) return;
      return this.#lookUp(named.id, part).catch((cause) => {
        if (isOutage({ cause })) throw cause;
        this.#targets[part].set(named.id, undefined);
      });
    }
    const known = this.#targets[part].get(named.id);
    if (known && decodes(known, header ? Buffer.concat([named.rest, Buffer.from(content)]) : named.rest)) {
      throw new SyntaxError(
        `the ${part} names schema ${named.id}, and the export does not say which schema that was. If this cluster has the ` +
          "same schema under that ID, give --yes",
      );
    }
  }

  #lookUpNew(mark: SchemaMark | undefined, part: RecordPart): Promise<void> | undefined {
    return mark === undefined || this.#targets[part].has(mark.id) ? undefined : this.#lookUp(mark.id, part);
  }

  async #lookUp(id: SchemaId, part: RecordPart): Promise<void> {
    const known = await fetchSchema(this.registry, id, `${this.topic}-${part}`)
      .catch((error) => error instanceof UnsupportedApi ? null : ignoreMissing(error));
    this.#targets[part].set(id, known);
  }

  /** Returns the bytes for a key or value. The caller reads the record's fields, since a computed name is slow. */
  #encoded(
    record: InputRecord,
    part: RecordPart,
    content: Content,
    mark: SchemaMark | undefined,
    chosen: Chosen | undefined,
  ): Content {
    if (chosen !== undefined && (mark === undefined || mark.decoded)) {
      // A copied header would name another schema, and take precedence.
      record.headers &&= record.headers.filter(({ key }) => key !== schemaHeaderOf(part));
      const message = (part === "value" ? this.options.message : undefined) ?? mark?.message;
      return this.#joined(chosen.prefix, this.#dataOf(content, part, chosen.known, message, chosen.name));
    }
    if (record.inexact?.includes(part)) {
      throw new SyntaxError(
        `the export has changed the spelling of this ${part}, so it would not get its bytes back. For an exact copy, ` +
          'export with --json alone; to write it as it is now, remove the field "inexact"',
      );
    }
    if (mark === undefined) return content;
    if (chosen !== undefined && chosen.known.digest !== mark.digest) {
      throw new SyntaxError(`the ${part} is already encoded; to give it another schema, export it with --decode`);
    }
    if (mark.decoded && this.#targets[part].get(mark.id) === null) {
      throw new SyntaxError(`the ${part} was decoded, and this cluster has no registry to encode it`);
    }
    const known = this.#requireSame(mark, part);
    if (!mark.decoded || known === null) return content;
    const data = this.#dataOf(content, part, known, mark.message, `schema ${mark.id}`);
    const header = record.headers?.findLast(({ key }) => key === schemaHeaderOf(part))?.value;
    // Beside the ID, a header has the position of a Protobuf message.
    const inHeader = header ? splitSchemaId(Buffer.from(header))?.rest.length : undefined;
    return inHeader === undefined ? this.#joined(schemaIdBytes(mark.id), data) : data.slice(inHeader);
  }

  #requireSame({ id, digest }: SchemaMark, part: RecordPart): KnownSchema | null {
    const known = this.#targets[part].get(id);
    if (known === null ? this.options.yes : known?.digest === digest) return known!;
    if (known === null) {
      throw new SyntaxError(
        `the ${part} has schema ${id}, and this cluster has no registry to compare that with. If its consumers know that ` +
          "schema by the same ID, give --yes",
      );
    }
    throw new SyntaxError(
      `the ${part} has schema ${id}, which ${known ? "is another schema" : "does not exist"} in this cluster. ` +
        `Register its schema here, export the records with --json --decode, and load them with ${FLAGS[part]} SUBJECT`,
    );
  }

  #dataOf(json: Content, part: RecordPart, known: KnownSchema, message: string | undefined, name: string) {
    try {
      const text = typeof json === "string" ? json : strictText(json);
      return known.schema.encode(text, { message, avroJson: this.options.avroJson });
    } catch (error) {
      throw new SyntaxError(`the ${part} does not match ${name}: ${(error as Error).message}`);
    }
  }

  #joined(prefix: Uint8Array, data: Uint8Array): Uint8Array {
    this.#out.add(prefix);
    this.#out.add(data);
    return this.#out.take();
  }
}

function decodes({ schema }: KnownSchema, data: Uint8Array): boolean {
  try {
    schema.decode(data);
    return true;
  } catch {
    return false;
  }
}

/** A decoder that is itself strict takes several times as long. @throws {SyntaxError} */
function strictText(bytes: Uint8Array): string {
  const text = utf8.decode(bytes);
  if (text.includes("\ufffd") && !isUtf8(bytes)) throw new SyntaxError("not UTF-8 text");
  return text;
}
