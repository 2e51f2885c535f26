/**
 * Computes the next assignment from the previous one and the cluster's state. Pure.
 *
 * Invariants:
 * - A leader epoch increases by one when the leader or its session changes, or the leader releases the partition. An
 *   unassigned or stalled partition gets an epoch above the highest in its segment names.
 * - A partition is taken from a live broker only after that broker has released it. An unassigned partition with
 *   segments is not assigned while some broker may still lead it.
 * - A partition moves only if its broker died or drains, it stalled, another leader is preferred, or in a rebalance.
 * - Counts are rebalanced only after the brokers have changed, or on request. A change of topics, of a chosen leader or
 *   of the controller moves no other partition. Loads are rebalanced whenever they differ too much.
 * - A broker that has restarted causes no rebalance until the cluster is quiet; see `returning_brokers.ts`.
 * - After a rebalance by count, the brokers' counts differ by one at most: first in each topic, and then in total.
 *   Manually chosen leaders stay, and so do replica lists while one of their brokers is away.
 * - A partition with a replica list goes to a broker outside it only if none in it can take it.
 * - A partition does not return to a broker on which it has just stalled, unless it has stalled on all others too.
 * - While all brokers drain, no move starts: the target might exit before the partition arrives.
 * - Nothing changes while no broker is alive.
 */

import type { TopicPartition } from "../../base/topic_partition.ts";
import {
  type Assignment,
  avoidsBroker,
  hasManualReplicas,
  haveSameTopics,
  leadershipKey,
  type PartitionAssignment,
  type RemovedTopic,
} from "../membership/assignment.ts";
import { asksForRebalance, type BalancePolicy } from "../membership/balance_policy.ts";
import type { Release } from "../membership/broker_record.ts";
import { indexOf } from "../membership/partition_index.ts";
import { PartitionMap } from "../membership/partition_map.ts";
import { assertValidStep } from "./assignment_invariants.ts";
import { hasReplicaList, type ListedBroker, ReplicaLists, withFirst } from "./replica_lists.ts";
import { returnsOf } from "./returning_brokers.ts";
import { Vacancies } from "./vacancies.ts";

/** A broker as the planner needs it. */
export interface PlannedBroker extends ListedBroker {
  readonly alive: boolean;
  readonly draining: boolean;
  /** Whether the broker is drained because the others cannot reach it. */
  readonly unreachable?: boolean;
  /** Whether the broker is dead, and a drain is ordered for it. */
  readonly drained?: boolean;
  /** Whether the broker is dead, but has neither stopped nor refused a connection. */
  readonly silent?: boolean;
  /**
   * Whether the broker has yet to apply its first assignment. A partition that moved there would wait for the start.
   */
  readonly isStarting?: boolean;
  /** Epoch of the broker's session. */
  readonly brokerEpoch: number;
  readonly released: readonly Release[];
  /** When a dead broker was last seen alive, in wall-clock ms. */
  readonly diedMs?: number;
  /** Number of topic changes that it has reported. */
  readonly changes: number;
}

/** A topic, or a kind of coordinator, as it is on the volume. */
export interface PlannedTopic {
  readonly name: string;
  readonly topicId: string;
  readonly partitionCount: number;
  /** The factor at creation; 1 if absent. */
  readonly replicationFactor?: number | undefined;
  readonly revision: number;
  readonly digest?: number | undefined;
}

export interface PlanInput {
  readonly previous: Assignment | null;
  readonly topics: readonly PlannedTopic[];
  /** Recorded with the next change; see `removed_topics.ts`. */
  readonly removed?: RemovedTopic[];
  /** Kinds of coordinators with their numbers of shards. */
  readonly coordinators: readonly { readonly name: string; readonly partitionCount: number }[];
  readonly brokers: readonly PlannedBroker[];
  readonly controller: { readonly name: string; readonly epoch: number };
  readonly wallMs: number;
  /** Returns the highest epoch in the segment names of an unassigned or stalled partition; -1 for none. */
  epochOnDisk(topic: string, partition: number): number;
  /** The lowest epoch of a new entry. Default: 0. */
  readonly firstLeaderEpoch?: number | undefined;
  /** Returns whether some broker may still lead an unassigned partition. If so, those with segments are skipped. */
  mayBeLed(): boolean;
  /** Returns a manually chosen replica list that is not yet in the assignment, if any. */
  wanted(topic: string, partition: number): readonly string[] | undefined;
  /** The partitions for which `wanted` has a list. If absent, the plan visits every partition. */
  readonly leaderChoices?: readonly TopicPartition[] | undefined;
  /** Maximum number of concurrent moves, not counting stuck ones. */
  readonly movesAtOnce: number;
  /** Returns whether a move has timed out, so that others need not wait for it. */
  isStuck(entry: PartitionAssignment): boolean;
  readonly balance: BalancePolicy;
  /** Whether the settings forbid an automatic rebalance to begin now. */
  readonly defersRebalance?: boolean;
  /** Whether the brokers have changed so recently that a returning one has to wait for its partitions. */
  readonly awaitsQuiet?: boolean;
  /** Returns a partition's cost: positive, 1 if idle. Used when balancing by load. */
  costOf(topic: string, partition: number): number;
}

