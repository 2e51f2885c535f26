/**
 * Remembers since when groups have been committing the same offsets. The time of the last commit cannot tell whether a
 * group is stuck, because Java's consumer repeats its commit every few seconds.
 */

import type { Int64 } from "../../base/int64.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { partitionKey } from "../../partition_state.ts";

/** Beyond this many offsets, the groups that committed longest ago are forgotten. */
const MAX_OFFSETS = 100_000;
const MAX_GROUPS = 10_000;
const MAX_GROUP_ID_LENGTH = 512;

type Committed = TopicPartition & { readonly offset: Int64 };

export class CommitHistory {
  /** In the order of their last commit. Times are monotonic. */
  readonly #groups = new Map<string, Map<string, { readonly offset: Int64; readonly sinceMs: number }>>();
  #size = 0;

  committed(groupId: string, offsets: readonly Committed[], nowMs: number): void {
    if (groupId.length > MAX_GROUP_ID_LENGTH) return;
    const known = this.#groups.get(groupId) ?? new Map();
    this.#groups.delete(groupId);
    this.#groups.set(groupId, known);
    this.#size -= known.size;
    for (const one of offsets) {
      const key = partitionKey(one);
      if (known.get(key)?.offset !== one.offset) known.set(key, { offset: one.offset, sinceMs: nowMs });
    }
    this.#size += known.size;
    while (this.#size > MAX_OFFSETS || this.#groups.size > MAX_GROUPS) {
      const [oldestId, oldest] = this.#groups.entries().next().value!;
      this.#groups.delete(oldestId);
      this.#size -= oldest.size;
    }
  }

  /** Returns since when a group has been at its offset, which it last committed at `sinceMs`. */
  unchangedSinceMs(groupId: string, committed: Committed & { readonly sinceMs: number }): number {
    const known = this.#groups.get(groupId)?.get(partitionKey(committed));
    return known?.offset === committed.offset ? known.sinceMs : committed.sinceMs;
  }
}
