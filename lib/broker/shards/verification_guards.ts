/**
 * Detects a transaction that ends while it is being verified with a remote coordinator.
 *
 * The caller takes a guard before sending the request. Ending the transaction in that partition trips the guard. The
 * response is then stale: a record written now would never get an end marker.
 */

import type { TopicPartition } from "../../base/topic_partition.ts";

/** The guard of one in-flight verification. */
export interface VerificationGuard {
  readonly isTripped: boolean;
  release(): void;
}

/** The active guards, by partition and producer id. */
export class VerificationGuards {
  readonly #taken = new Map<string, Set<{ isTripped: boolean }>>();

  take(participant: TopicPartition, producerId: number): VerificationGuard {
    const key = keyOf(participant, producerId);
    let taken = this.#taken.get(key);
    if (taken === undefined) this.#taken.set(key, taken = new Set());
    const guard = {
      isTripped: false,
      release: () => {
        taken.delete(guard);
        if (taken.size === 0 && this.#taken.get(key) === taken) this.#taken.delete(key);
      },
    };
    taken.add(guard);
    return guard;
  }

  /** Trips the producer's guards for a partition in which its transaction is ending. */
  trip(participant: TopicPartition, producerId: number): void {
    for (const guard of this.#taken.get(keyOf(participant, producerId)) ?? []) guard.isTripped = true;
  }
}

function keyOf({ topic, partition }: TopicPartition, producerId: number): string {
  return `${topic}/${partition}/${producerId}`;
}
