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
  /** The positions, ascending, of the entries that a plan may change although no broker has; see {@link isUnsettled}. */
  readonly unsettled: readonly number[];
  /** By broker: the partitions that it leads, and the replica lists that name it. Neither has zeros. */
  readonly #led: Map<string, number>;
  readonly #listed: Map<string, number>;
  /** See {@link spreadOf}. Versions share the counts of the topics that have not changed. */
  readonly #spreads: Map<string, ReadonlyMap<string, number>>;

  constructor(readonly entries: Entries, earlier?: PartitionIndex) {
    const replaced = earlier && replacedPositions(earlier.entries, entries);
    this.#positions = replaced ? earlier.#positions : positionsOf(entries);
    const candidates = replaced ? new Set([...earlier.unsettled, ...replaced]) : entries.keys();
    this.unsettled = [...candidates].filter((at) => isUnsettled(entries[at])).sort((a, b) => a - b);
    this.#led = new Map(replaced ? earlier.#led : []);
    this.#listed = new Map(replaced ? earlier.#listed : []);
    this.#spreads = new Map(replaced ? earlier.#spreads : []);
    const changed = new Map<string, Map<string, number>>();
    for (const at of replaced ?? entries.keys()) {
      const { topic } = entries[at];
      if (!changed.has(topic)) changed.set(topic, new Map(this.#spreads.get(topic)));
      if (replaced) this.#count(earlier.entries[at], changed.get(topic)!, -1);
      this.#count(entries[at], changed.get(topic)!, 1);
    }
    for (const [topic, spread] of changed) this.#spreads.set(topic, spread);
  }

  #count({ broker, moveTo, replicas }: PartitionAssignment, spread: Map<string, number>, step: 1 | -1): void {
    addTo(this.#led, broker, step);
    addTo(spread, moveTo ?? broker, step);
    replicas?.forEach((replica) => addTo(this.#listed, replica, step));
  }

  /** Returns how many partitions of a topic each broker will lead when the moves in progress are done. */
  spreadOf(topic: string): ReadonlyMap<string, number> | undefined {
    return this.#spreads.get(topic);
  }

  /** Returns how many partitions a broker leads. */
  countOf(broker: string): number {
    return this.#led.get(broker) ?? 0;
  }

  /** Returns the brokers that lead a partition. */
  leaders(): string[] {
    return [...this.#led.keys()];
  }

  /** Returns the brokers that are in a replica list. */
  replicas(): string[] {
    return [...this.#listed.keys()];
  }

  positionOf(topic: string, partition: number): number | undefined {
    return this.#positions.get(topic)?.[partition];
  }

  get(topic: string, partition: number): PartitionAssignment | undefined {
    const at = this.positionOf(topic, partition);
    return at === undefined ? undefined : this.entries[at];
  }

  /** Returns whether the list has the first `count` partitions of a topic, given that plans list partitions in order. */
  covers(topic: string, count: number): boolean {
    const first = this.positionOf(topic, 0);
    return first !== undefined && this.positionOf(topic, count - 1) === first + count - 1;
  }

  /** Returns the entries that have a `moveTo`. */
  moving(): PartitionAssignment[] {
    return this.unsettled.map((at) => this.entries[at]).filter(({ moveTo }) => moveTo !== undefined);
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

/** Whether a partition moves, has stalled, awaits its replica list, or is away from its preferred leader. */
function isUnsettled({ broker, moveTo, stalled, factor, preferred, replicas }: PartitionAssignment): boolean {
  return (moveTo ?? stalled ?? factor) !== undefined || (preferred ?? replicas?.[0] ?? broker) !== broker;
}

function addTo(counts: Map<string, number>, broker: string, step: number): void {
  const count = (counts.get(broker) ?? 0) + step;
  if (count === 0) counts.delete(broker);
  else counts.set(broker, count);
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
