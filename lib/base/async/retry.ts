/** Retries with exponential back-off. */

import { type Clock, type Random, sleep } from "../clock.ts";

/** The first and the longest delay between attempts, in ms. */
export interface BackoffRange {
  readonly minMs: number;
  readonly maxMs: number;
}

/** The delays after consecutive failures: each is twice the previous delay, up to the maximum. */
export class Backoff {
  #failures = 0;

  /** @param random shortens each delay by up to half, so that processes do not all retry at once */
  constructor(private readonly range: BackoffRange, private readonly random?: Random) {}

  /** The number of failures since the last reset. */
  get failures(): number {
    return this.#failures;
  }

  /** Counts a failure and returns the delay before the next attempt, in ms. */
  nextMs(): number {
    const delayMs = Math.min(this.range.maxMs, this.range.minMs * 2 ** this.#failures++);
    return this.random === undefined ? delayMs : delayMs * (0.5 + this.random.next() / 2);
  }

  reset(): void {
    this.#failures = 0;
  }
}

export interface RetryOptions {
  readonly backoff: BackoffRange;
  /** Decides whether to try again. `attempts` includes the attempt that has just failed. */
  isRetriable(error: unknown, attempts: number): boolean | Promise<boolean>;
  /** How long to keep trying after the first failure, which may itself have been a timeout. Default: no limit. */
  readonly timeoutMs?: number;
}

/** Calls `run` until it succeeds. @throws its first error that is not retriable, or its last after the timeout */
export async function retry<T>(clock: Clock, run: () => Promise<T>, options: RetryOptions): Promise<T> {
  let backoff: Backoff | undefined;
  let deadlineMs: number | undefined;
  for (;;) {
    try {
      return await run();
    } catch (error) {
      backoff ??= new Backoff(options.backoff);
      deadlineMs ??= clock.monotonicMs() + (options.timeoutMs ?? Infinity);
      if (clock.monotonicMs() >= deadlineMs || !await options.isRetriable(error, backoff.failures + 1)) throw error;
      await sleep(clock, backoff.nextMs());
    }
  }
}
