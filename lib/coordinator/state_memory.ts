/** Charges the state of a coordinator to the clients that make it grow. What was loaded is charged to no client. */

import { currentClient } from "../base/client.ts";
import { memoryBudget, MemoryPool, MemoryReservation } from "../base/memory_budget.ts";

/** New groups and ids must leave room for their client's existing state to grow by this part. */
const HEADROOM = 1 / 32;

/** The memory of one shard. */
export class StateMemory {
  readonly #reservations = new Map<object | string, MemoryReservation>();
  #isClosed = false;

  constructor(readonly pool: MemoryPool = memoryBudget().coordinators) {}

  /** Returns whether the current client may grow `entry` by `bytes`, or else create an entry of that size. */
  admits(entry: object | undefined, bytes: number): boolean {
    const client = currentClient();
    const headroomBytes = entry === undefined ? HEADROOM * (this.pool.held.get(client) ?? 0) : 0;
    return this.pool.admits(client, bytes + headroomBytes);
  }

  /** Returns whether the current client may create an entry that is idle at once. That leaves room for live entries. */
  admitsIdle(bytes: number): boolean {
    return this.admits(undefined, bytes + HEADROOM * (this.pool.held.get(currentClient()) ?? 0));
  }

  /** Records the size of an entry; 0 when it is removed. */
  set(entry: object | string, bytes: number): void {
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
