/** JSON lines as the input and output of commands. */

import { addJsonLine, type LineRecord, parseJsonLine, whySkipped } from "../../lib/admin/records/json_lines.ts";
import { ByteSink } from "../../lib/protocol/records/byte_sink.ts";
import { type InputLayout, textOf } from "./format.ts";

/** Begins each record of `diverged --export`, which mixes topics. */
export const DIVERGED = { diverged: true };

/** Returns the pieces of one record's line. */
export function jsonPrinter(record: LineRecord): Uint8Array[] {
  const out = new ByteSink();
  addJsonLine(record, out);
  return [out.written()];
}

export const jsonLayout: InputLayout = {
  terminator: Uint8Array.of(0x0a),
  whySkipped: (bytes, topic) => whySkipped(textOf(bytes), topic),
  parse: (bytes, start, end) => parseJsonLine(textOf(bytes.subarray(start, end))),
};
