/**
 * Runs a data folder's takeovers in the order in which they were asked for. If all ran at once, they would take turns at each
 * file operation, all end together, and meanwhile leave no room for requests.
 */

import type { Clock } from "../../base/clock.ts";

/** Enough to keep the threads of a data folder busy. */
const AT_ONCE = 64;
/** A takeover that runs this long, because it hangs or has much to scan, no longer holds up the others. */
const SLOW_MS = 1000;

export class TakeoverQueue {
  #running = 0;
  readonly #waiting: (() => void)[] = [];

  constructor(private readonly clock: Clock) {}

  async run<T>(takeOver: () => Promise<T>): Promise<T> {
    if (this.#running < AT_ONCE) this.#running++;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    const turn = Promise.withResolvers<void>();
    const timer = this.clock.schedule(SLOW_MS, turn.resolve);
    void turn.promise.then(() => this.#startNext());
    try {
      return await takeOver();
    } finally {
      timer.cancel();
      turn.resolve();
    }
  }

  #startNext(): void {
    const start = this.#waiting.shift();
    if (start === undefined) this.#running--;
    else start();
  }
}
