/**
 * Defers the checkpoint after a takeover. It only speeds up the next takeover, so clients should not wait for it.
 * Deferred checkpoints run one at a time, each followed by a pause as long as it took.
 */

import { type Clock, sleep } from "../../base/clock.ts";

/** A burst of takeovers is over when no checkpoint has been deferred for this long. */
const CALM_MS = 1000;

export class DeferredCheckpoints {
  readonly #queue = new Set<() => Promise<unknown>>();
  #addedAtMs = 0;

  constructor(private readonly clock: Clock) {}

  add(write: () => Promise<unknown>): void {
    this.#addedAtMs = this.clock.monotonicMs();
    if (this.#queue.add(write).size === 1) void this.#run();
  }

  async #run(): Promise<void> {
    const { clock } = this;
    for (const write of this.#queue) {
      // Wait only once, so that even an endless burst of takeovers lets one checkpoint through each second.
      if (clock.monotonicMs() - this.#addedAtMs < CALM_MS) await sleep(clock, CALM_MS);
      const sinceMs = clock.monotonicMs();
      await write().catch(reportError);
      await sleep(clock, clock.monotonicMs() - sinceMs);
      this.#queue.delete(write);
    }
  }
}
