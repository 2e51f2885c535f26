/**
 * Offsets committed by open transactions, which are not visible yet. They are recorded before they are durable, so that
 * the transaction's end marker always finds all of them.
 */

import type { CommittedOffset } from "./offsets.ts";

export interface PendingOffset {
  readonly topic: string;
  readonly partition: number;
  readonly offset: CommittedOffset;
}

/** One group's pending offsets, by producer and partition. */
export class PendingOffsets {
  readonly #producers = new Map<number, Map<string, PendingOffset>>();

  get isEmpty(): boolean {
    return this.#producers.size === 0;
  }

  set(producerId: number, topic: string, partition: number, offset: CommittedOffset): void {
    let pending = this.#producers.get(producerId);
    if (pending === undefined) this.#producers.set(producerId, pending = new Map());
    pending.set(`${topic}/${partition}`, { topic, partition, offset });
  }

  /** Returns the producer's pending offsets. */
  of(producerId: number): PendingOffset[] {
    return [...this.#producers.get(producerId)?.values() ?? []];
  }

  /** Drops the producer's pending offsets. */
  delete(producerId: number): void {
    this.#producers.delete(producerId);
  }

  /** Whether a partition's offset may change when a transaction ends. */
  has(topic: string, partition: number): boolean {
    if (this.#producers.size === 0) return false;
    for (const pending of this.#producers.values()) if (pending.has(`${topic}/${partition}`)) return true;
    return false;
  }

  /** Yields all pending offsets with their producer ids. */
  *all(): Iterable<PendingOffset & { readonly producerId: number }> {
    for (const [producerId, pending] of this.#producers) {
      for (const one of pending.values()) yield { producerId, ...one };
    }
  }

  /** Removes and returns the pending offsets of a deleted topic. */
  deleteTopic(topic: string): (PendingOffset & { readonly producerId: number })[] {
    const gone = [...this.all()].filter((one) => one.topic === topic);
    for (const { producerId, partition } of gone) {
      const pending = this.#producers.get(producerId)!;
      pending.delete(`${topic}/${partition}`);
      if (pending.size === 0) this.#producers.delete(producerId);
    }
    return gone;
  }
}
