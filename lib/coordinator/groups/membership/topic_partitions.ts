/** Sets of partitions by topic id, as used in assignments. Topics without partitions have no entry. */

export type TopicPartitions = ReadonlyMap<string, ReadonlySet<number>>;

export const NO_PARTITIONS: TopicPartitions = new Map();

export function countPartitions(partitions: TopicPartitions): number {
  let count = 0;
  for (const { size } of partitions.values()) count += size;
  return count;
}

export function hasPartition(partitions: TopicPartitions, topicId: string, partition: number): boolean {
  return partitions.get(topicId)?.has(partition) ?? false;
}

export function isSubset(part: TopicPartitions, whole: TopicPartitions): boolean {
  for (const [topicId, indexes] of part) {
    const others = whole.get(topicId);
    if (others === undefined || indexes.size > others.size) return false;
    for (const index of indexes) if (!others.has(index)) return false;
  }
  return true;
}

export function samePartitions(a: TopicPartitions, b: TopicPartitions): boolean {
  return a === b || (a.size === b.size && countPartitions(a) === countPartitions(b) && isSubset(a, b));
}

/** Whether some partition is in both. */
export function overlap(a: TopicPartitions, b: TopicPartitions): boolean {
  for (const [topicId, indexes] of a) {
    const others = b.get(topicId);
    if (others === undefined) continue;
    for (const index of indexes) if (others.has(index)) return true;
  }
  return false;
}

/** Builds a set one partition at a time. */
export class PartitionsBuilder {
  readonly #topics = new Map<string, Set<number>>();

  add(topicId: string, partition: number): this {
    const indexes = this.#topics.get(topicId);
    if (indexes === undefined) this.#topics.set(topicId, new Set([partition]));
    else indexes.add(partition);
    return this;
  }

  addAll(partitions: TopicPartitions): this {
    for (const [topicId, indexes] of partitions) for (const index of indexes) this.add(topicId, index);
    return this;
  }

  get isEmpty(): boolean {
    return this.#topics.size === 0;
  }

  /** Returns the set, which later additions may change. */
  build(): TopicPartitions {
    return this.#topics.size === 0 ? NO_PARTITIONS : this.#topics;
  }
}

/** Returns the partitions that are in `a` or `b`. */
export function union(a: TopicPartitions, b: TopicPartitions): TopicPartitions {
  return b.size === 0 ? a : new PartitionsBuilder().addAll(a).addAll(b).build();
}

/** Returns the partitions of `a` that are not in `b`. */
export function without(a: TopicPartitions, b: TopicPartitions): TopicPartitions {
  const rest = new PartitionsBuilder();
  for (const [topicId, indexes] of a) {
    for (const index of indexes) if (!hasPartition(b, topicId, index)) rest.add(topicId, index);
  }
  return rest.build();
}

/** Returns the partitions that are in both. */
export function intersection(a: TopicPartitions, b: TopicPartitions): TopicPartitions {
  return without(a, without(a, b));
}

/** Lists the partitions as messages have them, in ascending order within each topic. */
export function listPartitions(partitions: TopicPartitions): { topicId: string; partitions: number[] }[] {
  return Array.from(partitions, ([topicId, indexes]) => ({ topicId, partitions: [...indexes].sort((a, b) => a - b) }));
}

/** An epoch for each partition, by topic id. */
export type PartitionEpochs = ReadonlyMap<string, ReadonlyMap<number, number>>;

/** Gives each partition an epoch. */
export function withEpochs(
  partitions: TopicPartitions,
  epochOf: (topicId: string, partition: number) => number,
): PartitionEpochs {
  return new Map(Array.from(partitions, ([topicId, indexes]) => [
    topicId,
    new Map(Array.from(indexes, (index) => [index, epochOf(topicId, index)])),
  ]));
}