/** When balancing by load, differences up to this fraction of the average broker load are tolerated. */
const TOLERATED_UNEVENNESS = 0.2;
/** How long a partition avoids a broker on which it has stalled. The cause may be that broker's mount. */
const AVOIDED_MS = 5 * 60_000;

/** Returns the next assignment, or null if `previous` needs no change. */
export function planAssignment(input: PlanInput): Assignment | null {
  const { previous, brokers, controller } = input;
  if (!brokers.some(({ alive }) => alive)) return null;
  const vacancies = new Vacancies(previous, input.wallMs);
  const isRunning = previous?.rebalance === "running" || asksForRebalance(input.balance, previous?.balance);
  const returns = returnsOf(previous, brokers, !isRunning && input.awaitsQuiet === true);
  const mayRebalance = isRunning || !(input.defersRebalance || returns.defersRebalance);
  const clearsChoices = (previous?.balance?.releases ?? 0) < input.balance.releases;
  // Partitions and each kind of coordinator shard are balanced separately.
  const groups = [
    { topics: input.topics, held: previous?.partitions },
    ...input.coordinators.map((kind) => ({
      topics: [kind],
      held: previous?.coordinators?.filter(({ topic }) => topic === kind.name),
    })),
  ].map(({ topics, held = [] }, at) => {
    const rules = { byLoad: at === 0 && input.balance.by === "load", mayRebalance, justReturned: returns.justReturned };
    const plan = new Plan(input, clearsChoices ? held.map(withoutChoice) : held, rules, vacancies);
    return { plan, entries: plan.all(topics) };
  });
  const takesRoom = (entry: PartitionAssignment) => isMoving(entry) && !input.isStuck(entry);
  let room = input.movesAtOnce -
    groups.flatMap(({ plan, entries }) => plan.visited.filter((at) => takesRoom(entries[at]))).length;
  const expectsTargets = groups.some(({ plan }) => plan.expectsTargets);
  const isDue = isRunning || expectsTargets || previous?.rebalance !== "done" || haveChanged(brokers, previous);
  for (const { plan, entries } of groups) room = plan.startMoves(entries, room, isDue);
  const isAtRest = room > 0 && room === input.movesAtOnce && !expectsTargets;
  const isDone = !isDue || (mayRebalance && isAtRest);
  const [partitions, ...coordinators] = groups.map(({ entries }) => entries);
  const time = new Date(input.wallMs).toISOString();
  const next: Assignment = {
    ...previous,
    controllerEpoch: controller.epoch,
    assignmentVersion: (previous?.assignmentVersion ?? 0) + 1,
    generatedAt: time,
    controller: controller.name,
    brokers: brokers.map(({ id, alive, draining, drained, unreachable, silent, brokerEpoch, changes }) => ({
      id,
      health: alive ? (draining ? "draining" : "alive") : "dead",
      ...drained && { drained },
      ...unreachable && { unreachable },
      ...silent && { silent },
      ...returns.returning.has(id) && { returning: true },
      lastSeen: time,
      brokerEpoch,
      changes,
    })),
    partitions,
    topics: input.topics.map(({ name, topicId, revision, digest }) => ({ name, topicId, revision, digest })),
    removed: input.removed?.length ? input.removed : undefined,
    coordinators: coordinators.flat(),
    balance: input.balance,
    rebalance: isDone ? "done" : mayRebalance ? "running" : "due",
    vacancies: vacancies.list(),
  };
  if (previous !== null && isSame(previous, next)) return null;
  assertValidStep(previous, next, brokers);
  return next;
}

