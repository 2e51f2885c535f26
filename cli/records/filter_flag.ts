/** `kaas consume --filter`, with the expressions of the console. */

import { expressionFilter, type RecordFilter } from "../../lib/admin/records/filter.ts";
import type { Selection } from "../../lib/admin/records/selection.ts";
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
  #undecoded = 0;

  /** @param isStrict whether such a record is a failure */
  constructor(
    private readonly selection: Selection,
    private readonly terminal: Terminal,
    private readonly isStrict: boolean,
  ) {}

  /** @throws {CommandFailure} */
  async matches(record: ReadRecord): Promise<boolean> {
    const { verdict } = await this.selection.judge(record);
    if (typeof verdict === "boolean") return verdict;
    const problem = problemText(record, verdict.reason);
    if (this.isStrict) throw new CommandFailure(problem);
    if (this.#undecoded++ === 0) this.terminal.err(`${problem}. Such records may match, and are left out.\n`);
    return false;
  }

  /** Says why records may be missing from the output. */
  report(): void {
    for (const { text } of this.selection.survey!.gaps()) this.terminal.err(`Note that ${text}.\n`);
    if (this.#undecoded === 0) return;
    this.terminal.err(
      `The filter left out ${counted(this.#undecoded, "record")} that could not be decoded or compared.\n`,
    );
  }
}
