/**
 * Committed offsets of one group, and their expiry (KIP-211). While a group has members, offsets of subscribed topics
 * never expire. Without members, retention runs from when the group became empty, or from the commit if the group never
 * had members. A later commit restarts it. OffsetCommit v2 to v4 can set an explicit retention time.
 */

import type { Int64 } from "../int64.ts";

/** One committed offset. Times are wall-clock ms. */
export interface CommittedOffset {
  readonly offset: Int64;
  /** -1 if the client sent none. */
  readonly leaderEpoch: number;
  readonly metadata: string;
  readonly committedAtMs: number;
  /** -1 if the broker's retention applies. */
  readonly expiresAtMs: number;
}

export interface ExpiryRules {
  readonly nowMs: number;
  readonly retentionMs: number;
  /** When the group lost its last member; null if it has members or never had any. */
  readonly emptySinceMs: number | null;
  /** Topics whose offsets do not expire; "all" if the subscriptions are unknown. */
  readonly subscribed: ReadonlySet<string> | "all";
}

/** One group's offsets, by topic and partition. */
export class CommittedOffsets {
  readonly #topics = new Map<string, Map<number, CommittedOffset>>();

  get isEmpty(): boolean {
    return this.#topics.size === 0;
  }

  get(topic: string, partition: number): CommittedOffset | undefined {
    return this.#topics.get(topic)?.get(partition);
  }

  set(topic: string, partition: number, offset: CommittedOffset): void {
    const partitions = this.#topics.get(topic);
    if (partitions === undefined) this.#topics.set(topic, new Map([[partition, offset]]));
    else partitions.set(partition, offset);
  }

  delete(topic: string, partition: number): void {
    const partitions = this.#topics.get(topic);
    partitions?.delete(partition);
    if (partitions?.size === 0) this.#topics.delete(topic);
  }

  clear(): void {
    this.#topics.clear();
  }

  /** Returns the topics with their offsets by partition, in order of first commit. */
  topics(): Iterable<[topic: string, partitions: ReadonlyMap<number, CommittedOffset>]> {
    return this.#topics;
  }

  /** Returns the partitions whose offsets have expired. */
  expired({ nowMs, retentionMs, emptySinceMs, subscribed }: ExpiryRules): { topic: string; partition: number }[] {
    if (subscribed === "all") return [];
    const over: { topic: string; partition: number }[] = [];
    for (const [topic, partitions] of this.#topics) {
      if (subscribed.has(topic)) continue;
      for (const [partition, { committedAtMs, expiresAtMs }] of partitions) {
        const endMs = expiresAtMs >= 0 ? expiresAtMs : Math.max(emptySinceMs ?? 0, committedAtMs) + retentionMs;
        if (endMs <= nowMs) over.push({ topic, partition });
      }
    }
    return over;
  }
}