/** Returns whether the brokers that may get partitions differ from those in `previous`. */
function haveChanged(brokers: readonly PlannedBroker[], previous: Assignment): boolean {
  const before = new Set(previous.brokers.flatMap(({ id, health }) => health === "alive" ? id : []));
  const now = new Set(brokers.flatMap(({ id, alive, draining }) => alive && !draining ? id : []));
  return now.symmetricDifference(before).size > 0;
}

function isMoving({ moveTo }: PartitionAssignment): boolean {
  return moveTo !== undefined;
}

/** Returns the entry without its manually chosen leader, and with its list open to change. */
function withoutChoice({ preferred: _, ...entry }: PartitionAssignment): PartitionAssignment {
  return entry.replicas === undefined ? entry : { ...entry, factor: entry.replicas.length };
}

/** Returns the entry without stalls that are no longer recent. The clock may have been set back. */
function withoutOldStalls(entry: PartitionAssignment, wallMs: number): PartitionAssignment {
  if (entry.stalled === undefined || Math.abs(wallMs - entry.stalled.atMs) < AVOIDED_MS) return entry;
  const { stalled: _, ...rest } = entry;
  return rest;
}

/** Returns the fields that record a manual choice. */
function choiceOf(wanted: readonly string[]): Pick<PartitionAssignment, "preferred" | "replicas"> {
  return { preferred: wanted[0], ...(wanted.length > 1 && { replicas: [...wanted] }) };
}

type TopicOrKind = Pick<PlannedTopic, "name" | "partitionCount"> & Partial<PlannedTopic>;

/** The positions of a topic's entries in a plan. */
interface TopicRange {
  readonly topic: string;
  readonly start: number;
  readonly end: number;
}

class Plan {
  /** The positions, ascending, of the entries that {@link all} has examined. All others are settled. */
  visited: readonly number[] = [];
  /**
   * Whether a later plan may find targets for moves that this plan cannot use yet: a broker is starting or has outlived
   * its stalls, or replica lists have just got other brokers.
   */
  expectsTargets: boolean;
  readonly #brokers: ReadonlyMap<string, PlannedBroker>;
  readonly #eligible: readonly string[];
  readonly #areAllDraining: boolean;
  readonly #load: Map<string, number>;
  /** Partition counts by topic and broker, only for the topics whose counts this plan has changed. */
  readonly #spreads = new Map<string, Map<string, number>>();
  readonly #ranges: TopicRange[] = [];
  readonly #releases = new Map<string, Release>();
  /** The partitions in `#releases`, for a lookup without building a string key. */
  readonly #released: PartitionMap<TopicPartition>;
  readonly #brokerEpochs = new Map<string, number>();
  /**
   * Brokers to choose last: those that are starting, or on which several partitions have stalled. Stalls are ignored if
   * they affect most brokers, since the volume is then at fault.
   */
  readonly #unfit: ReadonlySet<string>;

  constructor(
    private readonly input: PlanInput,
    private readonly held: readonly PartitionAssignment[],
    private readonly rules: {
      readonly byLoad: boolean;
      readonly mayRebalance: boolean;
      readonly justReturned: ReadonlySet<string>;
    },
    private readonly vacancies: Vacancies,
  ) {
    const { brokers, previous } = input;
    this.#brokers = new Map(brokers.map((broker) => [broker.id, broker]));
    const alive = brokers.filter((broker) => broker.alive);
    const staying = alive.filter(({ draining }) => !draining);
    this.#areAllDraining = staying.length === 0;
    this.#eligible = (this.#areAllDraining ? alive : staying).map(({ id }) => id);
    this.#load = new Map(alive.map(({ id }) => [id, 0]));
    this.#released = new PartitionMap(alive.flatMap(({ released }) => released));
    for (const { id, released } of alive) {
      for (const release of released) this.#releases.set(`${id} ${leadershipKey(release)}`, release);
    }
    for (const { id, brokerEpoch } of previous?.brokers ?? []) {
      if (brokerEpoch !== undefined) this.#brokerEpochs.set(id, brokerEpoch);
    }
    const stalls = Map.groupBy(indexOf(held).unsettled.flatMap((at) => held[at].stalled?.on ?? []), (id) => id);
    const faulty = this.#eligible.filter((id) => (stalls.get(id)?.length ?? 0) > 1);
    const starting = alive.flatMap(({ id, isStarting }) => isStarting ? id : []);
    this.#unfit = new Set([...starting, ...2 * faulty.length > this.#eligible.length ? [] : faulty]);
    const isRecovering = (entry: PartitionAssignment) =>
      withoutOldStalls(entry, input.wallMs) !== entry && faulty.some((id) => avoidsBroker(entry, id));
    this.expectsTargets = staying.length > 1 &&
      (staying.some(({ isStarting }) => isStarting) || indexOf(held).unsettled.some((at) => isRecovering(held[at])));
  }

