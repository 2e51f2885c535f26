/** Records with registered schemas, as JSON on the command line. */

import type { LineRecord } from "../../lib/admin/records/json_lines.ts";
import { markDecoded, schemaMarker } from "../../lib/admin/records/line_schemas.ts";
import type { Decoded, RecordDecoder } from "../../lib/admin/schemas/record_decoder.ts";
import { CommandFailure } from "../../lib/base/command_errors.ts";
import { errorText } from "../../lib/base/observability/logger.ts";
import { printable } from "../../lib/base/text_table.ts";
import type { ReadRecord } from "../../lib/network/client/record_reader.ts";
import { ByteSink } from "../../lib/protocol/records/byte_sink.ts";
import { RegistryError } from "../../lib/registry/api.ts";
import { RECORD_PARTS as PARTS, type RecordPart } from "../../lib/registry/schema_ids.ts";
import type { Terminal } from "../terminal.ts";
import type { Prepare } from "./output.ts";

/** Says where a record is that could not be decoded, and why. */
export function problemText({ topic, partition, offset }: ReadRecord, problem: string): string {
  return `${topic}/${partition}, offset ${offset}: ${printable(problem)}`;
}

/** Returns a function that names the schemas of records in their JSON lines, and warns once if it cannot. */
export function marking(decoder: RecordDecoder, terminal: Terminal): Prepare {
  let hasWarned = false;
  return schemaMarker(decoder, (error, record) => {
    const problem = problemText(record, errorText(error, { forPeople: true }));
    if (!hasWarned) terminal.err(`${problem}. kaas produce cannot check the schema IDs of such lines.\n`);
    hasWarned = true;
  });
}

/**
 * Returns a function that puts JSON in place of a record's encoded parts, valid until its next call. It is synchronous
 * unless it has to look up a schema. Any binary data can look as if it named one, so what cannot be decoded stays as it
 * is, with one warning.
 * @param isStrict whether to throw {@link CommandFailure} instead
 * @param isForLines whether the records are printed as JSON lines, which say how to encode them again
 */
export function decoding(
  decoder: RecordDecoder,
  terminal: Terminal,
  { isStrict, isForLines }: { isStrict: boolean; isForLines: boolean },
): Prepare {
  const texts = new ByteSink();
  let hasFailed = false;

  function replace(record: LineRecord, part: RecordPart, decoded: Decoded | null): void {
    if (decoded === null) return;
    if (isForLines) markDecoded(record, part, decoded);
    const start = texts.length;
    texts.addText(decoded.json);
    record[part] = texts.written(start);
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
      replace(record, PARTS[at], decoded);
    }
    return record;
  }

  async function decodeLater(record: ReadRecord, at: number, decoded: Promise<Decoded | null>): Promise<ReadRecord> {
    await decoded.then((late) => replace(record, PARTS[at], late), (error) => fail(record, error));
    return decodeParts(record, at + 1);
  }

  return (record) => {
    texts.clear();
    return decodeParts(record, 0);
  };
}
