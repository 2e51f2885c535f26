/** Gives many operations the same timeout with one timer. Setting a timer for each would cost more than a quick one takes. */

import type { Clock, Timer } from "../clock.ts";

export class Watchdog {
  /** Oldest first. Times are monotonic ms. */
  readonly #running: { readonly dueMs: number; expire(): void }[] = [];
  #timer: Timer | null = null;

  constructor(private readonly clock: Clock, private readonly timeoutMs: number) {}

  /** Settles like `work`, or rejects with the result of `late` after the timeout. The work is not stopped. */
  watch<T>(work: Promise<T>, late: () => Error): Promise<T> {
    return new Promise((resolve, reject) => {
      const entry = { dueMs: this.clock.monotonicMs() + this.timeoutMs, expire: () => reject(late()) };
      this.#running.push(entry);
      this.#timer ??= this.clock.schedule(this.timeoutMs, this.#check);
      const end = <V>(settle: (outcome: V) => void) => (outcome: V) => {
        const at = this.#running.indexOf(entry);
        if (at >= 0) this.#running.splice(at, 1);
        settle(outcome);
      };
      work.then(end(resolve), end(reject));
    });
  }

  /** Cancels the timer. Call when no operation is running. */
  stop(): void {
    this.#timer?.cancel();
    this.#timer = null;
  }

  readonly #check = (): void => {
    const nowMs = this.clock.monotonicMs();
    while (this.#running.length > 0 && this.#running[0].dueMs <= nowMs) this.#running.shift()!.expire();
    const next = this.#running.at(0);
    this.#timer = next ? this.clock.schedule(Math.ceil(next.dueMs - nowMs), this.#check) : null;
  };
}