  /** Returns the entries for all partitions of `topics`, in order. */
  all(topics: readonly TopicOrKind[]): PartitionAssignment[] {
    const ids = new Map(this.input.previous?.topics?.map(({ name, topicId }) => [name, topicId]));
    if (this.#isSteady(topics, ids)) return this.#visitUnsettled(topics);
    const entries = this.#visitAll(topics, ids);
    this.visited = entries.map((_, at) => at);
    return entries;
  }

  /** Returns whether the topics, the leaders' sessions and the replica lists stay as they are, as they do during moves. */
  #isSteady(topics: readonly TopicOrKind[], ids: ReadonlyMap<string, string>): boolean {
    if (this.rules.byLoad || this.input.leaderChoices === undefined) return false;
    const index = indexOf(this.held);
    let position = 0;
    for (const { name, topicId, partitionCount } of topics) {
      if (ids.get(name) !== topicId || index.positionOf(name, 0) !== position || !index.covers(name, partitionCount)) {
        return false;
      }
      position += partitionCount;
    }
    const keepsSession = (broker?: PlannedBroker) =>
      broker?.alive && broker.brokerEpoch === this.#brokerEpochs.get(broker.id);
    return position === this.held.length && index.leaders().every((id) => keepsSession(this.#brokers.get(id))) &&
      index.replicas().every((id) => this.#brokers.has(id) && !this.#brokers.get(id)!.gone) &&
      index.unsettled.every((at) => this.held[at].factor === undefined);
  }

  /** In a steady cluster, gives the result of `#visitAll` without reading the settled entries. */
  #visitUnsettled(topics: readonly TopicOrKind[]): PartitionAssignment[] {
    const index = indexOf(this.held);
    for (const { name: topic, partitionCount } of topics) {
      const start = index.positionOf(topic, 0)!;
      this.#ranges.push({ topic, start, end: start + partitionCount });
    }
    for (const id of index.leaders()) this.#load.set(id, index.countOf(id));
    for (const entry of index.moving()) {
      this.#addLoad(entry.broker, entry, -1);
      this.#addLoad(entry.moveTo!, entry, 1);
    }
    const requested = [...this.#releases.values(), ...this.input.leaderChoices!];
    const positions = requested.flatMap(({ topic, partition }) => index.positionOf(topic, partition) ?? []);
    this.visited = [...new Set([...index.unsettled, ...positions])].sort((a, b) => a - b);
    const entries = this.held.slice();
    for (const at of this.visited) entries[at] = this.#withDisplacement(this.#next(entries[at]));
    return entries;
  }

  /** @param ids the topic ids of the previous assignment, by name */
  #visitAll(topics: readonly TopicOrKind[], ids: ReadonlyMap<string, string>): PartitionAssignment[] {
    for (const entry of this.held) this.#addLoad(entry.moveTo ?? entry.broker, entry, 1);
    const before = indexOf(this.held);
    const entries: PartitionAssignment[] = [];
    const added = new Set<PartitionAssignment>();
    let found = 0;
    for (const { name, partitionCount, topicId, replicationFactor = 1 } of topics) {
      const isAnother = topicId !== undefined && ids.has(name) && ids.get(name) !== topicId;
      // Added partitions inherit the replication factor of partition 0.
      const model = isAnother ? undefined : before.get(name, 0);
      const factor = model === undefined ? replicationFactor : model.replicas?.length ?? model.factor ?? 1;
      const start = entries.length;
      if (isAnother) this.#spreads.set(name, new Map());
      for (let partition = 0; partition < partitionCount; partition++) {
        const entry = before.get(name, partition);
        if (entry !== undefined) found++;
        if (entry !== undefined && isAnother) this.#addLoad(entry.moveTo ?? entry.broker, entry, -1);
        if (entry !== undefined && !isAnother) entries.push(this.#next(entry));
        else if (this.input.epochOnDisk(name, partition) < 0 || !this.input.mayBeLed()) {
          const first = this.#first(name, partition, factor);
          entries.push(first);
          added.add(first);
        }
      }
      this.#ranges.push({ topic: name, start, end: entries.length });
    }
    if (found < this.held.length) this.#uncountDeleted(topics);
    const lists = new ReplicaLists(entries, this.input.brokers, this.#eligible);
    return entries.map((entry) => {
      // Keep a manually chosen list unchanged: its broker repeats the request until the assignment shows that list.
      const keepsList = !hasReplicaList(entry) || this.input.wanted(entry.topic, entry.partition);
      const listed = keepsList ? entry : lists.update(entry, added.has(entry));
      const isRelisted = listed !== entry && !added.has(entry) && listed.replicas?.join() !== entry.replicas?.join();
      this.expectsTargets ||= isRelisted;
      return this.#withDisplacement(listed, isRelisted);
    });
  }

  /**
   * Marks a partition that has lost its preferred leader while rebalances are deferred, and unmarks any other. The mark
   * tells it from a partition whose reassignment or election only waits for its turn.
   */
  #withDisplacement(entry: PartitionAssignment, isRelisted = false): PartitionAssignment {
    const home = entry.preferred ?? entry.replicas?.[0];
    const isAway = home !== undefined && home !== entry.broker;
    const isDisplaced = isAway && !this.rules.mayRebalance && !this.input.wanted(entry.topic, entry.partition) &&
      (entry.displaced || isRelisted || this.#usable(home) === undefined || avoidsBroker(entry, home) ||
        this.rules.justReturned.has(home));
    if (isDisplaced === (entry.displaced ?? false)) return entry;
    const { displaced: _, ...rest } = entry;
    return isDisplaced ? { ...rest, displaced: true } : rest;
  }

  #uncountDeleted(topics: readonly Pick<PlannedTopic, "name" | "partitionCount">[]): void {
    const counts = new Map(topics.map(({ name, partitionCount }) => [name, partitionCount]));
    for (const entry of this.held) {
      if (entry.partition >= (counts.get(entry.topic) ?? 0)) this.#addLoad(entry.moveTo ?? entry.broker, entry, -1);
    }
  }

  /**
   * Starts up to `room` moves in `next`: first for drains, then to preferred leaders, then for balance. Returns the
   * room that is left.
   */
  startMoves(next: PartitionAssignment[], room: number, isRebalanceDue: boolean): number {
    if (room <= 0 || this.#areAllDraining) return room;
    const draining = this.input.brokers.flatMap(({ id, draining }) => draining ? id : []);
    for (let at = 0; at < next.length && room > 0 && draining.length > 0; at++) {
      const entry = next[at];
      if (entry.moveTo !== undefined || !draining.includes(entry.broker)) continue;
      next[at] = this.#moved(entry, this.#successor(entry));
      room--;
    }
    for (const at of this.visited) {
      if (room <= 0) return room;
      const entry = next[at];
      if (entry.preferred === undefined && entry.replicas === undefined && entry.stalled === undefined) continue;
      const preferred = (entry.displaced ? undefined : this.#home(entry)) ?? this.#backIntoList(entry);
      if (entry.moveTo !== undefined || preferred === undefined || preferred === entry.broker) continue;
      next[at] = this.#moved(entry, preferred);
      room--;
    }
    if (!this.rules.mayRebalance) return room;
    if (this.rules.byLoad) return this.#balanceLoads(next, room);
    return isRebalanceDue ? this.#balanceCounts(next, room) : room;
  }

  #balanceLoads(next: PartitionAssignment[], room: number): number {
    const loadOf = (id: string) => this.#loadOf(id);
    const total = this.#eligible.reduce((sum, id) => sum + loadOf(id), 0);
    const tolerance = TOLERATED_UNEVENNESS * total / this.#eligible.length;
    if (this.#unevenness(loadOf) <= tolerance) return room;
    // Moving heavy partitions first takes fewer moves.
    const costs = next.map((entry) => this.#costOf(entry));
    for (const at of [...next.keys()].sort((a, b) => costs[b] - costs[a] || a - b)) {
      if (room <= 0) break;
      const entry = next[at];
      if (entry.moveTo !== undefined || this.#home(entry) === entry.broker) continue;
      const target = this.#leastLoaded(entry.topic, this.#candidates(entry));
      const difference = loadOf(entry.broker) - loadOf(target);
      // After the move, the target must not have more load than the source.
      if (difference <= tolerance || difference < 2 * costs[at]) continue;
      next[at] = this.#moved(entry, target);
      room--;
      if (this.#unevenness(loadOf) <= tolerance) break;
    }
    return room;
  }

  /**
   * Evens out each topic, and then the totals. A broker with two partitions more than another has more of some topic,
   * and moving a partition of that topic keeps the topic even.
   */
  #balanceCounts(next: PartitionAssignment[], room: number): number {
    const listed = indexOf(this.held).replicas();
    const mayRelist = listed.length > 0 && listed.every((id) => this.#usable(id) && !this.#unfit.has(id));
    for (const range of this.#ranges) {
      room = this.#evenOut(next, room, { ...range, mayRelist, countOf: (id) => this.#countIn(range.topic, id) });
    }
    const all = { start: 0, end: next.length, countOf: (id: string) => this.#loadOf(id) };
    room = this.#evenOut(next, room, { ...all, mayRelist: false });
    return mayRelist ? this.#evenOut(next, room, { ...all, mayRelist }) : room;
  }

  /**
   * Moves entries of a range away from the brokers with the highest counts, while that makes the counts more even.
   * @param goal `mayRelist` says whether a replica list may get another first broker
   */
  #evenOut(
    next: PartitionAssignment[],
    room: number,
    goal: Omit<TopicRange, "topic"> & { readonly mayRelist: boolean; countOf(id: string): number },
  ): number {
    const { start, end, mayRelist, countOf } = goal;
    const isDone = () => room <= 0 || this.#unevenness(countOf) <= 1;
    if (isDone()) return room;
    const byCount = (a: string, b: string) => countOf(a) - countOf(b) || this.#loadOf(a) - this.#loadOf(b);
    const targetsOf = (entry: PartitionAssignment) => {
      const { topic, broker, preferred } = entry;
      const isAtHome = this.#home(entry) === broker;
      if (isAtHome && (preferred !== undefined || !mayRelist)) return [];
      return this.#candidates(isAtHome ? { ...entry, replicas: undefined } : entry).filter((id) =>
        !this.#unfit.has(id) && countOf(broker) - countOf(id) > 1 &&
        this.#countIn(topic, id) < this.#countIn(topic, broker)
      );
    };
    // Where the search for a movable entry continues, for each broker that may have one left.
    const positions = new Map(this.#eligible.map((id) => [id, start]));
    while (positions.size > 0 && !isDone()) {
      const source = [...positions.keys()].sort(byCount).at(-1)!;
      let at = positions.get(source)!;
      while (at < end && (next[at].broker !== source || isMoving(next[at]) || targetsOf(next[at]).length === 0)) at++;
      positions.set(source, at);
      if (at === end) positions.delete(source);
      else {
        const entry = next[at];
        const [target] = targetsOf(entry).sort(byCount);
        const list = this.#home(entry) === source && { replicas: withFirst(entry.replicas!, target, this.#brokers) };
        next[at] = this.#moved({ ...entry, ...list }, target);
        room--;
      }
    }
    return room;
  }

  #unevenness(amountOf: (id: string) => number): number {
    const amounts = this.#eligible.map(amountOf);
    return Math.max(...amounts) - Math.min(...amounts);
  }

  #moved(entry: PartitionAssignment, target: string): PartitionAssignment {
    this.#count(entry.broker, entry, -1);
    this.#count(target, entry, 1);
    return { ...entry, moveTo: target };
  }

  #first(topic: string, partition: number, factor: number): PartitionAssignment {
    const wanted = this.input.wanted(topic, partition);
    const broker = wanted?.find((id) => this.#eligible.includes(id)) ?? this.#leastLoaded(topic);
    this.#count(broker, { topic, partition }, 1);
    const epoch = Math.max(this.input.epochOnDisk(topic, partition) + 1, this.input.firstLeaderEpoch ?? 0);
    return {
      topic,
      partition,
      broker,
      epoch,
      role: "leader",
      ...(wanted ? choiceOf(wanted) : factor > 1 && { factor }),
    };
  }

  #next(before: PartitionAssignment): PartitionAssignment {
    const wanted = this.input.wanted(before.topic, before.partition);
    const isKnown = wanted === undefined || hasManualReplicas(before, wanted);
    const entry = isKnown ? withoutOldStalls(before, this.input.wallMs) : this.#preferring(before, wanted);
    const { broker, moveTo } = entry;
    const owner = this.#brokers.get(broker);
    if (owner === undefined || !owner.alive) {
      this.vacancies.add(entry, "failover", owner?.diedMs);
      return this.#to(this.#usable(moveTo), entry);
    }
    if (this.#brokerEpochs.get(broker) !== owner.brokerEpoch) {
      return this.#to(owner.draining ? this.#usable(moveTo) : this.#usable(moveTo) ?? broker, entry);
    }
    const release = this.#released.get(entry.topic, entry.partition) &&
      this.#releases.get(`${broker} ${leadershipKey(entry)}`);
    if (release) {
      this.vacancies.add(entry, release.why === "closed" ? "handover" : "stall", release.endedMs, release.syncedOffset);
    }
    if (release?.why === "closed") return this.#to(this.#usable(moveTo) ?? this.#usable(broker), entry);
    if (release?.why === "stalled") {
      // The assignment may be older than the segments, e.g. after a restore.
      const onDisk = this.input.epochOnDisk(entry.topic, entry.partition);
      const stalled = this.#withStall(entry);
      return this.#to(this.#usable(moveTo) ?? this.#other(stalled), stalled, onDisk);
    }
    if (moveTo !== undefined && this.#usable(moveTo) === undefined) {
      this.#count(moveTo, entry, -1);
      this.#count(broker, entry, 1);
      const { moveTo: _, ...staying } = entry;
      return staying;
    }
    return entry;
  }

  /** Returns the entry with a stall on its leader. Once all brokers have been tried, the others get another chance. */
  #withStall(entry: PartitionAssignment): PartitionAssignment {
    const isAnyLeft = this.#eligible.some((id) => id !== entry.broker && !avoidsBroker(entry, id));
    const on = new Set(isAnyLeft ? entry.stalled?.on : []).add(entry.broker);
    return { ...entry, stalled: { on: [...on], atMs: this.input.wallMs } };
  }

  /** Returns the entry with a new preferred leader and list, cancelling any move in progress. */
  #preferring(before: PartitionAssignment, wanted: readonly string[]): PartitionAssignment {
    const { moveTo, replicas: _replicas, factor: _factor, stalled: _stalled, ...entry } = before;
    if (moveTo !== undefined) {
      this.#count(moveTo, entry, -1);
      this.#count(entry.broker, entry, 1);
    }
    return { ...entry, ...choiceOf(wanted) };
  }

  /** Returns the entry under the next leader epoch, assigned to `target` or else to its best successor. */
  #to(target: string | undefined, entry: PartitionAssignment, onDisk = -1): PartitionAssignment {
    this.#count(entry.moveTo ?? entry.broker, entry, -1);
    const broker = target ?? this.#successor(entry);
    this.#count(broker, entry, 1);
    const { moveTo: _, ...rest } = entry;
    return { ...rest, broker, epoch: Math.max(entry.epoch, onDisk) + 1 };
  }

  #usable(target: string | undefined): string | undefined {
    return target !== undefined && this.#eligible.includes(target) ? target : undefined;
  }

