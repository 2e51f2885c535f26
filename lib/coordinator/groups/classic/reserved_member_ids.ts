/** Ids given to new members that have not yet rejoined with them (KIP-394). */

/** Maximum number of reserved ids. Beyond it, the oldest is dropped. */
const MAX_IDS = 10_000;

/** The reserved ids of one group, each with its expiry time. */
export class ReservedMemberIds {
  readonly #lapses = new Map<string, number>();

  get size(): number {
    return this.#lapses.size;
  }

  /** The earliest expiry time, in monotonic ms; Infinity if there are no ids. */
  get nextLapseMs(): number {
    let next = Infinity;
    for (const lapseMs of this.#lapses.values()) next = Math.min(next, lapseMs);
    return next;
  }

  add(id: string, lapseMs: number): void {
    if (this.#lapses.size >= MAX_IDS) this.#lapses.delete(this.#lapses.keys().next().value!);
    this.#lapses.set(id, lapseMs);
  }

  /** Removes the id. Returns whether it was reserved. */
  delete(id: string): boolean {
    return this.#lapses.delete(id);
  }

  lapse(nowMs: number): void {
    for (const [id, lapseMs] of this.#lapses) if (lapseMs <= nowMs) this.#lapses.delete(id);
  }
}
