/**
 * Limits the open file handles of all logs in a process. Owners register each handle they open. Above the limit, the
 * least recently used handles are evicted, and their owners reopen them on demand.
 *
 * A handle with unsynced writes or a read in flight cannot be evicted, so the limit is soft: at worst, one handle stays
 * open per partition that is currently being written or read.
 */

/** The owner of one file handle. */
export interface HandleOwner {
  /** Set by the owner on each use, and cleared by the eviction sweep. */
  used: boolean;
  /** Closes the handle if it is idle. Returns whether it is now closed. */
  evict(): boolean;
}

export class HandleBudget {
  readonly #maxOpen: number;
  /** Second-chance queue: an owner used since the last sweep moves to the back instead of being evicted. */
  readonly #owners = new Set<HandleOwner>();

  /** @param maxOpen handles kept open before idle ones are closed */
  constructor(maxOpen: number) {
    this.#maxOpen = Math.max(1, maxOpen);
  }

  /** Handles open now. */
  get open(): number {
    return this.#owners.size;
  }

  /** Registers an opened handle. May evict others. */
  opened(owner: HandleOwner): void {
    owner.used = true;
    this.#owners.add(owner);
    // Sweep twice: the first sweep may only clear the `used` flags.
    let looks = this.#owners.size * 2;
    for (const candidate of this.#owners) {
      if (this.#owners.size <= this.#maxOpen || looks-- === 0) return;
      if (candidate === owner) {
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