  /** Returns the broker that a partition returns to, if it can lead. Balancing by load overrules a list's order. */
  #home(entry: PartitionAssignment): string | undefined {
    const home = this.#usable(entry.preferred ?? (this.rules.byLoad ? undefined : entry.replicas?.[0]));
    if (home === undefined || avoidsBroker(entry, home)) return undefined;
    return home !== entry.broker && this.#brokers.get(home)!.isStarting ? undefined : home;
  }

  /**
   * Returns the eligible brokers in the partition's list, or all of them if none is. Brokers on which the partition
   * stalled are left out, unless no other is eligible.
   */
  #candidates(entry: PartitionAssignment): readonly string[] {
    const listed = entry.replicas?.filter((id) => this.#eligible.includes(id));
    const all = listed?.length ? listed : this.#eligible;
    if (entry.stalled === undefined) return all;
    return [all, this.#eligible].map((ids) => ids.filter((id) => !avoidsBroker(entry, id))).find(({ length }) =>
      length
    ) ??
      all;
  }

  #successor(entry: PartitionAssignment): string {
    return this.#home(entry) ?? this.#leastLoaded(entry.topic, this.#candidates(entry));
  }

  /** Returns a broker of the partition's list, if its leader is not in the list and one there can lead. */
  #backIntoList(entry: PartitionAssignment): string | undefined {
    return this.#candidates(entry).includes(entry.broker) ? undefined : this.#successor(entry);
  }

  /** Returns the least loaded candidate other than the leader, or the leader if it is the only one. */
  #other(entry: PartitionAssignment): string {
    const others = this.#candidates(entry).filter((id) => id !== entry.broker);
    return others.length === 0 ? entry.broker : this.#leastLoaded(entry.topic, others);
  }

  /** Returns the broker for one more partition of a topic. Unfit brokers are chosen last, however low their load is. */
  #leastLoaded(topic: string, among: readonly string[] = this.#eligible): string {
    const healthy = this.#unfit.size === 0 ? among : among.filter((id) => !this.#unfit.has(id));
    return (healthy.length > 0 ? healthy : among).reduce((least, id) => {
      const inTopic = this.rules.byLoad ? 0 : this.#countIn(topic, id) - this.#countIn(topic, least);
      return (inTopic || this.#loadOf(id) - this.#loadOf(least)) < 0 ? id : least;
    });
  }

  #countIn(topic: string, id: string): number {
    return (this.#spreads.get(topic) ?? indexOf(this.held).spreadOf(topic))?.get(id) ?? 0;
  }

  #loadOf(id: string): number {
    return this.#load.get(id) ?? 0;
  }

  #count(id: string, partition: TopicPartition, times: 1 | -1): void {
    const { topic } = partition;
    if (!this.#spreads.has(topic)) this.#spreads.set(topic, new Map(indexOf(this.held).spreadOf(topic)));
    this.#spreads.get(topic)!.set(id, this.#countIn(topic, id) + times);
    this.#addLoad(id, partition, times);
  }

  #addLoad(id: string, partition: TopicPartition, times: 1 | -1): void {
    const load = this.#load.get(id);
    if (load !== undefined) this.#load.set(id, load + times * this.#costOf(partition));
  }

  #costOf({ topic, partition }: TopicPartition): number {
    return this.rules.byLoad ? this.input.costOf(topic, partition) : 1;
  }
}

