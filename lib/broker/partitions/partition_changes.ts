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
  /** With the monotonic time of the first change: since the last cut, and before that cut. */
  readonly #changed = new Map<Partition, number>();
  readonly #unconfirmed = new Map<Partition, number>();
  /**
   * No change is older, except in partitions that an incremental backup has left out. Unknown before the first
   * incremental backup.
   */
  #oldestMs = -Infinity;

  constructor(private readonly clock: Clock, readonly barrier: CommitBarrier) {}

  /** The previous leader may have left changes. */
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

/** The brokers' sums add up to that of the topics if each partition has exactly one leader. */
export function checksumOf({ topicId, index }: PartitionId): number {
  return hash(`${index} ${topicId}`);
}
