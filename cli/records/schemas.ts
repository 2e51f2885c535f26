/** Records with registered schemas, as JSON on the command line. */

import { isUtf8 } from "node:buffer";
import { RegistryClient } from "../../lib/admin/schemas/client.ts";
import type { Decoded, RecordDecoder } from "../../lib/admin/schemas/record_decoder.ts";
import { CommandFailure } from "../../lib/base/command_errors.ts";
import { errorText } from "../../lib/base/observability/logger.ts";
import { printable } from "../../lib/base/text_table.ts";
import type { ClusterClient } from "../../lib/network/client/cluster_client.ts";
import type { ReadRecord } from "../../lib/network/client/record_reader.ts";
import { ByteSink } from "../../lib/protocol/records/byte_sink.ts";
import { RegistryError } from "../../lib/registry/api.ts";
import { parseSchema } from "../../lib/registry/formats/parse_schema.ts";
import { type RecordPart, schemaHeaderOf, withSchemaId } from "../../lib/registry/schema_ids.ts";
import { type Terminal } from "../terminal.ts";
import type { InputLayout } from "./format.ts";

const PARTS: readonly RecordPart[] = ["value", "key"];
const utf8 = new TextDecoder();

export interface EncodingOptions {
  /** `SUBJECT` or `SUBJECT:VERSION`. */
  readonly schema?: string | undefined;
  readonly keySchema?: string | undefined;
  readonly message?: string | undefined;
}

/** Returns a layout that also encodes keys and values from JSON. @throws {RegistryError} */
export async function encodingLayout(
  client: ClusterClient,
  layout: InputLayout,
  options: EncodingOptions,
): Promise<InputLayout> {
  const registry = RegistryClient.of(client);
  if (options.keySchema !== undefined) layout = await encoding(registry, layout, "key", options.keySchema);
  return options.schema === undefined
    ? layout
    : await encoding(registry, layout, "value", options.schema, options.message);
}

async function encoding(
  registry: RegistryClient,
  layout: InputLayout,
  part: RecordPart,
  name: string,
  message?: string,
): Promise<InputLayout> {
  const [, subject, version] = /^(.*?)(?::(\d+))?$/s.exec(name)!;
  const registered = await registry.version(subject, version ? Number(version) : undefined);
  const schema = await parseSchema(await registry.sourceOf(registered));
  const header = schemaHeaderOf(part);
  const prefix = withSchemaId(registered.id, new Uint8Array(0));
  const out = new ByteSink();
  return {
    ...layout,
    takesAnything: false,
    parse(bytes) {
      const record = layout.parse(bytes);
      const json = record[part];
      if (json === null || json === undefined) return record;
      // A copied header would name another schema, and take precedence.
      record.headers = record.headers?.filter(({ key }) => key !== header);
      try {
        const data = schema.encode(typeof json === "string" ? json : strictText(json), message);
        out.add(prefix);
        out.add(data);
        record[part] = out.take();
        return record;
      } catch (error) {
        throw new SyntaxError(`the ${part} does not match the schema of ${subject}: ${(error as Error).message}`);
      }
    },
  };
}

/** A decoder that is itself strict takes several times as long. @throws {SyntaxError} */
function strictText(bytes: Uint8Array): string {
  const text = utf8.decode(bytes);
  if (text.includes("\ufffd") && !isUtf8(bytes)) throw new SyntaxError("not UTF-8 text");
  return text;
}

/** Says where a record is that could not be decoded, and why. */
export function problemText({ topic, partition, offset }: ReadRecord, problem: string): string {
  return `${topic}/${partition}, offset ${offset}: ${printable(problem)}`;
}

/**
 * Returns a function that puts JSON in place of a record's encoded parts, valid until its next call. It is synchronous
 * unless it has to look up a schema. Any binary data can look as if it named one, so what cannot be decoded stays as it
 * is, with one warning.
 * @param isStrict whether to throw {@link CommandFailure} instead
 */
export function decoding(
  decoder: RecordDecoder,
  terminal: Terminal,
  isStrict: boolean,
): (record: ReadRecord) => ReadRecord | Promise<ReadRecord> {
  const texts = new ByteSink();
  let hasFailed = false;

  function bytesOf({ json }: Decoded): Uint8Array {
    const start = texts.length;
    texts.addText(json);
    return texts.written(start);
  }

  function fail(record: ReadRecord, error: Error): void {
    const problem = problemText(record, errorText(error, { forPeople: true }));
    if (isStrict) throw new CommandFailure(problem);
    const isUnknown = error.cause instanceof RegistryError && error.cause.status === 404;
    if (!hasFailed && !isUnknown) terminal.err(`${problem}. Such records are printed as they are.\n`);
    hasFailed = true;
  }

  /** Decodes the parts of a record from the one at `first` on. */
  function decodeParts(record: ReadRecord, first: number): ReadRecord | Promise<ReadRecord> {
    for (let at = first; at < PARTS.length; at++) {
      const decoded = decoder.decode(record, PARTS[at]);
      if (decoded instanceof Promise) return decodeLater(record, at, decoded);
      if (decoded !== null) record[PARTS[at]] = bytesOf(decoded);
    }
    return record;
  }

  async function decodeLater(record: ReadRecord, at: number, decoded: Promise<Decoded>): Promise<ReadRecord> {
    await decoded.then((late) => record[PARTS[at]] = bytesOf(late), (error) => fail(record, error));
    return decodeParts(record, at + 1);
  }

  return (record) => {
    texts.clear();
    return decodeParts(record, 0);
  };
}
