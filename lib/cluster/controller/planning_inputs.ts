/**
 * Inputs of the planner: drain requests, the balance policy, partition loads and stuck moves.
 *
 * A move is stuck if its broker does not close the partition in time, e.g. because its volume hangs. The move stays in
 * the assignment, but no longer blocks other moves.
 */

import type { Clock } from "../../base/clock.ts";
import { type Assignment, leadershipKey, type PartitionAssignment } from "../membership/assignment.ts";
import { type BalancePolicy, defaultBalancePolicy } from "../membership/balance_policy.ts";
import { costOfLoad, type PartitionLoads } from "../membership/broker_load.ts";
import { brokerIdByName } from "../membership/broker_record.ts";
import { movesOf } from "../membership/partition_index.ts";
import { brokerIdOf } from "../membership/worker_ids.ts";
import type { DrainRequest } from "./drain_requests.ts";

/** Requests that operators stored on the volume. */
export interface OperatorRequests {
  /** Brokers to drain, by node id. */
  readonly drains: ReadonlyMap<number, DrainRequest>;
  readonly balance: BalancePolicy;
}

export interface PlanningInputsOptions {
  readonly clock: Clock;
  /** Reads the operator requests. @throws {DiskError} */
  operatorRequests?(): Promise<OperatorRequests>;
  /** Reads the partition loads. @throws {DiskError} */
  loads?(): Promise<PartitionLoads>;
}

/** How long a broker may take to close a partition, unless its drain request sets a timeout. */
const PARTITION_TIMEOUT_MS = 30_000;
/** A broker that has been dead for this long is replaced in replica lists. A restart should take less. */
const GONE_AFTER_MS = 15 * 60_000;
/** Interval between reads of the partition loads. */
const LOADS_INTERVAL_MS = 10_000;

/** Caches the planner's inputs and tracks how long moves take. */
export class PlanningInputs {
  #requests: OperatorRequests = { drains: new Map(), balance: defaultBalancePolicy };
  #loads: PartitionLoads = new Map();
  #loadsAtMs = -Infinity;
  /** When each move was first seen, by partition and epoch. */
  #begun = new Map<string, number>();
  #observed: Assignment | null = null;
  #moves: readonly PartitionAssignment[] = [];
  #stuck = new Set<string>();
  /** When the last session of each dead broker was first seen to have ended. */
  readonly #ended = new Map<number, { readonly epoch: number; readonly atMs: number }>();

  constructor(private readonly options: PlanningInputsOptions) {}

  get balance(): BalancePolicy {
    return this.#requests.balance;
  }

  isDrained(nodeId: number): boolean {
    return this.#requests.drains.has(brokerIdOf(nodeId));
  }

  /** Records whether a broker is alive, and returns whether it has been dead for `GONE_AFTER_MS`. */
  isGone({ nodeId, epoch }: { readonly nodeId: number; readonly epoch: number }, alive: boolean): boolean {
    const nowMs = this.options.clock.monotonicMs();
    if (alive) this.#ended.delete(nodeId);
    else if (this.#ended.get(nodeId)?.epoch !== epoch) this.#ended.set(nodeId, { epoch, atMs: nowMs });
    return nowMs - (this.#ended.get(nodeId)?.atMs ?? nowMs) >= GONE_AFTER_MS;
  }

  /** Returns a partition's cost; see {@link costOfLoad}. */
  costOf(topic: string, partition: number): number {
    return costOfLoad(this.#loads.get(`${topic}/${partition}`));
  }

  /** Returns whether a move has timed out, so that others need not wait for it. */
  isStuck(entry: PartitionAssignment): boolean {
    return this.#stuck.has(leadershipKey(entry));
  }

  /** A fingerprint of the policy, loads and stuck moves. When it changes, the plan may change. */
  get fingerprint(): string {
    return JSON.stringify([this.#requests.balance, this.#loadsAtMs, [...this.#stuck]]);
  }

  /** Takes the operator requests from an earlier controller's assignment, for as long as the files cannot be read. */
  inherit(assignment: Assignment | null): void {
    const draining = assignment?.brokers.filter(({ health, unreachable }) => health === "draining" && !unreachable) ??
      [];
    const drains = new Map(draining.map(({ id }) => [brokerIdByName(id), {}]));
    this.#requests = { drains, balance: assignment?.balance ?? defaultBalancePolicy };
  }

  /** Rereads the files. @throws {DiskError} */
  async refresh(): Promise<void> {
    const { clock, operatorRequests, loads } = this.options;
    this.#requests = await operatorRequests?.() ?? this.#requests;
    const nowMs = clock.monotonicMs();
    if (this.#requests.balance.by !== "load" || nowMs - this.#loadsAtMs < LOADS_INTERVAL_MS) return;
    this.#loads = await loads?.() ?? this.#loads;
    this.#loadsAtMs = nowMs;
  }

  /** Whether the last observed assignment had moves in progress that were not stuck. */
  get sawMoves(): boolean {
    return this.#begun.size > this.#stuck.size;
  }

  /** Records the moves in progress. */
  observe(assignment: Assignment | null): void {
    if (assignment !== this.#observed) this.#moves = assignment === null ? [] : movesOf(assignment);
    this.#observed = assignment;
    const nowMs = this.options.clock.monotonicMs();
    const begun = new Map<string, number>();
    this.#stuck = new Set();
    for (const entry of this.#moves) {
      const key = leadershipKey(entry);
      const begunMs = this.#begun.get(key) ?? nowMs;
      begun.set(key, begunMs);
      if (nowMs - begunMs >= this.#moveTimeoutOf(entry.broker)) this.#stuck.add(key);
    }
    this.#begun = begun;
  }

  #moveTimeoutOf(broker: string): number {
    return this.#requests.drains.get(brokerIdByName(broker))?.partitionTimeoutMs ?? PARTITION_TIMEOUT_MS;
  }
}
