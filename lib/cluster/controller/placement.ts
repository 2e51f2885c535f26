/**
 * Draining and rebalancing. Requests are files on the volume, which the controller carries out. They are durable when a
 * call resolves. The moves of a rebalance are predicted by running the controller's planner.
 */

import { CommandFailure } from "../../base/command_errors.ts";
import type { Input, Output } from "../../operations/table.ts";
import { partitionKey } from "../../partition_state.ts";
import type { Disk } from "../../volume/disk/disk.ts";
import type { Assignment, PartitionAssignment } from "../membership/assignment.ts";
import {
  asksForRebalance,
  type BalancePolicy,
  defaultBalancePolicy,
  readBalancePolicy,
  writeBalancePolicy,
} from "../membership/balance_policy.ts";
import { costOfLoad, type PartitionLoads, readLoads } from "../membership/broker_load.ts";
import { brokerIdByName, brokerName } from "../membership/broker_record.ts";
import { brokerRows, type ObservedBroker, reportBrokers, type ReportedBroker } from "../membership/cluster_report.ts";
import { movesOf } from "../membership/partition_index.ts";
import { brokerIdOf, workerOf } from "../membership/worker_ids.ts";
import { planAssignment, type PlanInput } from "./assignment_plan.ts";
import { cancelDrain, readDrainRequests, requestDrain } from "./drain_requests.ts";

export type DrainParams = Input<"DrainBroker">;
export type DrainState = Output<"DrainBroker">;
export type BalanceParams = Input<"Rebalance">;
export type BalancePlan = Output<"Rebalance">;
type Move = BalancePlan["moves"][number];
type BrokerLoadChange = BalancePlan["shares"][number];

/** The methods throw `CommandFailure` if an order makes no sense, and the errors of the volume or the connection. */
export interface Placement {
  drain(params: DrainParams): Promise<DrainState>;
  rebalance(params: BalanceParams): Promise<BalancePlan>;
}

/** What is known of a cluster: by a broker from memory, by a command from the data folder. */
export interface ClusterStateSource {
  assignment(): Assignment | null | Promise<Assignment | null>;
  observations(): readonly ObservedBroker[] | Promise<readonly ObservedBroker[]>;
}

/** Writes orders to the volume. */
export class StoredPlacement implements Placement {
  constructor(
    private readonly disk: Disk,
    private readonly folder: string,
    private readonly known: ClusterStateSource,
  ) {}

  async drain({ nodeId, action, partitionTimeoutMs }: DrainParams): Promise<DrainState> {
    const { disk, folder } = this;
    const wasOrdered = (await readDrainRequests(disk, folder)).has(nodeId);
    const assignment = await this.known.assignment();
    const isKnown = wasOrdered || assignment?.brokers.some(({ id }) => brokerIdByName(id) === nodeId);
    if (action === "start" || action === "try") checkDrainable(await this.brokers(), nodeId);
    else if (!isKnown) checkRegistered(await this.brokers(), nodeId);
    if (action === "start") await requestDrain(disk, folder, nodeId, { partitionTimeoutMs });
    if (action === "cancel") await cancelDrain(disk, folder, nodeId);
    const ledOf = (entries: readonly PartitionAssignment[] = []) =>
      entries.filter(({ broker }) => brokerIdByName(broker) === nodeId);
    const partitions = ledOf(assignment?.partitions);
    const duties = [...partitions, ...ledOf(assignment?.coordinators)];
    const moving = duties.filter(({ moveTo }) => moveTo !== undefined).map(partitionKey);
    return { wasOrdered, names: duties.map(partitionKey), partitionCount: partitions.length, moving };
  }

  async rebalance({ by, release, dryRun }: BalanceParams): Promise<BalancePlan> {
    const { disk, folder } = this;
    const brokers = await this.brokers();
    const assignment = await this.known.assignment();
    if (assignment === null) throw new CommandFailure(`no controller has ever run on ${folder}`);
    const up = brokers.flatMap(({ nodeId, state }) => state === "up" ? nodeId : []);
    if (!dryRun && up.length === 0) throw new CommandFailure("no broker is up");
    const present = await readBalancePolicy(disk, folder);
    const policy = {
      ...present,
      by: by ?? present.by,
      releases: present.releases + (release ? 1 : 0),
      requests: Math.max(present.requests ?? 0, assignment.balance?.requests ?? 0) + 1,
    };
    const loads = await readLoads(disk, folder, up);
    const planned = planOf(brokers, assignment, policy, loads);
    const moves = plannedMoves(planned, loads);
    const hasEffect = release || policy.by !== present.by || moves.length > 0;
    if (!dryRun && hasEffect) await writeBalancePolicy(disk, folder, policy);
    const applied = assignment.balance ?? defaultBalancePolicy;
    return {
      by: policy.by,
      moves,
      shares: brokerLoadsOf(brokers, assignment, planned, loads),
      isObeyed: applied.by === policy.by && applied.releases >= policy.releases,
      isFinished: assignment.rebalance === "done" && !asksForRebalance(present, applied) &&
        movesOf(assignment).length === 0,
    };
  }

