/**
 * Inputs of the planner: drain requests, the balance policy, partition loads and stuck moves.
 *
 * A move is stuck if its broker does not close the partition in time, e.g. because its volume hangs. The move stays in
 * the assignment, but no longer blocks other moves.
 */

import type { Clock } from "../../base/clock.ts";
import { partitionKey } from "../../partition_state.ts";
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

/** Reads what plans need from the volume, besides brokers and topics. Every method throws `DiskError`. */
export interface PlanningReader {
  operatorRequests(): Promise<OperatorRequests>;
  loads(): Promise<PartitionLoads>;
  /** Returns the first leader epoch of the cluster's generation. */
  firstLeaderEpoch(): Promise<number>;
  /** Returns the highest epoch in the segment names of a partition or shard; -1 for none. */
  epochOnDisk(topic: string, partition: number): Promise<number>;
}

/** How long a broker may take to close a partition, unless its drain request sets a timeout. */
const PARTITION_TIMEOUT_MS = 30_000;
/** A broker that has been dead for this long is replaced in replica lists. A restart should take less. */
const GONE_AFTER_MS = 15 * 60_000;
/** Interval between reads of the partition loads. */
const LOADS_INTERVAL_MS = 10_000;
/** As many moves may run at once as finish in this time. By Little's law, each move then takes about this long. */
const RECENT_MS = 250;

/** Caches the planner's inputs and tracks how long moves take. */
export class PlanningInputs {
  #requests: OperatorRequests = { drains: new Map(), balance: defaultBalancePolicy };
  #loads: PartitionLoads = new Map();
  #loadsAtMs = -Infinity;
  /** When each move was first seen, by partition and epoch. */
  #begun = new Map<string, number>();
  #observed: Assignment | null = null;
  #finishedMs: number[] = [];
  #moves: readonly PartitionAssignment[] = [];
  #stuck = new Set<string>();
  /** When the last session of each dead broker was first seen to have ended. */
  readonly #ended = new Map<number, { readonly epoch: number; readonly atMs: number }>();

  constructor(
    private readonly clock: Clock,
    private readonly reader: Pick<PlanningReader, "operatorRequests" | "loads">,
  ) {}

  get balance(): BalancePolicy {
    return this.#requests.balance;
  }

  isDrained(nodeId: number): boolean {
    return this.#requests.drains.has(brokerIdOf(nodeId));
  }

  /** Records whether a broker is alive, and returns whether it has been dead for `GONE_AFTER_MS`. */
  isGone({ nodeId, epoch }: { readonly nodeId: number; readonly epoch: number }, alive: boolean): boolean {
    const nowMs = this.clock.monotonicMs();
    if (alive) this.#ended.delete(nodeId);
    else if (this.#ended.get(nodeId)?.epoch !== epoch) this.#ended.set(nodeId, { epoch, atMs: nowMs });
    return nowMs - (this.#ended.get(nodeId)?.atMs ?? nowMs) >= GONE_AFTER_MS;
  }

  /** Returns a partition's cost; see {@link costOfLoad}. */
  costOf(topic: string, partition: number): number {
    return costOfLoad(this.#loads.get(partitionKey({ topic, partition })));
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
    const draining =
      assignment?.brokers.filter(({ health, unreachable, drained }) =>
        drained || health === "draining" && !unreachable
      ) ??
        [];
    const drains = new Map(draining.map(({ id }) => [brokerIdByName(id), {}]));
    this.#requests = { drains, balance: assignment?.balance ?? defaultBalancePolicy };
  }

  /** Rereads the files. @throws {DiskError} */
  async refresh(): Promise<void> {
    const { clock, reader } = this;
    this.#requests = await reader.operatorRequests();
    const nowMs = clock.monotonicMs();
    if (this.#requests.balance.by !== "load" || nowMs - this.#loadsAtMs < LOADS_INTERVAL_MS) return;
    this.#loads = await reader.loads();
    this.#loadsAtMs = nowMs;
  }

  /** Whether the last observed assignment had moves in progress that were not stuck. */
  get sawMoves(): boolean {
    return this.#begun.size > this.#stuck.size;
  }

  /** The number of moves that have finished within {@link RECENT_MS} before the last observation. */
  get recentMoves(): number {
    return this.#finishedMs.length;
  }

  /** Records the moves in progress. */
  observe(assignment: Assignment | null): void {
    if (assignment !== this.#observed) this.#moves = assignment === null ? [] : movesOf(assignment);
    this.#observed = assignment;
    const nowMs = this.clock.monotonicMs();
    const begun = new Map<string, number>();
    this.#stuck = new Set();
    for (const entry of this.#moves) {
      const key = leadershipKey(entry);
      const begunMs = this.#begun.get(key) ?? nowMs;
      begun.set(key, begunMs);
      if (nowMs - begunMs >= this.#moveTimeoutOf(entry.broker)) this.#stuck.add(key);
    }
    this.#finishedMs = this.#finishedMs.filter((atMs) => nowMs - atMs < RECENT_MS);
    for (const key of this.#begun.keys()) if (!begun.has(key)) this.#finishedMs.push(nowMs);
    this.#begun = begun;
  }

  #moveTimeoutOf(broker: string): number {
    return this.#requests.drains.get(brokerIdByName(broker))?.partitionTimeoutMs ?? PARTITION_TIMEOUT_MS;
  }
}
