/** A clock that runs like the machine's, and can skip ahead. */

import { type Clock, systemClock, type Timer } from "../../base/clock.ts";

export class SkippingClock implements Clock {
  #skippedMs = 0;
  #wallAheadMs = 0;
  /** For each pending timer, a function that sets it again. */
  readonly #pending = new Set<() => void>();

  readonly wallMs = () => systemClock.wallMs() + this.#wallAheadMs;
  readonly monotonicMs = () => systemClock.monotonicMs() + this.#skippedMs;

  schedule(delayMs: number, fire: () => void): Timer {
    const dueMs = this.monotonicMs() + delayMs;
    const cancel = () => {
      timer.cancel();
      this.#pending.delete(reset);
    };
    const run = () => {
      cancel();
      fire();
    };
    const reset = () => {
      timer.cancel();
      const leftMs = dueMs - this.monotonicMs();
      if (leftMs <= 0) run();
      else timer = systemClock.schedule(leftMs, run);
    };
    let timer = systemClock.schedule(delayMs, run);
    this.#pending.add(reset);
    return { cancel };
  }

  /** Skips ahead, and fires the timers that are due then. */
  skip(ms: number): void {
    this.#skippedMs += ms;
    this.#wallAheadMs += ms;
    for (const reset of [...this.#pending]) if (this.#pending.has(reset)) reset();
  }

  /** Sets the wall clock back to the machine's. Returns whether it was ahead. */
  rewind(): boolean {
    const wasAhead = this.#wallAheadMs > 0;
    this.#wallAheadMs = 0;
    return wasAhead;
  }
}
