/**
 * Most file operations of a takeover only shorten the next takeover. Clients should not wait for those operations,
 * so they are put off. They then run one at a time, and use half of the time.
 */

import { type Clock, sleep } from "../../base/clock.ts";

/** The rush is over when no checkpoint has been deferred for this long. */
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
      // Even an endless rush lets a checkpoint through each second.
      if (clock.monotonicMs() - this.#addedAtMs < CALM_MS) await sleep(clock, CALM_MS);
      const sinceMs = clock.monotonicMs();
      await write().catch(reportError);
      await sleep(clock, clock.monotonicMs() - sinceMs);
      this.#queue.delete(write);
    }
  }
}