/** Returns whether the two assignments are equivalent for brokers. */
function isSame(a: Assignment, b: Assignment): boolean {
  return a.controllerEpoch === b.controllerEpoch && a.controller === b.controller &&
    (a.balance?.by ?? "count") === b.balance?.by && (a.balance?.releases ?? 0) === b.balance.releases &&
    a.balance?.requests === b.balance.requests && a.rebalance === b.rebalance &&
    sameList(
      a.brokers,
      b.brokers,
      (x, y) =>
        x.id === y.id && x.health === y.health && x.unreachable === y.unreachable && x.brokerEpoch === y.brokerEpoch &&
        x.changes === y.changes && x.returning === y.returning && x.drained === y.drained,
    ) &&
    sameList(a.partitions, b.partitions, sameEntry) &&
    sameList(a.coordinators ?? [], b.coordinators ?? [], sameEntry) &&
    haveSameTopics(a, b);
}

function sameEntry(a: PartitionAssignment, b: PartitionAssignment): boolean {
  return a.topic === b.topic && a.partition === b.partition && a.broker === b.broker && a.epoch === b.epoch &&
    a.moveTo === b.moveTo && a.preferred === b.preferred && a.factor === b.factor &&
    a.stalled?.atMs === b.stalled?.atMs && a.displaced === b.displaced &&
    a.replicas?.join() === b.replicas?.join();
}

function sameList<T>(a: readonly T[], b: readonly T[], same: (a: T, b: T) => boolean): boolean {
  return a.length === b.length && a.every((one, at) => one === b[at] || same(one, b[at]));
}
