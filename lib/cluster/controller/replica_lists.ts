/**
 * Builds and repairs replica lists. A partition has one copy, so its list only names the brokers to lead it. Pure.
 *
 * A list keeps its length, and changes only when one of its brokers is permanently gone, when the balance needs another
 * first broker, or on `kaas rebalance --release`.
 * A partition with replication factor 1 has no list: its replica is its leader.
 */

import type { PartitionAssignment } from "../membership/assignment.ts";
import { brokerIdByName, brokerName, nodeIdOf } from "../membership/broker_record.ts";
import { workerOf } from "../membership/worker_ids.ts";

/** A broker that may appear in replica lists. */
export interface ListedBroker {
  readonly id: string;
  readonly rack?: string | null;
  /** Whether the broker has been dead for so long that it is replaced in replica lists. */
  readonly gone?: boolean;
}

/** Returns whether a partition has a list, or is to get one. */
export function hasReplicaList({ replicas, factor }: PartitionAssignment): boolean {
  return replicas !== undefined || factor !== undefined;
}

/** Returns a list with another first node. That node replaces the most similar node, so the list stays diverse. */
export function withFirst(
  list: readonly string[],
  first: string,
  brokers: ReadonlyMap<string, ListedBroker>,
): string[] {
  const rackOf = (id: string) => brokers.get(id)?.rack;
  const replaced = least(
    list,
    (id) => [id !== first, brokerIdByName(id) !== brokerIdByName(first), rackOf(id) !== rackOf(first)].map(Number),
  );
  return [first, ...list.filter((id) => id !== replaced)];
}

/** The lists of one assignment. */
export class ReplicaLists {
  /** The rack of each broker that is not gone. */
  readonly #racks: ReadonlyMap<string, string | null | undefined>;
  /** Per broker: the number of lists that contain it, and the number that start with it. */
  readonly #replicaCounts = new Map<string, number>();
  readonly #firsts = new Map<string, number>();
  /** The name of the broker of each worker but the first. */
  readonly #brokers = new Map<string, string>();
  readonly #fairFirsts: number;

  /** @param eligible the brokers that may get partitions now; at least one */
  constructor(
    entries: readonly PartitionAssignment[],
    brokers: readonly ListedBroker[],
    private readonly eligible: readonly string[],
  ) {
    for (const { id } of brokers) if (workerOf(nodeIdOf(id)) > 0) this.#brokers.set(id, brokerName(brokerIdByName(id)));
    this.#racks = new Map(brokers.filter(({ gone }) => !gone).map(({ id, rack }) => [id, rack]));
    const listed = entries.filter(hasReplicaList);
    for (const { replicas, factor } of listed) if (replicas && factor === undefined) this.#count(replicas, 1);
    this.#fairFirsts = Math.floor(listed.length / eligible.length);
  }

  /** Returns the entry with the list that it should have. A partition that `isNew` prefers the leader it was given. */
  update(entry: PartitionAssignment, isNew: boolean): PartitionAssignment {
    if (entry.factor !== undefined) return this.#created(entry, entry.factor, isNew);
    return entry.replicas?.some((id) => !this.#racks.has(id)) ? this.#repaired(entry, entry.replicas) : entry;
  }

  #created(entry: PartitionAssignment, length: number, isNew: boolean): PartitionAssignment {
    if (entry.replicas === undefined && this.#racks.size < length) return entry;
    const firstsOf = (id: string) => this.#firsts.get(id) ?? 0;
    const present = entry.replicas?.[0] ?? entry.broker;
    const first = isNew || firstsOf(present) < this.#fairFirsts
      ? present
      : least([present, ...this.eligible], (id) => [firstsOf(id)]);
    const kept = [...entry.replicas ?? []];
    // Replace a worker of the same broker, so that the list keeps its other brokers.
    const sibling = kept.findIndex((id) => this.#isSameBroker(id, first));
    if (sibling >= 0 && !kept.includes(first)) kept[sibling] = first;
    const replicas = [...new Set([first, ...kept])].slice(0, length);
    while (replicas.length < length) replicas.push(this.#addition(replicas, [...this.#racks.keys()])!);
    this.#count(replicas, 1);
    const { factor: _, ...rest } = entry;
    return { ...rest, replicas };
  }

  #repaired(entry: PartitionAssignment, before: readonly string[]): PartitionAssignment {
    const replicas = [...before];
    for (const [at, id] of before.entries()) {
      if (!this.#racks.has(id)) replicas[at] = this.#addition(replicas.toSpliced(at, 1), this.eligible) ?? id;
    }
    this.#count(before, -1);
    this.#count(replicas, 1);
    const { preferred, ...rest } = entry;
    return preferred === replicas[0] ? { ...entry, replicas } : { ...rest, replicas };
  }

  /** Chooses one more node for a list: if possible of another broker, able to lead, in another rack, and in few lists. */
  #addition(list: readonly string[], among: readonly string[]): string | undefined {
    const others = among.filter((id) => !list.includes(id));
    const racks = list.map((id) => this.#racks.get(id));
    return others.length === 0 ? undefined : least(others, (id) => [
      list.filter((other) => this.#isSameBroker(id, other)).length,
      this.eligible.includes(id) ? 0 : 1,
      racks.filter((rack) => rack && rack === this.#racks.get(id)).length,
      this.#replicaCounts.get(id) ?? 0,
    ]);
  }

  #isSameBroker(one: string, other: string): boolean {
    return (this.#brokers.get(one) ?? one) === (this.#brokers.get(other) ?? other);
  }

  #count(list: readonly string[], times: 1 | -1): void {
    this.#firsts.set(list[0], (this.#firsts.get(list[0]) ?? 0) + times);
    for (const id of list) this.#replicaCounts.set(id, (this.#replicaCounts.get(id) ?? 0) + times);
  }
}

/** Returns the first of the brokers with the lowest rank. Ranks compare by their first difference. */
function least(ids: readonly string[], rankOf: (id: string) => number[]): string {
  return ids.map((id) => ({ id, rank: rankOf(id) })).reduce((best, one) => {
    const at = one.rank.findIndex((value, i) => value !== best.rank[i]);
    return at >= 0 && one.rank[at] < best.rank[at] ? one : best;
  }).id;
}
