/** Shows how far a copy is: on a terminal in one line that is redrawn, and otherwise in a line every ten seconds. */

import type { CopyProgress } from "../../lib/admin/import_kafka/from_cluster/copier.ts";
import { type Clock, repeat, type Timer } from "../../lib/base/clock.ts";
import { counted } from "../../lib/base/counted.ts";
import { sizeText } from "../../lib/base/text_table.ts";
import { CLEAR_LINE, type Terminal } from "../terminal.ts";

/** A {@link CopyProgress}, with the speed and the remaining time as estimated from recent samples. */
export interface CopyStatus extends CopyProgress {
  readonly bytesPerSecond: number;
  /** Null while the lag does not shrink. */
  readonly secondsLeft: number | null;
}

const TICK_MS = 1000;
const TICKS_PER_LINE = 10;
/** The speed is averaged over this many ticks. */
const WINDOW_TICKS = 30;
/** A copy without lag counts as up to date if the source has confirmed its end offsets within this time. */
const RECENT_MS = 5000;
const MAX_SHOWN_PROBLEMS = 10;

export class ProgressDisplay implements Disposable {
  readonly #samples: { readonly atMs: number; readonly progress: CopyProgress }[] = [];
  #shownProblems = new Set<string>();
  #timer: Timer | null = null;
  #ticks = 0;

  /** @param isJson whether each tick prints a {@link CopyStatus} as a line of JSON, on stdout */
  constructor(private readonly terminal: Terminal, private readonly clock: Clock, private readonly isJson: boolean) {}

  start(read: () => CopyProgress): void {
    this.#timer = repeat(this.clock, TICK_MS, () => this.#show(this.#statusOf(read())));
  }

  /** Prints a line that stays. */
  note(text: string): void {
    this.terminal.err(`${this.terminal.errIsTerminal ? CLEAR_LINE : ""}${text}\n`);
  }

  [Symbol.dispose](): void {
    this.#timer?.cancel();
    if (this.terminal.errIsTerminal) this.terminal.err(CLEAR_LINE);
  }

  #show(status: CopyStatus): void {
    if (this.isJson) return this.terminal.out(`${JSON.stringify(status)}\n`);
    const fresh = status.problems.filter((text) => !this.#shownProblems.has(text));
    for (const text of fresh.slice(0, MAX_SHOWN_PROBLEMS)) this.note(`Problem: ${text}.`);
    this.#shownProblems = new Set(status.problems);
    this.#ticks++;
    if (this.terminal.errIsTerminal) this.terminal.err(CLEAR_LINE + statusText(status, this.clock.wallMs()));
    else if (this.#ticks % TICKS_PER_LINE === 2) this.note(statusText(status, this.clock.wallMs()));
  }

  #statusOf(progress: CopyProgress): CopyStatus {
    const atMs = this.clock.monotonicMs();
    if (progress.lag !== null) this.#samples.push({ atMs, progress });
    if (this.#samples.length > WINDOW_TICKS) this.#samples.shift();
    const first = this.#samples.at(0) ?? { atMs, progress };
    const seconds = Math.max(atMs - first.atMs, 1) / 1000;
    const gainPerSecond = (first.progress.lagBytes - progress.lagBytes) / seconds;
    return {
      ...progress,
      bytesPerSecond: Math.round((progress.fetchedBytes - first.progress.fetchedBytes) / seconds),
      secondsLeft: progress.lag === 0 ? 0 : gainPerSecond > 0 ? Math.ceil(progress.lagBytes / gainPerSecond) : null,
    };
  }
}

/** Formats a status: `Copied 1.5 GiB of 2 topics at 80 MiB/s; lag 120,000 (3 GiB), 40 s left`. */
function statusText(status: CopyStatus, nowMs: number): string {
  const { topics, copiedBytes, bytesPerSecond, problems } = status;
  const copied = `Copied ${sizeText(copiedBytes)} of ${counted(topics, "topic")} at ${sizeText(bytesPerSecond)}/s`;
  return `${copied}; ${lagText(status, nowMs)}${problems.length > 0 ? `; ${counted(problems.length, "problem")}` : ""}`;
}

function lagText({ lag, lagBytes, completeAsOfMs, secondsLeft, problems }: CopyStatus, nowMs: number): string {
  const ageMs = nowMs - completeAsOfMs;
  if (lag === null) return "lag not known yet";
  if (lag === 0 && ageMs > RECENT_MS) return `up to date as of ${secondsText(ageMs / 1000)} ago`;
  if (lag === 0) return problems.length > 0 ? "no lag" : "up to date";
  const left = secondsLeft === null ? "not catching up yet" : `${secondsText(secondsLeft)} left`;
  return `lag ${lag.toLocaleString("en-US")} (${sizeText(lagBytes)}), ${left}`;
}

function secondsText(seconds: number): string {
  if (seconds < 120) return `${Math.round(seconds)} s`;
  return seconds < 7200 ? `${Math.round(seconds / 60)} min` : `${(seconds / 3600).toFixed(1)} h`;
}
