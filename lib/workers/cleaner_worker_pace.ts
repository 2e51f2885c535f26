/**
 * The pace of compaction: no more bytes in a second than the settings allow, and after each short run of work others get
 * theirs.
 */

import { type Clock, othersTurn, sleep } from "../clock.ts";
import type { Pace } from "../storage/compaction/cleaner_pace.ts";

/** How long a thread has no ear for anything else. */
const RUN_MS = 5;
/** What is owed less is not waited for. */
const SHORTEST_WAIT_MS = 1;
/** Longest single rest: what is to end looks up in between. */
const LONGEST_REST_MS = 100;

export interface CleanerPaceOptions {
  readonly clock: Clock;
  /** Asked again and again: the limit may change. */
  bytesPerSecond(): number;
  /** How long work goes on until others have their turn. */
  runMs?(): number;
  /** Lets others have their turn, and passes `owedMs`; in the thread that calls where nothing else is said. */
  giveWay?(owedMs: number): Promise<void> | void;
}

export class CleanerPace implements Pace {
  readonly #options: CleanerPaceOptions;
  #runEndsMs = -Infinity;
  /** Bytes that were moved before the limit allows it, as of {@link #settledMs}. */
  #owedBytes = 0;
  #settledMs = -Infinity;

  constructor(options: CleanerPaceOptions) {
    this.#options = options;
  }

  moved(bytes: number): void {
    this.#debtMs();
    this.#owedBytes += bytes;
  }

  isDue(): boolean {
    return this.#options.clock.monotonicMs() >= this.#runEndsMs || this.#debtMs() >= SHORTEST_WAIT_MS;
  }

  async rest(): Promise<void> {
    const { clock, runMs = () => RUN_MS, giveWay = (owedMs) => owedMs === 0 ? othersTurn() : sleep(clock, owedMs) } =
      this.#options;
    const debtMs = this.#debtMs();
    await giveWay(debtMs < SHORTEST_WAIT_MS ? 0 : Math.min(debtMs, LONGEST_REST_MS));
    this.#runEndsMs = clock.monotonicMs() + runMs();
  }

  /** How long it takes, at the present limit, until nothing is owed. */
  #debtMs(): number {
    const { clock, bytesPerSecond } = this.#options;
    const nowMs = clock.monotonicMs();
    const bytesPerMs = bytesPerSecond() / 1000;
    if (nowMs > this.#settledMs) {
      this.#owedBytes = Math.max(0, this.#owedBytes - (nowMs - this.#settledMs) * bytesPerMs);
      this.#settledMs = nowMs;
    }
    return this.#owedBytes / bytesPerMs;
  }
}
