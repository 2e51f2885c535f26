/** Records with registered schemas, as JSON on the command line. */

import { Buffer } from "node:buffer";
import { RegistryClient } from "../../lib/admin/schemas/client.ts";
import { RecordDecoder } from "../../lib/admin/schemas/record_decoder.ts";
import { andThen } from "../../lib/base/async/yielding.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { CommandFailure } from "../../lib/base/command_errors.ts";
import { errorText } from "../../lib/base/observability/logger.ts";
import { printable } from "../../lib/base/text_table.ts";
import type { ClusterClient } from "../../lib/network/client/cluster_client.ts";
import type { ReadRecord } from "../../lib/network/client/record_reader.ts";
import { RegistryError } from "../../lib/registry/api.ts";
import { parseSchema } from "../../lib/registry/formats/parse_schema.ts";
import { type RecordPart, schemaHeaderOf, withSchemaId } from "../../lib/registry/schema_ids.ts";
import { type Terminal } from "../terminal.ts";
import type { InputLayout } from "./format.ts";

const strictUtf8 = new TextDecoder("utf-8", { fatal: true });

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
  return {
    ...layout,
    takesAnything: false,
    parse(bytes) {
      const record = layout.parse(bytes);
      const json = record[part];
      if (json === null || json === undefined) return record;
      // A copied header would name another schema, and take precedence.
      const headers = record.headers?.filter(({ key }) => key !== schemaHeaderOf(part));
      try {
        return {
          ...record,
          headers,
          [part]: withSchemaId(
            registered.id,
            schema.encode(typeof json === "string" ? json : strictUtf8.decode(json), message),
          ),
        };
      } catch (error) {
        throw new SyntaxError(`the ${part} does not match the schema of ${subject}: ${(error as Error).message}`);
      }
    },
  };
}

/** Returns a record with JSON in place of its encoded parts. Synchronous if there are none. */
export type Decode = (record: ReadRecord) => ReadRecord | Promise<ReadRecord>;

/**
 * Any binary data can look as if it named a schema, so what cannot be decoded stays as it is, with one warning.
 * @param isStrict whether to throw {@link CommandFailure} instead
 */
export function decoding(client: ClusterClient, terminal: Terminal, isStrict: boolean): Decode {
  const decoder = new RecordDecoder(RegistryClient.of(client), systemClock);
  let hasFailed = false;
  function decodePart(record: ReadRecord, part: RecordPart) {
    return decoder.decode(record, part)?.then(({ json }) => ({ ...record, [part]: Buffer.from(json) }), (error) => {
      const problem = `${record.topic}/${record.partition}, offset ${record.offset}: ${
        printable(errorText(error, { forPeople: true }))
      }`;
      if (isStrict) throw new CommandFailure(problem);
      const isUnknown = error.cause instanceof RegistryError && error.cause.status === 404;
      if (!hasFailed && !isUnknown) terminal.err(`${problem}. Such records are printed as they are.\n`);
      hasFailed = true;
      return record;
    }) ?? record;
  }
  return (record) => andThen(decodePart(record, "value"), (decoded) => decodePart(decoded, "key"));
}
