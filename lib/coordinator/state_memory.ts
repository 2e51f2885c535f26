/** Charges the state of a coordinator to the clients that make it grow. What was loaded is charged to no client. */

import { currentClient } from "../base/client.ts";
import { memoryBudget, MemoryPool, MemoryReservation } from "../base/memory_budget.ts";

/** This part of the pool is not available for new groups and ids, so that a client's existing ones can go on. */
const HEADROOM = 1 / 32;

/** The memory of one shard. */
export class StateMemory {
  readonly #reservations = new Map<object, MemoryReservation>();
  #isClosed = false;

  constructor(private readonly pool: MemoryPool = memoryBudget().coordinators) {}

  /** Returns whether the current client may grow `entry` by `bytes`, or else create an entry of that size. */
  admits(entry: object | undefined, bytes: number): boolean {
    return this.pool.admits(currentClient(), bytes + (entry === undefined ? HEADROOM * this.pool.limitBytes : 0));
  }

  /** Records the size of an entry; 0 when it is removed. */
  set(entry: object, bytes: number): void {
    if (this.#isClosed) return;
    const reservation = this.#reservations.get(entry) ?? new MemoryReservation(this.pool);
    reservation.resize(bytes);
    if (bytes === 0) this.#reservations.delete(entry);
    else this.#reservations.set(entry, reservation);
  }

  /** Frees everything, for good. */
  close(): void {
    this.#isClosed = true;
    for (const reservation of this.#reservations.values()) reservation.release();
  }
}
