/** Gathers the input of `assignment_plan.ts` from the brokers' records and the volume, and plans when a plan is due. */

import { mapLimited } from "../../base/async/map_limited.ts";
import type { Clock } from "../../base/clock.ts";
import { partitionKey } from "../../partition_state.ts";
import type { Assignment } from "../membership/assignment.ts";
import {
  brokerName,
  type BrokerRecord,
  isOfOtherTopic,
  type LeaderChoice,
  nodeIdOf,
  type Release,
} from "../membership/broker_record.ts";
import { indexOf } from "../membership/partition_index.ts";
import { PartitionMap } from "../membership/partition_map.ts";
import { brokerIdOf, byBroker, retiredWorkers } from "../membership/worker_ids.ts";
import { planAssignment, type PlanInput, type PlannedBroker, type PlannedTopic } from "./assignment_plan.ts";
import { PlanSchedule } from "./plan_schedule.ts";
import { PlanningInputs, type PlanningReader } from "./planning_inputs.ts";
import { pendingRemovals, withoutReusedNames } from "./removed_topics.ts";
import type { TopicTracker } from "./topic_tracker.ts";
import { UnreachableBrokers } from "./unreachable_brokers.ts";

/** Concurrent moves for balancing in a small cluster. A drain there moves one partition at a time. */
const BALANCING_MOVES = 8;
const SMALL_CLUSTER_PARTITIONS = 64;
/** One more move may run for every this many further partitions. */
const PARTITIONS_PER_MOVE = 8;
/**
 * The limit on concurrent moves until brokers have shown that they finish more. On an overloaded broker, each step of a
 * move waits behind requests, so fewer moves would prolong a drain. More would queue at the successor.
 */
const FIRST_MOVES = 32;
const LISTED_AT_ONCE = 64;
/**
 * For how long the brokers must stay the same before a restarted one gets partitions by balancing. It outlasts the gap
 * between two steps of a rolling restart, and the retries of clients. Meanwhile the others carry that broker's load.
 */
const QUIET_MS = 30_000;

export interface PlannerOptions {
  readonly clock: Clock;
  readonly reader: PlanningReader;
  readonly topics: TopicTracker;
  readonly coordinators: PlanInput["coordinators"];
  /** A dedicated controller's own setting; see `balance_policy.ts`. Those of brokers are in their records. */
  readonly rebalanceIntervalMs?: number | null;
}

/** A broker's latest record, and whether its session is valid. */
export interface ObservedBroker {
  readonly record: BrokerRecord;
  readonly alive: boolean;
  /** Whether the broker's address has refused the controller's last connection. */
  readonly isRefused: boolean;
}

/** Outlasts the terms of its controller, because it measures for how long brokers are dead and moves are stuck. */
export class Planner {
  readonly inputs: PlanningInputs;
  readonly #unreachable: UnreachableBrokers;
  readonly #schedule = new PlanSchedule();
  #firstLeaderEpoch: number | undefined;
  /** When an automatic rebalance could last begin, in monotonic ms. */
  #balanceCheckedAtMs: number;
  /** The live brokers, and since when this term has seen them unchanged, in monotonic ms. */
  #quiet: { readonly sessions: string; readonly sinceMs: number } | null = null;

  constructor(private readonly options: PlannerOptions) {
    this.#balanceCheckedAtMs = options.clock.monotonicMs();
    this.inputs = new PlanningInputs(options.clock, options.reader);
    this.#unreachable = new UnreachableBrokers(options.clock);
  }

  /** Continues from the assignment that a new term has found. */
  inherit(assignment: Assignment | null): void {
    this.inputs.inherit(assignment);
    this.#unreachable.inherit(assignment);
    this.#quiet = null;
    this.#schedule.reset();
  }

  /** Makes the next plan due. */
  topicsChanged(): void {
    this.#schedule.reset();
  }

