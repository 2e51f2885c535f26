/**
 * Waits that end when their connection closes. A request that waits for a hung volume holds its frame. If such waits
 * went on, clients that reconnect and retry would fill the memory.
 */

import { type Timer, whenSettled } from "../../base/clock.ts";

/** The waits of one connection. */
export class ConnectionWaits {
  /** Ends each wait. */
  #pending = new Set<() => void>();
  #isClosed = false;

  /** Settles like `work`, or resolves to null when the connection is closed. The work is not stopped. */
  until<T>(work: Promise<T>): Promise<T | null> {
    return this.for<T>((settle) => whenSettled(work, () => settle(work)));
  }

  /** Like {@link until}, for work that calls back. `subscribe` may return a way to withdraw the callback. */
  for<T>(subscribe: (settle: (outcome: T | Promise<T>) => void) => Timer | void): Promise<T | null> {
    if (this.#isClosed) return Promise.resolve(null);
    return new Promise((resolve) => {
      const end = () => {
        subscription?.cancel();
        resolve(null);
      };
      this.#pending.add(end);
      const subscription = subscribe((outcome) => {
        this.#pending.delete(end);
        // An old-generation set keeps deleted entries alive through minor collections, which slows them down.
        if (this.#pending.size === 0) this.#pending = new Set();
        resolve(outcome);
      });
    });
  }

  /** The number of waits that have not ended. */
  get size(): number {
    return this.#pending.size;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Ends all present and future waits. */
  close(): void {
    this.#isClosed = true;
    for (const end of this.#pending) end();
    this.#pending.clear();
  }
}
