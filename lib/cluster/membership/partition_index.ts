/**
 * The partitions of one version of the assignment, indexed. A move changes one entry of perhaps 100,000, and versions
 * share the others. Comparing references is far cheaper than reading entries, so each index is derived from the last.
 */

import type { Assignment, PartitionAssignment } from "./assignment.ts";

type Entries = readonly PartitionAssignment[];

/** An immutable index of a list that never changes. */
export class PartitionIndex {
  /** Where each partition of each topic is in the list. Versions with the same partitions share it. */
  readonly #positions: ReadonlyMap<string, readonly number[]>;
  /** The positions of the partitions that are moving, ascending. */
  readonly #moving: readonly number[];
  /** By leader. */
  readonly #counts: Map<string, number>;

  constructor(readonly entries: Entries, earlier?: PartitionIndex) {
    const replaced = earlier && replacedPositions(earlier.entries, entries);
    this.#positions = replaced ? earlier.#positions : positionsOf(entries);
    const candidates = replaced ? new Set([...earlier.#moving, ...replaced]) : entries.keys();
    this.#moving = [...candidates].filter((at) => entries[at].moveTo !== undefined).sort((a, b) => a - b);
    this.#counts = new Map(replaced ? earlier.#counts : []);
    if (replaced) { for (const at of replaced) this.#count(earlier.entries[at], -1); }
    for (const at of replaced ?? entries.keys()) this.#count(entries[at], 1);
  }

  #count({ broker }: PartitionAssignment, step: 1 | -1): void {
    this.#counts.set(broker, this.countOf(broker) + step);
  }

  /** Returns how many partitions a broker leads. */
  countOf(broker: string): number {
    return this.#counts.get(broker) ?? 0;
  }

  get(topic: string, partition: number): PartitionAssignment | undefined {
    const at = this.#positions.get(topic)?.[partition];
    return at === undefined ? undefined : this.entries[at];
  }

  /** Returns the entries that have a `moveTo`. */
  moving(): PartitionAssignment[] {
    return this.#moving.map((at) => this.entries[at]);
  }

  /** Returns the entries that may differ from those of `earlier`. Null unless both have the same partitions. */
  changesSince(earlier: PartitionIndex): PartitionAssignment[] | null {
    return replacedPositions(earlier.entries, this.entries)?.map((at) => this.entries[at]) ?? null;
  }
}

const indexes = new WeakMap<Entries, PartitionIndex>();

/** Returns the index of a list. It is built once, from `earlier` if possible: the controller and the broker share it. */
export function indexOf(entries: Entries, earlier?: PartitionIndex): PartitionIndex {
  if (!indexes.has(entries)) indexes.set(entries, new PartitionIndex(entries, earlier));
  return indexes.get(entries)!;
}

/** Returns the partitions and shards that are moving. */
export function movesOf({ partitions, coordinators = [] }: Assignment): PartitionAssignment[] {
  return [...indexOf(partitions).moving(), ...indexOf(coordinators).moving()];
}

function positionsOf(entries: Entries): Map<string, number[]> {
  const positions = new Map<string, number[]>();
  entries.forEach(({ topic, partition }, at) => {
    let ofTopic = positions.get(topic);
    if (ofTopic === undefined) positions.set(topic, ofTopic = []);
    ofTopic[partition] = at;
  });
  return positions;
}

/** Returns where two lists have different objects. Null unless they list the same partitions in the same order. */
function replacedPositions(before: Entries, after: Entries): number[] | null {
  if (before.length !== after.length) return null;
  const replaced: number[] = [];
  for (let at = 0; at < after.length; at++) {
    if (before[at] === after[at]) continue;
    if (before[at].topic !== after[at].topic || before[at].partition !== after[at].partition) return null;
    replaced.push(at);
  }
  return replaced;
}
