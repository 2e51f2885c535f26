/** `kaas consume --filter`, with the expressions of the console. */

import { decodeRecord } from "../../lib/admin/records/content.ts";
import { expressionFilter, type RecordFilter } from "../../lib/admin/records/filter.ts";
import type { RecordDecoder } from "../../lib/admin/schemas/record_decoder.ts";
import { CommandFailure, UsageError } from "../../lib/base/command_errors.ts";
import { counted } from "../../lib/base/counted.ts";
import { parseInstant } from "../../lib/base/time_text.ts";
import type { ReadRecord } from "../../lib/network/client/record_reader.ts";
import type { Terminal } from "../terminal.ts";
import { printInstant } from "./position.ts";
import { problemText } from "./schemas.ts";

/** Says on the terminal how it has understood each time. @throws {UsageError} */
export function parseFilter(expression: string, terminal: Terminal): RecordFilter {
  const timeOf = (text: string) => {
    const timeMs = parseInstant(text, Date.now());
    return Number.isNaN(timeMs) ? NaN : printInstant(terminal, JSON.stringify(text), timeMs);
  };
  try {
    return expressionFilter(expression, timeOf);
  } catch (error) {
    throw new UsageError([`--filter: ${(error as Error).message}`]);
  }
}

/** Matches records, and reports those that it leaves out without having understood them. */
export class FilterFlag {
  readonly #isMatch: RecordFilter;
  #undecoded = 0;

  /**
   * @param isStrict whether such a record is a failure
   * @throws {UsageError}
   */
  constructor(expression: string, private readonly terminal: Terminal, private readonly isStrict: boolean) {
    this.#isMatch = parseFilter(expression, terminal);
  }

  /** @throws {CommandFailure} */
  async matches(record: ReadRecord, decoder: RecordDecoder): Promise<boolean> {
    const decoded = await decodeRecord(record, decoder);
    if (this.#isMatch(decoded)) return true;
    const problem = decoded.value?.problem ?? decoded.key?.problem;
    if (problem === undefined) return false;
    if (this.isStrict) throw new CommandFailure(problemText(record, problem));
    if (this.#undecoded++ === 0) {
      this.terminal.err(`${problemText(record, problem)}. The filter sees only the bytes of such records.\n`);
    }
    return false;
  }

  /** Says how many records may be missing from the output. */
  report(): void {
    if (this.#undecoded === 0) return;
    this.terminal.err(`The filter left out ${counted(this.#undecoded, "record")} that could not be decoded.\n`);
  }
}
