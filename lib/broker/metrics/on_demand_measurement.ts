/** Costly background measurements that run only while their results are being read. */

import { type Clock, repeat, type Timer } from "../../base/clock.ts";

/** Longer than any sensible scrape interval. */
const UNREAD_MS = 15 * 60_000;

/** Holds the latest result of a repeated measurement. */
export class OnDemandMeasurement<T> {
  #latest: T | null = null;
  #readAtMs = 0;
  #timer: Timer | null = null;
  readonly #stopping = new AbortController();

  /** `measure` should end soon after its signal is aborted. */
  constructor(
    private readonly clock: Clock,
    private readonly intervalMs: () => number,
    private readonly measure: (signal: AbortSignal, last: T | null) => Promise<T>,
  ) {}

  /** Returns the latest result without waiting; null until there is one. Keeps the measurements going. */
  read(): T | null {
    this.#readAtMs = this.clock.monotonicMs();
    if (this.#timer === null && !this.#stopping.signal.aborted) {
      let waits = 0;
      this.#timer = repeat(this.clock, () => waits++ === 0 ? 0 : this.intervalMs(), () => this.#run());
    }
    return this.#latest;
  }

  stop(): void {
    this.#stopping.abort();
    this.#timer?.cancel();
  }

  async #run(): Promise<void> {
    if (this.clock.monotonicMs() - this.#readAtMs < UNREAD_MS) {
      this.#latest = await this.measure(this.#stopping.signal, this.#latest).catch((error) => {
        reportError(error);
        // Drop the last result, which would be mistaken for a current one.
        return null;
      });
    } else {
      this.#timer?.cancel();
      this.#timer = this.#latest = null;
    }
  }
}
