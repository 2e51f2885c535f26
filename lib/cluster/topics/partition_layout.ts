/** Derives the partitions of a topic from the numbered folders that it has. */

import { MAX_PARTITIONS_PER_REQUEST } from "./topic_plan.ts";
import type { StoredTopic } from "./topic_store.ts";

/** The partitions of a stored topic. */
export interface PartitionLayout {
  readonly partitionCount: number;
  /** Gaps that a crash left while partitions were added. They must be created before the topic is served. */
  readonly missing: readonly number[];
  /** The first folder that is numbered too far beyond the others to be a partition, or null. */
  readonly ignored: number | null;
}

/**
 * Returns the layout of a topic that is known to have had `known` partitions. A gap below that was removed externally.
 * It is not recreated, since an empty log would reuse offsets.
 */
export function layoutOf({ partitions }: StoredTopic, known: number): PartitionLayout {
  const missing: number[] = [];
  let count = 0;
  let ignored: number | null = null;
  for (const index of partitions) {
    if (index - count > MAX_PARTITIONS_PER_REQUEST) {
      ignored = index;
      break;
    }
    for (; count < index; count++) if (count >= known) missing.push(count);
    count++;
  }
  return { partitionCount: Math.max(count, known), missing, ignored };
}
