/** Throttles compaction to the configured bytes per second, and yields after each short run of work. */

import { type Clock, sleep, yieldToEventLoop } from "../../base/clock.ts";
import type { Pace } from "./cleaner_pace.ts";

/** Longest run without yielding, in ms. */
const RUN_MS = 5;
/** The throttle skips sleeps shorter than this, in ms. */
const MIN_PAUSE_MS = 1;
/** Longest single sleep, so that a cancellation is noticed in between. */
const MAX_PAUSE_MS = 100;

export interface CleanerPaceOptions {
  readonly clock: Clock;
  /** Returns the current I/O limit. Polled, since it may change. */
  bytesPerSecond(): number;
  /** Returns how long to work before yielding. */
  runMs?(): number;
  /** Yields and waits `owedMs`. The default yields to the calling thread's event loop. */
  yieldFor?(owedMs: number): Promise<void> | void;
}

export class CleanerPace implements Pace {
  readonly #options: CleanerPaceOptions;
  #runEndsMs = -Infinity;
  /** Bytes transferred in excess of the limit, as of {@link #settledMs}. */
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
    return this.#options.clock.monotonicMs() >= this.#runEndsMs || this.#debtMs() >= MIN_PAUSE_MS;
  }

  async pause(): Promise<void> {
    const {
      clock,
      runMs = () => RUN_MS,
      yieldFor = (owedMs) => owedMs === 0 ? yieldToEventLoop() : sleep(clock, owedMs),
    } = this.#options;
    const debtMs = this.#debtMs();
    await yieldFor(debtMs < MIN_PAUSE_MS ? 0 : Math.min(debtMs, MAX_PAUSE_MS));
    this.#runEndsMs = clock.monotonicMs() + runMs();
  }

  /** Returns how long to sleep until the bytes transferred are within the current rate limit. */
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
