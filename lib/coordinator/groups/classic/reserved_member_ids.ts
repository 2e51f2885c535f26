/** Ids given to new members that have not yet rejoined with them (KIP-394). */

import { limitReached } from "../../../base/client.ts";

/** Maximum number of reserved ids. Beyond it, the oldest is dropped. */
const MAX_IDS = 10_000;
const ID_BYTES = 128;

/** The reserved ids of one group, each with its expiry time. */
export class ReservedMemberIds {
  readonly #expiries = new Map<string, number>();
  /** Approximate memory. */
  bytes = 0;

  get size(): number {
    return this.#expiries.size;
  }

  /** The earliest expiry time, in monotonic ms; Infinity if there are no ids. */
  get nextExpiryMs(): number {
    let next = Infinity;
    for (const expiryMs of this.#expiries.values()) next = Math.min(next, expiryMs);
    return next;
  }

  add(id: string, expiryMs: number): void {
    if (this.#expiries.size >= MAX_IDS) {
      limitReached("the bound on reserved member IDs");
      this.delete(this.#expiries.keys().next().value!);
    }
    this.#expiries.set(id, expiryMs);
    this.bytes += ID_BYTES + id.length;
  }

  /** Removes the id. Returns whether it was reserved. */
  delete(id: string): boolean {
    if (this.#expiries.has(id)) this.bytes -= ID_BYTES + id.length;
    return this.#expiries.delete(id);
  }

  expire(nowMs: number): void {
    for (const [id, expiryMs] of this.#expiries) if (expiryMs <= nowMs) this.delete(id);
  }
}
