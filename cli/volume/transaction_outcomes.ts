/** Tells from the markers in some segment files which of their batches are committed. */

import type { BatchHeader } from "./batch_header.ts";

export class TransactionOutcomes {
  /** The batches of each producer's transaction that has not ended yet. */
  readonly #open = new Map<BatchHeader["producerId"], { firstOffset: BatchHeader["baseOffset"]; keys: string[] }>();
  readonly #committed = new Set<string>();

  /** Must get all batches, in the order of the log. */
  add(path: string, batch: BatchHeader): void {
    const { producerId, baseOffset: firstOffset, isTransactional, isControl, marker } = batch;
    if (!isTransactional) return;
    const transaction = this.#open.get(producerId) ?? { firstOffset, keys: [] };
    if (!isControl) {
      transaction.keys.push(keyOf(path, batch));
      this.#open.set(producerId, transaction);
    } else if (marker !== null) {
      if (marker === "commit") { for (const key of transaction.keys) this.#committed.add(key); }
      this.#open.delete(producerId);
    }
  }

  /** Returns whether a batch has records that a read_committed consumer gets. */
  isCommitted(path: string, batch: BatchHeader): boolean {
    return !batch.isControl && (!batch.isTransactional || this.#committed.has(keyOf(path, batch)));
  }

  /** Returns the first offset of each transaction without a marker, oldest first. */
  openOffsets(): BatchHeader["baseOffset"][] {
    return Array.from(this.#open.values(), ({ firstOffset }) => firstOffset);
  }
}

function keyOf(path: string, { position }: BatchHeader): string {
  return `${position} ${path}`;
}
