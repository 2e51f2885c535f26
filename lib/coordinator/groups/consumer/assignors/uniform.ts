/**
 * The `uniform` assignor. Members get the same number of partitions as far as their subscriptions allow, and keep their
 * partitions as far as balance allows.
 *
 * - Members keep their previous target, except partitions that are no longer subscribed to or no longer exist.
 * - Each unassigned partition goes to the least loaded subscriber of its topic.
 * - Partitions then move to subscribers that have at least two fewer than the owner, until no move is left. Newly
 *   assigned partitions move first. Each move improves the balance, so this terminates.
 *
 * The loads of members with equal subscriptions differ by at most one.
 */

import { type Assignor, type AssignorMember, consumersByTopic } from "../../membership/assignor.ts";
import { PartitionsBuilder } from "../../membership/topic_partitions.ts";

interface Consumer extends AssignorMember {
  /** The partitions assigned so far, by topic. The last one is taken away first. */
  readonly has: Map<string, number[]>;
  load: number;
}

/** Computes a balanced, sticky assignment. */
export const assignUniformly: Assignor = (members, partitionCounts) => {
  const consumers = members.map((member): Consumer => ({ ...member, has: new Map(), load: 0 }));
  const byTopic = consumersByTopic(consumers);
  const taken = new Map<string, Uint8Array>();
  for (const topicId of byTopic.keys()) taken.set(topicId, new Uint8Array(partitionCounts.get(topicId) ?? 0));
  for (const consumer of consumers) keepTarget(consumer, taken);
  for (const [topicId, candidates] of byTopic) giveRest(topicId, candidates, taken.get(topicId)!);
  while (moveAll(byTopic)) { /* until nothing moves */ }
  return new Map(consumers.map(({ memberId, has }) => [memberId, partitionsOf(has)]));
};

function keepTarget(consumer: Consumer, taken: ReadonlyMap<string, Uint8Array>): void {
  for (const topicId of consumer.topicIds) {
    const ofTopic = taken.get(topicId)!;
    for (const partition of consumer.target.get(topicId) ?? []) {
      if (partition >= ofTopic.length || ofTopic[partition] === 1) continue;
      ofTopic[partition] = 1;
      give(consumer, topicId, partition);
    }
  }
}

function giveRest(topicId: string, candidates: readonly Consumer[], taken: Uint8Array): void {
  if (taken.every((isTaken) => isTaken === 1)) return;
  const leastLoaded = new LoadQueue(candidates, 1);
  for (let partition = 0; partition < taken.length; partition++) {
    if (taken[partition] === 1) continue;
    give(leastLoaded.first!, topicId, partition);
    leastLoaded.settleFirst();
  }
}

function moveAll(byTopic: ReadonlyMap<string, readonly Consumer[]>): boolean {
  let moved = false;
  for (const [topicId, candidates] of byTopic) moved = balance(topicId, candidates) || moved;
  return moved;
}

/** Balances a topic's consumers by moving partitions of that topic. Returns whether any moved. */
function balance(topicId: string, candidates: readonly Consumer[]): boolean {
  let most = 0;
  let least = Infinity;
  for (const { load } of candidates) {
    most = Math.max(most, load);
    least = Math.min(least, load);
  }
  if (most - least < 2) return false;
  const leastLoaded = new LoadQueue(candidates, 1);
  const mostLoaded = new LoadQueue(candidates.filter(({ has }) => (has.get(topicId)?.length ?? 0) > 0), -1);
  let moved = false;
  for (
    let donor = mostLoaded.first;
    donor !== undefined && donor.load - leastLoaded.load >= 2;
    donor = mostLoaded.first
  ) {
    const has = donor.has.get(topicId)!;
    const partition = has.pop()!;
    donor.load--;
    give(leastLoaded.first!, topicId, partition);
    leastLoaded.settleFirst();
    if (has.length > 0) mostLoaded.settleFirst();
    else mostLoaded.dropFirst();
    moved = true;
  }
  return moved;
}

function give(consumer: Consumer, topicId: string, partition: number): void {
  consumer.load++;
  const has = consumer.has.get(topicId);
  if (has === undefined) consumer.has.set(topicId, [partition]);
  else has.push(partition);
}

function partitionsOf(has: ReadonlyMap<string, readonly number[]>) {
  const builder = new PartitionsBuilder();
  for (const [topicId, indexes] of has) for (const index of indexes) builder.add(topicId, index);
  return builder.build();
}

/**
 * A binary heap of consumers, least or most loaded first. Ties keep the input order. If the load of a consumer other
 * than the first changes, it keeps its position.
 */
class LoadQueue {
  readonly #heap: { readonly consumer: Consumer; readonly order: number; load: number }[];
  readonly #sign: 1 | -1;

  /** @param sign 1 for the least loaded first, −1 for the most loaded */
  constructor(consumers: readonly Consumer[], sign: 1 | -1) {
    this.#sign = sign;
    this.#heap = consumers.map((consumer, order) => ({ consumer, order, load: consumer.load }));
    for (let at = (this.#heap.length >> 1) - 1; at >= 0; at--) this.#sink(at);
  }

  get first(): Consumer | undefined {
    return this.#heap[0]?.consumer;
  }

  /** The load of the first consumer. */
  get load(): number {
    return this.#heap[0].load;
  }

  /** Restores the heap order after the first consumer's load has changed. */
  settleFirst(): void {
    this.#heap[0].load = this.#heap[0].consumer.load;
    this.#sink(0);
  }

  dropFirst(): void {
    const last = this.#heap.pop()!;
    if (this.#heap.length === 0) return;
    this.#heap[0] = last;
    this.#sink(0);
  }

  #sink(at: number): void {
    const heap = this.#heap;
    for (;;) {
      let first = at;
      for (const child of [2 * at + 1, 2 * at + 2]) {
        if (child < heap.length && this.#isBefore(child, first)) first = child;
      }
      if (first === at) return;
      [heap[at], heap[first]] = [heap[first], heap[at]];
      at = first;
    }
  }

  #isBefore(a: number, b: number): boolean {
    const one = this.#heap[a];
    const other = this.#heap[b];
    const difference = (one.load - other.load) * this.#sign;
    return difference < 0 || (difference === 0 && one.order < other.order);
  }
}
