/**
 * A progress bar on stderr. It is drawn only on a terminal, at a limited rate, and erased at the end, so it never
 * appears in files or results.
 */

import { type Progress } from "../lib/admin/operations/changes/plan.ts";
import { type Clock, systemClock } from "../lib/base/clock.ts";
import { CLEAR_LINE, type Terminal } from "./terminal.ts";

const BAR_CELLS = 30;
const REDRAW_MS = 100;

/** Runs work, and shows what it reports. */
export function withProgress<T>(terminal: Terminal, run: (report: Progress) => Promise<T>): Promise<T> {
  const text = new ProgressBar(terminal, systemClock, Infinity);
  const bar = new ProgressBar(terminal, systemClock, 1);
  let shown = 0;
  return run((label, fraction) => {
    if (fraction === undefined) return text.advance(0, label);
    bar.advance(fraction - shown, label);
    shown = fraction;
  }).finally(() => [text, bar].forEach((one) => one.end()));
}

export class ProgressBar {
  readonly #terminal: Terminal;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #total: number;
  #done = 0;
  #drawnAtMs: number;
  #drawn = false;

  /** `total` is the amount of work, in any unit; `Infinity` if unknown. Nothing is drawn in the first `REDRAW_MS`. */
  constructor(terminal: Terminal, clock: Pick<Clock, "monotonicMs">, total: number) {
    this.#terminal = terminal;
    this.#clock = clock;
    this.#total = total;
    this.#drawnAtMs = clock.monotonicMs();
  }

  /** Adds `amount` to the progress. `label` names the current item; a function is called only to draw it. */
  advance(amount: number, label: string | (() => string)): void {
    this.#done += amount;
    if (!this.#terminal.errIsTerminal) return;
    const now = this.#clock.monotonicMs();
    if (now - this.#drawnAtMs < REDRAW_MS) return;
    this.#drawnAtMs = now;
    this.#drawn = true;
    if (typeof label === "function") label = label();
    if (this.#total === Infinity) return this.#terminal.err(`${CLEAR_LINE}${label}`);
    const fraction = this.#total === 0 ? 1 : Math.min(1, this.#done / this.#total);
    const full = Math.floor(fraction * BAR_CELLS);
    const bar = "█".repeat(full) + "░".repeat(BAR_CELLS - full);
    this.#terminal.err(`${CLEAR_LINE}${bar} ${String(Math.floor(fraction * 100)).padStart(3)} %  ${label}`);
  }

  /** Erases the bar. */
  end(): void {
    if (this.#drawn) this.#terminal.err(CLEAR_LINE);
  }
}
