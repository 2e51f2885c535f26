/** Charges the state of a coordinator to the clients that make it grow. What was loaded is charged to no client. */

import { currentClient } from "../base/client.ts";
import { Holding, memoryBudget, MemoryPool } from "../base/memory_budget.ts";

/** This part of the pool is not available for new groups and ids, so that a client's existing ones can go on. */
const HEADROOM = 1 / 32;

/** The memory of one shard. */
export class StateMemory {
  readonly #holdings = new Map<object, Holding>();
  #isClosed = false;

  constructor(private readonly pool: MemoryPool = memoryBudget().coordinators) {}

  /** Returns whether the current client may grow `entry` by `bytes`, or else create an entry of that size. */
  admits(entry: object | undefined, bytes: number): boolean {
    return this.pool.admits(currentClient(), bytes + (entry === undefined ? HEADROOM * this.pool.limitBytes : 0));
  }

  /** Records the size of an entry; 0 when it is removed. */
  set(entry: object, bytes: number): void {
    if (this.#isClosed) return;
    const holding = this.#holdings.get(entry) ?? new Holding(this.pool);
    holding.resize(bytes);
    if (bytes === 0) this.#holdings.delete(entry);
    else this.#holdings.set(entry, holding);
  }

  /** Frees everything, for good. */
  close(): void {
    this.#isClosed = true;
    for (const holding of this.#holdings.values()) holding.release();
  }
}