  /** Resolves to the next assignment; null if nothing changes, or no plan is due. @throws {DiskError} */
  async plan(
    previous: Assignment | null,
    observed: readonly ObservedBroker[],
    controller: PlanInput["controller"],
  ): Promise<Assignment | null> {
    const { inputs, options: { coordinators, clock } } = this;
    const brokers = this.#describeBrokers(previous, observed);
    const live = observed.flatMap(({ record, alive }) => alive ? record : []);
    // A broker that has not applied the current assignment may lead partitions that are not in it.
    const isBehind = previous !== null && live.some((record) => record.assignmentVersion < previous.assignmentVersion);
    const removals = pendingRemovals(previous, live);
    const leaderChoices = leaderChoicesOf(previous, observed);
    // Unfinished takeovers count against the limit on moves. Otherwise more partitions would be closed, and
    // unavailable, while their new leaders are still busy opening others.
    const takeovers = live.reduce((sum, record) => sum + (record.takeovers ?? 0), 0);
    const isDraining = brokers.some(({ alive, draining }) => alive && draining);
    inputs.observe(previous);
    const limit = movesAtOnce({
      partitions: previous?.partitions.length ?? 0,
      recentMoves: inputs.recentMoves,
      isDraining,
    });
    const room = Math.max(0, limit - takeovers);
    const defersRebalance = [this.options, ...live].some(({ rebalanceIntervalMs = 0 }) =>
      clock.monotonicMs() - this.#balanceCheckedAtMs < (rebalanceIntervalMs ?? Infinity)
    );
    // An interval that the operator has set replaces the wait.
    const awaitsQuiet = this.#quietMs(brokers) < QUIET_MS &&
      [this.options, ...live].every(({ rebalanceIntervalMs = 0 }) => rebalanceIntervalMs === 0);
    const waits = { defersRebalance, awaitsQuiet };

    const states = brokers.map(({ released: _, ...state }) => state);
    const releases = brokers.flatMap(({ id, released }) => released.map((release) => [id, release]));
    const basis = {
      state: JSON.stringify([states, controller.epoch, inputs.fingerprint, room, waits, removals.length]),
      requests: new Set([...releases, ...leaderChoices].map((request) => JSON.stringify(request))),
      previous,
      isBehind,
      atMs: clock.monotonicMs(),
    };
    if (!this.#schedule.isDue(basis)) return null;

    const { topics, removed } = withoutReusedNames(this.options.topics.topicsAfter(previous), previous, removals);
    this.#firstLeaderEpoch ??= await this.options.reader.firstLeaderEpoch();
    const epochs = await this.#readEpochs(topics, brokers.flatMap(({ released }) => released), previous);
    const wanted = new PartitionMap(
      leaderChoices.map((choice) => ({ ...choice, replicas: choice.replicas ?? [choice.broker] })),
    );
    let awaitsBrokers = false;
    const next = planAssignment({
      previous,
      topics,
      removed,
      coordinators,
      brokers,
      controller,
      wallMs: clock.wallMs(),
      epochOnDisk: (topic, partition) => epochs.get(partitionKey({ topic, partition })) ?? -1,
      firstLeaderEpoch: this.#firstLeaderEpoch,
      mayBeLed: () => awaitsBrokers = isBehind,
      wanted: (topic, partition) => wanted.get(topic, partition)?.replicas,
      leaderChoices,
      movesAtOnce: room,
      isStuck: (entry) => inputs.isStuck(entry),
      balance: inputs.balance,
      ...waits,
      costOf: (topic, partition) => inputs.costOf(topic, partition),
    });
    if (!defersRebalance) this.#balanceCheckedAtMs = basis.atMs;
    this.#schedule.planned(basis, next, awaitsBrokers);
    return next;
  }

  /** Records the brokers, and returns for how long none has started, stopped or begun to drain. */
  #quietMs(brokers: readonly PlannedBroker[]): number {
    const nowMs = this.options.clock.monotonicMs();
    const sessions = brokers.flatMap(({ id, alive, brokerEpoch, draining }) =>
      alive ? `${id} ${brokerEpoch} ${draining}` : []
    ).sort().join();
    if (this.#quiet?.sessions !== sessions) this.#quiet = { sessions, sinceMs: nowMs };
    return nowMs - this.#quiet.sinceMs;
  }

  #describeBrokers(previous: Assignment | null, observed: readonly ObservedBroker[]): PlannedBroker[] {
    const retired = retiredWorkers(observed.map(({ record }) => record));
    // The workers of a broker drain together, so that none passes partitions to another.
    const draining = byBroker(observed.flatMap(({ record, alive }) => alive && record.draining ? record : []));
    const isLeaving = ({ nodeId }: BrokerRecord) => draining.has(brokerIdOf(nodeId)) || this.inputs.isDrained(nodeId);
    this.#unreachable.observe(
      observed.flatMap(({ record, alive }) => alive && !isLeaving(record) ? record : []),
    );
    const hasReleases = observed.some(({ record }) => record.given.length > 0);
    const assigned = new Map(hasReleases ? previous?.topics?.map((topic) => [topic.name, topic]) : []);
    const registered = observed.map(({ record, alive, isRefused }) => ({
      id: brokerName(record.nodeId),
      alive,
      gone: this.inputs.isGone(record, alive) || (!alive && retired.has(record.nodeId)),
      isStarting: record.assignmentVersion === 0,
      rack: record.rack,
      draining: isLeaving(record) || this.#unreachable.has(record.nodeId),
      drained: !alive && this.inputs.isDrained(record.nodeId),
      unreachable: this.#unreachable.has(record.nodeId),
      silent: !alive && !record.released && !isRefused,
      brokerEpoch: record.epoch,
      released: record.given.filter((release) => !isOfOtherTopic(release, assigned.get(release.topic))),
      diedMs: alive ? undefined : record.writtenMs,
      changes: record.changes.count,
    }));
    // A broker whose lease has expired unread keeps its place in replica lists, like any other that is down.
    const unread = previous?.brokers.filter(({ id }) => !registered.some((broker) => broker.id === id)) ?? [];
    return [
      ...registered,
      ...unread.flatMap(({ id, brokerEpoch = 0, changes = 0 }) =>
        this.inputs.isGone({ nodeId: nodeIdOf(id), epoch: brokerEpoch }, false)
          ? []
          : { id, alive: false, draining: false, brokerEpoch, changes, released: [] }
      ),
    ];
  }

  /** Reads the on-disk epochs of stalled partitions and of those missing from `previous`. */
  async #readEpochs(
    topics: readonly PlannedTopic[],
    released: readonly Release[],
    previous: Assignment | null,
  ): Promise<Map<string, number>> {
    const epochs = new Map<string, number>();
    const partitions = indexOf(previous?.partitions ?? []);
    const shards = indexOf(previous?.coordinators ?? []);
    const ids = new Map(previous?.topics?.map(({ name, topicId }) => [name, topicId]));
    const unknown: { topic: string; partition: number }[] = released.filter(({ why }) => why === "stalled");
    for (const { name, topicId, partitionCount } of [...topics, ...this.options.coordinators.map(asTopic)]) {
      if (!ids.has(name) && this.options.topics.isJustCreated(name, previous)) continue;
      const isAnother = ids.has(name) && ids.get(name) !== topicId;
      if (!isAnother && partitions.covers(name, partitionCount)) continue;
      for (let partition = 0; partition < partitionCount; partition++) {
        const isKnown = !isAnother && (partitions.get(name, partition) ?? shards.get(name, partition));
        if (!isKnown) unknown.push({ topic: name, partition });
      }
    }
    await mapLimited(unknown, LISTED_AT_ONCE, async (key) => {
      epochs.set(partitionKey(key), await this.options.reader.epochOnDisk(key.topic, key.partition));
    });
    // A partition that was never opened shows its epoch only in the record of the broker that released it.
    for (const release of previous === null ? released : []) {
      epochs.set(partitionKey(release), Math.max(release.epoch, epochs.get(partitionKey(release)) ?? -1));
    }
    return epochs;
  }
}

