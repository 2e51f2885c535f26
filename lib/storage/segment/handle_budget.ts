/**
 * Limits the open file handles of all logs in a process. Owners register each handle they open. Above the limit, the
 * least recently used handles are evicted, and their owners reopen them on demand.
 *
 * A handle with unsynced writes or a read in flight cannot be evicted, so the limit is soft: at worst, one handle stays
 * open per partition that is currently being written or read.
 */

export interface HandleOwner {
  /** Set by the owner on each use, and cleared by the eviction sweep. */
  used: boolean;
  /** Closes the handle if it is idle. Returns whether it is now closed. */
  evict(): boolean;
  /** Starts a sync if only unsynced writes prevent eviction, which happens when `flush.*` settings delay syncs. */
  prepareEviction?(): void;
}

export class HandleBudget {
  #maxOpen: number;
  /** Second-chance queue: an owner used since the last sweep moves to the back instead of being evicted. */
  readonly #owners = new Set<HandleOwner>();

  /** @param maxOpen handles kept open before idle ones are closed */
  constructor(maxOpen: number) {
    this.#maxOpen = Math.max(1, maxOpen);
  }

  get maxOpen(): number {
    return this.#maxOpen;
  }

  get open(): number {
    return this.#owners.size;
  }

  /** Registers an opened handle. May evict others. */
  opened(owner: HandleOwner): void {
    owner.used = true;
    this.#owners.add(owner);
    this.#sweep(owner);
  }

  /** Lowers the limit because descriptors are scarce. Handles that need a sync first are evicted by a later call. */
  shrinkTo(maxOpen: number): void {
    this.#maxOpen = Math.min(this.#maxOpen, maxOpen);
    this.#sweep(null);
    for (const owner of this.#owners.values().take(Math.max(0, this.open - this.#maxOpen))) owner.prepareEviction?.();
  }

  #sweep(newest: HandleOwner | null): void {
    // Sweep twice: the first sweep may only clear the `used` flags.
    let stepsLeft = this.#owners.size * 2;
    for (const candidate of this.#owners) {
      if (this.#owners.size <= this.#maxOpen || stepsLeft-- === 0) return;
      if (candidate === newest) {
        this.#toTheBack(candidate);
      } else if (candidate.used) {
        candidate.used = false;
        this.#toTheBack(candidate);
      } else if (candidate.evict()) {
        this.#owners.delete(candidate);
      } else {
        this.#toTheBack(candidate);
      }
    }
  }

  /** Unregisters a handle that its owner has closed. */
  closed(owner: HandleOwner): void {
    this.#owners.delete(owner);
  }

  #toTheBack(owner: HandleOwner): void {
    this.#owners.delete(owner);
    this.#owners.add(owner);
  }
}