  /** A broker counts as draining once that is ordered, also before the controller has noticed. */
  async brokers(): Promise<ReportedBroker[]> {
    const observations = await this.known.observations();
    const drains = await readDrainRequests(this.disk, this.folder);
    return reportBrokers(observations, await this.known.assignment(), (nodeId) => drains.has(brokerIdOf(nodeId)));
  }
}

function checkRegistered(brokers: readonly ReportedBroker[], nodeId: number): void {
  if (workerOf(nodeId) > 0) throw new CommandFailure(`node ${nodeId} is a worker; drain broker ${brokerIdOf(nodeId)}`);
  if (!brokers.some((one) => one.nodeId === nodeId)) {
    throw new CommandFailure(`no broker ${nodeId} has ever registered`);
  }
}

function checkDrainable(brokers: readonly ReportedBroker[], nodeId: number): void {
  checkRegistered(brokers, nodeId);
  if (!brokers.some((one) => brokerIdOf(one.nodeId) !== nodeId && one.state === "up" && !one.draining)) {
    throw new CommandFailure("no other live broker can take over");
  }
}

/** Returns the assignment that the controller would plan now, with no limit on concurrent moves. */
function planOf(
  brokers: readonly ReportedBroker[],
  previous: Assignment,
  balance: BalancePolicy,
  loads: PartitionLoads,
): Assignment {
  const kinds = new Map<string, number>();
  for (const { topic } of previous.coordinators ?? []) kinds.set(topic, (kinds.get(topic) ?? 0) + 1);
  const counts = new Map<string, number>();
  for (const { topic } of previous.partitions) counts.set(topic, (counts.get(topic) ?? 0) + 1);
  const input: PlanInput = {
    previous,
    topics: (previous.topics ?? []).map((topic) => ({ ...topic, partitionCount: counts.get(topic.name) ?? 0 })),
    coordinators: Array.from(kinds, ([name, partitionCount]) => ({ name, partitionCount })),
    brokers: brokers.map((broker) => ({
      id: brokerName(broker.nodeId),
      alive: broker.state === "up",
      draining: broker.draining,
      brokerEpoch: previous.brokers.find(({ id }) => id === brokerName(broker.nodeId))?.brokerEpoch ??
        broker.brokerEpoch,
      released: [],
      changes: 0,
    })),
    controller: { name: previous.controller, epoch: previous.controllerEpoch },
    wallMs: 0,
    epochOnDisk: () => -1,
    mayBeLed: () => false,
    wanted: () => undefined,
    movesAtOnce: Infinity,
    isStuck: () => false,
    balance,
    costOf: (topic, partition) => costOfLoad(loads.get(partitionKey({ topic, partition }))),
  };
  return planAssignment(input) ?? previous;
}

function plannedMoves(planned: Assignment, loads: PartitionLoads): Move[] {
  return movesOf(planned).map((entry) => ({
    partition: partitionKey(entry),
    from: entry.broker,
    to: entry.moveTo!,
    bytesPerSecond: loads.get(partitionKey(entry)) ?? 0,
  }));
}

function brokerLoadsOf(
  brokers: readonly ReportedBroker[],
  before: Assignment,
  after: Assignment,
  loads: PartitionLoads,
): BrokerLoadChange[] {
  const bytesOf = (entries: readonly PartitionAssignment[]) =>
    entries.reduce((sum, entry) => sum + (loads.get(partitionKey(entry)) ?? 0), 0);
  return brokerRows(brokers).filter(({ state }) => state === "up").map(({ nodeId }) => {
    const broker = brokerName(nodeId);
    const had = before.partitions.filter((entry) => brokerIdByName(entry.broker) === nodeId);
    const gets = after.partitions.filter((entry) => brokerIdByName(entry.moveTo ?? entry.broker) === nodeId);
    return {
      broker,
      partitions: [had.length, gets.length],
      bytesPerSecond: [bytesOf(had), bytesOf(gets)],
    };
  });
}
