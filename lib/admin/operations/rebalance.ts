/** Predicts the moves of a rebalance by running the controller's planner on the state of the volume. */

import { systemClock } from "../../base/clock.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import { partitionKey } from "../../base/topic_partition.ts";
import { planAssignment, type PlanInput } from "../../cluster/controller/assignment_plan.ts";
import type { Assignment, PartitionAssignment } from "../../cluster/membership/assignment.ts";
import { type BalancePolicy, readBalancePolicy } from "../../cluster/membership/balance_policy.ts";
import { costOfLoad, type PartitionLoads, readLoads } from "../../cluster/membership/broker_load.ts";
import { brokerIdByName, brokerName } from "../../cluster/membership/broker_record.ts";
import type { ReportedBroker } from "../../cluster/membership/cluster_report.ts";
import { movesOf } from "../../cluster/membership/partition_index.ts";
import { realDisk } from "../../volume/disk/real_disk.ts";
import { brokerRows } from "./cluster_rows.ts";
import { readVolume, type VolumeCluster } from "./volume.ts";

/** One partition or shard that has to move. */
export interface Move {
  readonly partition: string;
  readonly from: string;
  readonly to: string;
  readonly bytesPerSecond: number;
}

/** A broker's share, before and after. */
export interface Share {
  readonly broker: string;
  readonly partitions: readonly [before: number, after: number];
  readonly bytesPerSecond: readonly [before: number, after: number];
}

/** Returns the policy that the options ask for, and what it would move. @throws {CommandFailure | DiskError} */
export async function planRebalance(
  volume: VolumeCluster,
  folder: string,
  options: { readonly by?: BalancePolicy["by"]; readonly release?: boolean },
) {
  if (volume.assignment === null) throw new CommandFailure(`no controller has ever run on ${folder}`);
  const present = await readBalancePolicy(realDisk, folder);
  const policy: BalancePolicy = {
    ...present,
    by: options.by ?? present.by,
    releases: present.releases + (options.release === true ? 1 : 0),
  };
  const loads = await loadsOf(folder, volume.brokers);
  const planned = planOf(volume, volume.assignment, policy, loads);
  const moves = plannedMoves(planned, loads);
  const shares = sharesOf(volume, volume.assignment, planned, loads);
  const isPolicyNew = JSON.stringify(policy) !== JSON.stringify(present);
  return { policy, moves, shares, isPolicyNew };
}

/** Counts moves in progress and moves yet to start, since the controller learns of brokers and loads with a delay. */
export async function movesLeft(folder: string, volume: VolumeCluster, assignment: Assignment, policy: BalancePolicy) {
  // For a session that the assignment lists, the controller's view is newer than our first read of the volume.
  const brokers = (await readVolume(folder, { watch: false })).brokers.map((broker): ReportedBroker => {
    const known = assignment.brokers.find(({ id, brokerEpoch }) =>
      id === brokerName(broker.nodeId) && brokerEpoch === broker.brokerEpoch
    );
    if (known !== undefined) return { ...broker, state: known.health === "dead" ? "silent" : "alive" };
    return volume.brokers.find(({ nodeId }) => nodeId === broker.nodeId) ?? broker;
  });
  const loads = await loadsOf(folder, brokers);
  return movesOf(planOf({ ...volume, brokers }, assignment, policy, loads)).length;
}

function loadsOf(folder: string, brokers: readonly ReportedBroker[]): Promise<PartitionLoads> {
  return readLoads(realDisk, folder, brokers.flatMap(({ nodeId, state }) => state === "alive" ? nodeId : []));
}

/** Returns the assignment that the controller would plan now, with no limit on concurrent moves. */
function planOf(
  { brokers }: VolumeCluster,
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
      alive: broker.state === "alive",
      draining: broker.draining,
      brokerEpoch: previous.brokers.find(({ id }) => id === brokerName(broker.nodeId))?.brokerEpoch ??
        broker.brokerEpoch,
      given: [],
      changes: 0,
    })),
    controller: { name: previous.controller, epoch: previous.controllerEpoch },
    wallMs: systemClock.wallMs(),
    epochOnDisk: () => -1,
    mayBeLed: () => false,
    wanted: () => undefined,
    movesAtOnce: Infinity,
    isStuck: () => false,
    balance,
    costOf: (topic, partition) => costOfLoad(loads.get(`${topic}/${partition}`)),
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

function sharesOf({ brokers }: VolumeCluster, before: Assignment, after: Assignment, loads: PartitionLoads): Share[] {
  const bytesOf = (entries: readonly PartitionAssignment[]) =>
    entries.reduce((sum, entry) => sum + (loads.get(partitionKey(entry)) ?? 0), 0);
  return brokerRows(brokers).filter(({ state }) => state === "alive").map(({ nodeId }) => {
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
