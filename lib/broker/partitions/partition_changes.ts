/**
 * Which partitions of a broker may have changes that are not in the object store. A quiet partition costs an
 * incremental backup nothing.
 */

import type { Clock } from "../../base/clock.ts";
import { hash } from "../../cluster/membership/shard_layout.ts";
import { CommitBarrier } from "../../storage/commit_barrier.ts";

interface PartitionId {
  readonly topicId: string | null;
  readonly index: number;
}

export class PartitionChanges<Partition extends PartitionId> {
  /** The sum of {@link checksumOf} over the led partitions. */
  checksum = 0;
  readonly #led = new Set<Partition>();
  /**
   * The changed partitions, each with the monotonic time of its first change. `#changed` has the changes since the last
   * cut, and `#unconfirmed` the earlier changes whose upload is not confirmed yet.
   */
  readonly #changed = new Map<Partition, number>();
  readonly #unconfirmed = new Map<Partition, number>();
  /**
   * A lower bound on the time of the oldest change that is not uploaded, ignoring the partitions that an incremental
   * backup has left out. Unknown before the first incremental backup.
   */
  #oldestMs = -Infinity;

  constructor(private readonly clock: Clock, readonly barrier: CommitBarrier) {}

  /** Counts a newly led partition as changed, since its previous leader may not have uploaded everything. */
  lead(partition: Partition): void {
    this.barrier.cutIfDue();
    this.#led.add(partition);
    this.checksum += checksumOf(partition);
    this.add(partition);
  }

  drop(partition: Partition): void {
    this.barrier.cutIfDue();
    if (this.#led.delete(partition)) this.checksum -= checksumOf(partition);
    this.#changed.delete(partition);
    this.#unconfirmed.delete(partition);
  }

  add(partition: Partition): void {
    if (this.#changed.has(partition) || !this.#led.has(partition)) return;
    const nowMs = this.clock.monotonicMs();
    this.#changed.set(partition, nowMs);
    this.#oldestMs = Math.min(this.#oldestMs, nowMs);
  }

  /** Returns the partitions that have changed since the last confirmed cut. */
  cut({ takesAll }: { readonly takesAll: boolean }): Partition[] {
    if (takesAll) { for (const partition of this.#led) this.add(partition); }
    for (const [partition, sinceMs] of this.#changed) {
      if (!this.#unconfirmed.has(partition)) this.#unconfirmed.set(partition, sinceMs);
    }
    this.#changed.clear();
    return [...this.#unconfirmed.keys()];
  }

  /** Notes that the object store has the last cut. */
  confirm(isLeftOut: (partition: Partition) => boolean): void {
    for (const partition of this.#unconfirmed.keys()) if (!isLeftOut(partition)) this.#unconfirmed.delete(partition);
    this.#oldestMs = this.#changed.values().next().value ?? Infinity;
  }

  /** Returns the age of the oldest change, of this partition or its broker, that is not in the object store. */
  lagMs(partition: Partition): number {
    return this.clock.monotonicMs() - Math.min(this.#oldestMs, this.#unconfirmed.get(partition) ?? Infinity);
  }
}

/**
 * Hashes a partition's identity. Each broker sums the hashes of the partitions that it leads. If every partition has
 * exactly one leader, those sums add up to the sum over all partitions.
 */
export function checksumOf({ topicId, index }: PartitionId): number {
  return hash(`${index} ${topicId}`);
}
