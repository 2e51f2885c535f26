/** Writes the records of `kaas consume` to standard output. */

import type { ReadRecord } from "../../lib/network/client/record_reader.ts";
import { ByteSink } from "../../lib/protocol/records/byte_sink.ts";
import type { Streams } from "../streams.ts";
import type { Printer } from "./format.ts";

/** Returns the record to print in place of one that was read, or null to leave it out. */
export type Prepare = (record: ReadRecord) => ReadRecord | null | Promise<ReadRecord | null>;

/** If the output is read slowly, printing pauses at this interval to commit offsets. */
export const PRINT_MS = 1000;
const WRITE_BYTES = 64 * 1024;

/** Prints up to `limit` records. One {@link print} at a time. */
export class Output {
  /** How many records were printed. */
  count = 0;
  /** How many records were printed or left out. */
  seen = 0;
  prepare: Prepare = (record) => record;
  readonly #sink = new ByteSink();

  constructor(private readonly streams: Streams, private readonly printer: Printer, readonly limit: number) {}

  /** Prints records for about `limitMs`, and leaves the rest to the next poll. Returns false if stdout is closed. */
  async print(records: Iterable<ReadRecord>, limitMs = PRINT_MS): Promise<boolean> {
    const sink = this.#sink;
    const endMs = performance.now() + limitMs;
    for (const record of records) {
      this.seen++;
      let prepared = this.prepare(record);
      if (prepared instanceof Promise) prepared = await prepared;
      if (prepared === null) continue;
      this.printer(prepared, sink);
      if (++this.count === this.limit) break;
      if (sink.length < WRITE_BYTES) continue;
      if (!await this.#flush()) return false;
      if (performance.now() > endMs) return true;
    }
    return await this.#flush();
  }

  async #flush(): Promise<boolean> {
    const isRead = await this.streams.write(this.#sink.written());
    this.#sink.clear();
    return isRead;
  }
}