/** A dead broker cannot withdraw its leader choices. They count until an assignment has noted its death. */
function leaderChoicesOf(previous: Assignment | null, observed: readonly ObservedBroker[]): LeaderChoice[] {
  const dead = new Set(previous?.brokers.flatMap(({ id, health }) => health === "dead" ? id : []));
  return observed.flatMap(({ record, alive }) =>
    alive || !dead.has(brokerName(record.nodeId)) ? record.leaderChoices : []
  );
}

/**
 * Returns the limit on concurrent moves. Only a small share of the partitions is interrupted at once. The cost of a new
 * assignment grows with the number of partitions, so a larger cluster starts more moves with each assignment.
 * Within that share, the pace follows how fast brokers close and open partitions.
 */
function movesAtOnce(
  { partitions, recentMoves, isDraining }: { partitions: number; recentMoves: number; isDraining: boolean },
): number {
  const more = Math.floor(Math.max(0, partitions - SMALL_CLUSTER_PARTITIONS) / PARTITIONS_PER_MOVE);
  return Math.min(Math.max(FIRST_MOVES, recentMoves), (isDraining ? 1 : BALANCING_MOVES) + more);
}

function asTopic({ name, partitionCount }: { readonly name: string; readonly partitionCount: number }) {
  return { name, partitionCount, topicId: "" };
}
