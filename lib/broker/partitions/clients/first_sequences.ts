/**
 * Decides with which sequence number a transactional producer may start in a partition (KIP-890). A log accepts any
 * sequence from an unknown producer. But if a batch overtook one that the coordinator refused, the refused batch could
 * never be appended.
 */
import { FairCache } from "../../../base/client.ts";
import type { BatchOrigin } from "../awaited_retries.ts";

/** Maximum number of (partition, producer) entries. */
const KEPT = 10_000;

/** The lowest sequence numbers that producers have sent to logs that do not know them. */
export class FirstSequences {
  readonly #lowest = new FairCache<BatchOrigin & { readonly startsAtZero: boolean }>(KEPT);

  get isEmpty(): boolean {
    return this.#lowest.size === 0;
  }

  /**
   * Records a transactional batch before it is verified.
   * @param startsAtZero whether each transaction of the producer has a new epoch
   */
  record(topicId: string, index: number, batch: BatchOrigin, startsAtZero: boolean): void {
    const key = `${topicId}/${index}/${batch.producerId}`;
    const before = this.#lowest.get(key);
    const isFirst = before === undefined || batch.producerEpoch > before.producerEpoch ||
      (batch.producerEpoch === before.producerEpoch && batch.baseSequence < before.baseSequence);
    if (isFirst) this.#lowest.set(key, { ...batch, startsAtZero: before?.startsAtZero ?? startsAtZero });
  }

  /** Returns whether a valid batch may be its producer's first in the log. */
  admit(topicId: string, index: number, { producerId, baseSequence }: BatchOrigin): boolean {
    const key = `${topicId}/${index}/${producerId}`;
    const first = this.#lowest.get(key);
    if (first !== undefined && baseSequence > (first.startsAtZero ? 0 : Math.max(first.baseSequence, 0))) return false;
    this.#lowest.delete(key);
    return true;
  }
}
