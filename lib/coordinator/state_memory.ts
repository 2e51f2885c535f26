/** Charges the state of a coordinator to the clients that make it grow. What was loaded is charged to no client. */

import { currentClient } from "../base/client.ts";
import { memoryBudget, MemoryPool, MemoryReservation } from "../base/memory_budget.ts";

/** New groups and ids must leave room for their client's existing state to grow by this part. */
const HEADROOM = 1 / 32;

/**
 * The memory of an entry that is charged to a single client. There can be millions of entries, and a
 * {@link MemoryReservation} takes four times the memory of this object.
 */
interface Charge {
  readonly client: string;
  bytes: number;
}

/** The memory of one shard, or of the share groups of one partition. */
export class StateMemory {
  readonly #charges = new Map<object | string, Charge | MemoryReservation>();
  #isClosed = false;

  constructor(readonly pool: MemoryPool = memoryBudget().coordinators) {}

  /** Returns whether the current client may grow `entry` by `bytes`, or else create an entry of that size. */
  admits(entry: object | undefined, bytes: number): boolean {
    const client = currentClient();
    const headroomBytes = entry === undefined ? HEADROOM * (this.pool.held.get(client) ?? 0) : 0;
    return this.pool.admits(client, bytes + headroomBytes);
  }

  /** Like {@link admits}, for a new entry that starts idle. Requires twice the headroom, in favor of active entries. */
  admitsIdle(bytes: number): boolean {
    return this.admits(undefined, bytes + HEADROOM * (this.pool.held.get(currentClient()) ?? 0));
  }

  /** Records the size of an entry; 0 when it is removed. */
  set(entry: object | string, bytes: number): void {
    if (this.#isClosed) return;
    const client = currentClient();
    let charge = this.#charges.get(entry) ?? { client, bytes: 0 };
    if ("client" in charge && charge.client !== client && bytes > charge.bytes) charge = this.#toReservation(charge);
    this.#resize(charge, bytes);
    if (bytes === 0) this.#charges.delete(entry);
    else this.#charges.set(entry, charge);
  }

  /** Frees everything, permanently. */
  close(): void {
    this.#isClosed = true;
    for (const charge of this.#charges.values()) this.#resize(charge, 0);
    this.#charges.clear();
  }

  #resize(charge: Charge | MemoryReservation, bytes: number): void {
    if (charge instanceof MemoryReservation) return charge.resize(bytes);
    this.pool.charge(charge.client, bytes - charge.bytes);
    charge.bytes = bytes;
  }

  #toReservation(charge: Charge): MemoryReservation {
    const reservation = new MemoryReservation(this.pool);
    reservation.resize(charge.bytes, charge.client);
    this.#resize(charge, 0);
    return reservation;
  }
}
