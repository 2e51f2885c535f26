/** Implements `kaas admin rebalance`: plans the moves, writes the policy, and waits until it is applied. */

import { systemClock } from "../../../lib/base/clock.ts";
import { type Assignment, type PartitionAssignment, partitionKey } from "../../../lib/cluster/membership/assignment.ts";
import { movesOf } from "../../../lib/cluster/membership/partition_index.ts";
import type { ReportedBroker } from "../../../lib/cluster/membership/cluster_report.ts";
import { planAssignment, type PlanInput } from "../../../lib/cluster/controller/assignment_plan.ts";
import {
  type BalancePolicy,
  readBalancePolicy,
  writeBalancePolicy,
} from "../../../lib/cluster/membership/balance_policy.ts";
import { costOfLoad, type PartitionLoads, readLoads } from "../../../lib/cluster/membership/broker_load.ts";
import { brokerIdByName, brokerName } from "../../../lib/cluster/membership/broker_record.ts";
import { DamagedFileError } from "../../../lib/volume/disk/atomic_replace.ts";
import { DiskError } from "../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { errorText } from "../../../lib/base/observability/logger.ts";
import { brokerRows } from "../../../lib/admin/operations/cluster_rows.ts";
import { readAssignment, readVolume, type VolumeCluster } from "../../../lib/admin/operations/volume.ts";
import type { CommandContext } from "../../command_context.ts";
import { CommandFailure } from "../../exit.ts";
import { ProgressBar } from "../../progress_bar.ts";
import type { VolumeOptions } from "./cluster_actions.ts";
import { counted, say, table } from "../connected.ts";
import { dataFolderOf } from "../../volume/data_folder.ts";

export interface RebalanceOptions extends VolumeOptions {
  readonly by?: BalancePolicy["by"] | undefined;
  readonly release?: true | undefined;
  readonly dryRun?: true | undefined;
  readonly timeout?: number | undefined;
}

/** One partition or shard that has to move. */
interface Move {
  readonly partition: string;
  readonly from: string;
  readonly to: string;
  readonly bytesPerSecond: number;
}

/** A broker's share, before and after. */
interface Share {
  readonly broker: string;
  readonly partitions: readonly [before: number, after: number];
  readonly bytesPerSecond: readonly [before: number, after: number];
}

const DEFAULT_TIMEOUT_S = 60;
const LOOK_INTERVAL_MS = 100;

export async function rebalance(context: CommandContext, options: RebalanceOptions): Promise<void> {
  const folder = await dataFolderOf(context, options);
  await context.giveUp("env", "net", "sys");
  try {
    await rebalanceVolume(context, folder, options);
  } catch (error) {
    if (!(error instanceof DiskError || error instanceof DamagedFileError)) throw error;
    throw new CommandFailure(errorText(error));
  }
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

async function rebalanceVolume(context: CommandContext, folder: string, options: RebalanceOptions): Promise<void> {
  const volume = await readVolume(folder, { watch: true });
  const { policy, moves, shares, isPolicyNew } = await planRebalance(volume, folder, options);
  if (options.dryRun === true) {
    return say(context, options, { dryRun: true, by: policy.by, moves, shares }, () => shown(policy, moves, shares));
  }
  if (!volume.brokers.some(({ state }) => state === "alive")) throw new CommandFailure("no broker is alive");
  if (isPolicyNew) await writeBalancePolicy(realDisk, folder, policy);
  const left = await watch(context, folder, volume, policy, moves.length, options);
  if (left !== null) {
    throw new CommandFailure(
      `${left}; the policy stays in effect and rebalancing continues. See kaas admin partitions`,
    );
  }
  const result = { dryRun: false, by: policy.by, moves, shares };
  say(context, options, result, () => moves.length === 0 ? `balanced by ${policy.by}\n` : shown(policy, moves, shares));
}

/** Waits until the policy is applied and all moves are done. Returns null, or the reason for a timeout. */
async function watch(
  { terminal }: CommandContext,
  folder: string,
  volume: VolumeCluster,
  policy: BalancePolicy,
  total: number,
  { timeout }: RebalanceOptions,
): Promise<string | null> {
  const bar = new ProgressBar(terminal, systemClock, total);
  const deadline = systemClock.monotonicMs() + (timeout ?? DEFAULT_TIMEOUT_S) * 1000;
  try {
    for (let done = 0;;) {
      const assignment = await readAssignment(folder);
      const isObeyed = (assignment?.balance?.releases ?? 0) >= policy.releases &&
        (assignment?.balance?.by ?? "count") === policy.by;
      const moving = assignment === null ? total : await movesLeft(folder, volume, assignment, policy);
      if (isObeyed && moving === 0) return null;
      if (systemClock.monotonicMs() >= deadline) {
        return isObeyed ? `${counted(moving, "partition")} still moving` : "no controller has applied the policy yet";
      }
      bar.advance(Math.max(0, Math.min(total, total - moving) - done), `${counted(moving, "partition")} moving`);
      done = Math.max(done, total - moving);
      await new Promise((resolve) => setTimeout(resolve, LOOK_INTERVAL_MS));
    }
  } finally {
    bar.end();
  }
}

/** Counts the moves in progress, and those that the controller has yet to start: it learns of brokers and loads late. */
async function movesLeft(folder: string, volume: VolumeCluster, assignment: Assignment, policy: BalancePolicy) {
  // About a session that it knows, the controller has later news than the first look at the volume.
  const brokers = (await readVolume(folder, { watch: false })).brokers.map((broker): ReportedBroker => {
    const known = assignment.brokers.find(({ id, tenure }) =>
      id === brokerName(broker.nodeId) && tenure === broker.brokerEpoch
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
      brokerEpoch: previous.brokers.find(({ id }) => id === brokerName(broker.nodeId))?.tenure ?? broker.brokerEpoch,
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

function shown({ by }: BalancePolicy, moves: readonly Move[], shares: readonly Share[]): string {
  const kib = (bytes: number) => (bytes / 1024).toFixed(1);
  const moveTable = moves.length === 0 ? "" : `${
    table(
      ["PARTITION", "FROM", "TO", "#KIB/S"],
      moves.map((move) => [move.partition, move.from, move.to, kib(move.bytesPerSecond)]),
    )
  }\n`;
  const shareTable = table(
    ["BROKER", "#PARTITIONS", "#AFTER", "#KIB/S", "#AFTER"],
    shares.map(({ broker, partitions, bytesPerSecond }) => [broker, ...partitions, ...bytesPerSecond.map(kib)]),
  );
  return `by ${by}: ${
    moves.length === 0 ? "nothing has to move" : `${counted(moves.length, "move")}`
  }\n${moveTable}${shareTable}`;
}
