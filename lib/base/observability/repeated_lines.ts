/**
 * Counts the repetitions of log lines, so that a lasting error is written at most once a minute.
 *
 * Invariants:
 * - Every repetition is reported: when its minute ends, when its line is forgotten, or by `flush`.
 * - Memory is bounded, and a line that has not recurred for a minute takes none.
 */

import type { Clock, Timer } from "../clock.ts";

const INTERVAL_MS = 60_000;
/** The limit on the size of all lines, in characters. About 4,000 usual lines fit. */
const MAX_SIZE = 2_000_000;
/** What the entry and timer of a line add to its size. */
const ENTRY_SIZE = 300;

/** The repetitions of a line since it was last written. */
export interface Repetitions {
  count: number;
  /** The time of the latest one, in wall-clock ms. */
  lastMs: number;
}

interface Entry extends Repetitions {
  timer: Timer;
}

export class RepeatedLines {
  /** The line that has not occurred for the longest time comes first. */
  readonly #entries = new Map<string, Entry>();
  #size = 0;

  /** @param report writes a line with its count; must not throw */
  constructor(
    private readonly clock: Clock,
    private readonly report: (line: string, repetitions: Repetitions) => void,
  ) {}

  /** Notes an occurrence of a line. Returns true if it was counted as a repetition, and false if it must be written. */
  count(line: string): boolean {
    const entry = this.#entries.get(line);
    if (entry === undefined) {
      this.#add(line);
      return false;
    }
    entry.count++;
    entry.lastMs = this.clock.wallMs();
    this.#entries.delete(line);
    this.#entries.set(line, entry);
    return true;
  }

  /** Reports all repetitions now, and forgets their lines. */
  flush(): void {
    for (const line of this.#entries.keys()) this.#forget(line);
  }

  #add(line: string): void {
    this.#entries.set(line, { count: 0, lastMs: 0, timer: this.#beginInterval(line) });
    this.#size += ENTRY_SIZE + line.length;
    while (this.#size > MAX_SIZE) this.#forget(this.#entries.keys().next().value!);
  }

  #beginInterval(line: string): Timer {
    return this.clock.schedule(INTERVAL_MS, () => {
      const entry = this.#entries.get(line)!;
      if (entry.count === 0) return this.#forget(line);
      this.report(line, entry);
      entry.count = 0;
      entry.timer = this.#beginInterval(line);
    });
  }

  #forget(line: string): void {
    const entry = this.#entries.get(line)!;
    entry.timer.cancel();
    this.#entries.delete(line);
    this.#size -= ENTRY_SIZE + line.length;
    if (entry.count > 0) this.report(line, entry);
  }
}
