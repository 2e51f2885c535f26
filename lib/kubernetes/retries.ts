/** Tracks the consecutive failures of an operation that is retried without limit. */
import type { Random } from "../base/clock.ts";
import { KubeError } from "./api.ts";

/** Exponential backoff with jitter, so that processes do not all retry at once. */
export class Retries {
  #count = 0;
  #cause = "";

  constructor(private readonly random: Random, private readonly minMs: number, private readonly maxMs: number) {}

  /** The number of pauses since the last success. */
  get count(): number {
    return this.#count;
  }

  /** Counts a failure and returns the pause before the next attempt, in ms. */
  nextPauseMs(): number {
    return Math.min(this.maxMs, this.minMs * 2 ** this.#count++) * (0.5 + this.random.next() / 2);
  }

  /** Records an error. Returns whether its cause differs from the previous one, and so is worth logging. */
  isNews(error: unknown): boolean {
    const before = this.#cause;
    this.#cause = error instanceof KubeError ? `${error.status} ${error.reason}` : String(error);
    return this.#cause !== before;
  }

  succeeded(): void {
    this.#count = 0;
    this.#cause = "";
  }
}
