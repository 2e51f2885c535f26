/** A map by topic and partition. Planning looks up all partitions, so building string keys would cost the most. */

import type { TopicPartition } from "../../base/topic_partition.ts";

/** Holds at most one entry for each partition. */
export class PartitionMap<T extends TopicPartition> {
  readonly #topics = new Map<string, { readonly entries: (T | undefined)[]; count: number }>();

  constructor(entries: Iterable<T> = []) {
    for (const entry of entries) this.set(entry);
  }

  get(topic: string, partition: number): T | undefined {
    return this.#topics.get(topic)?.entries[partition];
  }

  set(entry: T): void {
    let partitions = this.#topics.get(entry.topic);
    if (partitions === undefined) this.#topics.set(entry.topic, partitions = { entries: [], count: 0 });
    if (partitions.entries[entry.partition] === undefined) partitions.count++;
    partitions.entries[entry.partition] = entry;
  }

  delete(topic: string, partition: number): void {
    const partitions = this.#topics.get(topic);
    if (partitions?.entries[partition] === undefined) return;
    partitions.entries[partition] = undefined;
    if (--partitions.count === 0) this.#topics.delete(topic);
  }

  /** Returns a copy of the entries, grouped by topic. */
  values(): T[] {
    const entries: T[] = [];
    for (const partitions of this.#topics.values()) {
      // Unlike an iterator, this skips the holes before a very large index.
      for (const entry of Object.values(partitions.entries)) if (entry !== undefined) entries.push(entry);
    }
    return entries;
  }
}
