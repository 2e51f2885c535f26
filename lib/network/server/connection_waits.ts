/**
 * Waits that end when their connection closes. A request that waits for a hung volume holds its frame. If such waits
 * went on, clients that reconnect and retry would fill the memory.
 */

import { whenSettled } from "../../base/clock.ts";

/** The waits of one connection. Requests that wait for the same promise share one entry. */
export class ConnectionWaits {
  #pending = new Map<Promise<unknown>, { readonly promise: Promise<unknown>; end(): void }>();
  #isClosed = false;

  /** Settles like `work`, or resolves to null when the connection is closed. The work is not stopped. */
  until<T>(work: Promise<T>): Promise<T | null> {
    if (this.#isClosed) return Promise.resolve(null);
    const shared = this.#pending.get(work);
    if (shared !== undefined) return shared.promise as Promise<T | null>;
    const { promise, resolve, reject } = Promise.withResolvers<T | null>();
    const watcher = whenSettled(work, () => {
      this.#pending.delete(work);
      // An old-generation map keeps deleted entries alive through minor collections, which slows them down.
      if (this.#pending.size === 0) this.#pending = new Map();
      work.then(resolve, reject);
    });
    const end = () => {
      watcher.cancel();
      resolve(null);
    };
    this.#pending.set(work, { promise, end });
    return promise;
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
    for (const { end } of this.#pending.values()) end();
    this.#pending.clear();
  }
}
