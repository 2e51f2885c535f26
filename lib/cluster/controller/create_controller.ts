/**
 * Connects a {@link Controller} to a data folder: its topics, its brokers and the election. Every broker runs one;
 * `kaas controller` runs one standalone.
 */
import type { Clock } from "../../base/clock.ts";
import { parseSegmentFileName } from "../../partition_state.ts";
import { type Disk, DiskError } from "../../volume/disk/disk.ts";
import type { MachineIdentity, MachineLocks } from "../../volume/disk/machine.ts";
import { clusterFolderOf, clusterPath } from "../../volume/layout.ts";
import type { Platform } from "../../volume/platform.ts";
import { FORMAT_VERSION, OLDEST_PEER_FORMAT, requireKnownFormat } from "../../volume/state/format_version.ts";
import { formatOf, type LeaseRecord, parseLease } from "../lease/lease.ts";
import { LeaseWatch } from "../lease/lease_watch.ts";
import { type AssignmentFile, lastAssignment } from "../membership/assignment_file.ts";
import { readBalancePolicy } from "../membership/balance_policy.ts";
import { readLoads } from "../membership/broker_load.ts";
import { type BrokerRecord, nodeIdOf, parseBrokerRecord } from "../membership/broker_record.ts";
import { readGeneration } from "../membership/generation_file.ts";
import { Heartbeats } from "../membership/heartbeats.ts";
import { brokersFolder, holdsLockOn, lockPath } from "../membership/membership.ts";
import { hash, journalKinds } from "../membership/shard_layout.ts";
import type { DataFolders } from "../topics/data_folders.ts";
import { stateOf, type Topics } from "../topics/topic_registry.ts";
import { Controller, type ControllerHost } from "./controller.ts";
import { readDrainRequests } from "./drain_requests.ts";
import type { PlanningReader } from "./planning_inputs.ts";

/** A process's identity and its access to the volume. */
export interface VolumeView {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly dataFolder: string;
  readonly machine: MachineIdentity;
  readonly locks: MachineLocks;
  /** The node id of this process; null if it is not a broker. */
  readonly nodeId: number | null;
  /** The duration of its leases. */
  readonly durationMs: number;
}

/** An external election. Only its winner acquires the lease on the volume. See `kubernetes/lease_election.ts`. */
export interface Election {
  /** The election's name, the same for all candidates. */
  readonly name: string;
  readonly isHeld: boolean;
  /** True if the Lease is still valid when time spent in suspension is counted. */
  readonly isCertain: boolean;
  /** The number of leader transitions, a lower bound for controller epochs. */
  readonly transitions: number;
  /** Raises the counter to at least this value. */
  atLeast(transitions: number): void;
}

export interface CreateControllerOptions {
  readonly volume: VolumeView;
  /** The name in the lease. */
  readonly holder: string;
  /** Informational only. */
  readonly address: string;
  readonly brokers: LeaseWatch<BrokerRecord>;
  readonly heartbeats: Heartbeats;
  /** All topics as this process knows them. */
  readonly topics: Topics;
  readonly folders: DataFolders;
  readonly election?: Election | undefined;
  readonly file: AssignmentFile;
  /** See `PlannerOptions`. */
  readonly rebalanceIntervalMs?: number | null;
  readonly host: Omit<ControllerHost, "onElected">;
}

/** Returns the folder of the standalone controllers' presence leases. */
export function controllersFolder(dataFolder: string): string {
  return clusterPath(dataFolder, "controllers");
}

/** Creates a watch on the brokers of a volume. */
export function watchBrokers(view: VolumeView): LeaseWatch<BrokerRecord> {
  const { disk, clock, dataFolder, durationMs } = view;
  return new LeaseWatch({
    disk,
    clock,
    folder: brokersFolder(dataFolder),
    durationMs,
    parse(json) {
      const record = parseBrokerRecord(json);
      // A broker that is too old to be a peer must never lead, whatever its lease says.
      return formatOf(record) < OLDEST_PEER_FORMAT ? { ...record, released: true } : record;
    },
    isGone: (record) => isGone(view, record.nodeId, record),
  });
}

/** Creates a watch on the standalone controllers of a volume. */
export function watchControllers(
  { disk, clock, dataFolder, durationMs }: Pick<VolumeView, "disk" | "clock" | "dataFolder" | "durationMs">,
): LeaseWatch<LeaseRecord> {
  return new LeaseWatch({ disk, clock, folder: controllersFolder(dataFolder), durationMs, parse: parseLease });
}

/** Creates the controller without starting it. */
export function createController(
  { disk, clock, random, logger }: Platform,
  options: CreateControllerOptions,
): Controller {
  const { volume, topics, election, host } = options;
  const { dataFolder, machine, nodeId, durationMs } = volume;
  return new Controller({
    disk,
    clock,
    random,
    logger,
    folder: clusterFolderOf(dataFolder),
    file: options.file,
    lease: {
      holder: options.holder,
      process: { ...machine, address: options.address },
      durationMs,
      epochFloor: () => election?.transitions ?? 0,
      recordedEpoch: async () =>
        Math.max(
          (await lastAssignment(disk, dataFolder))?.controllerEpoch ?? 0,
          host.remembered()?.controllerEpoch ?? 0,
        ),
      onRepaired: (file) => logger.warn("replaced a damaged file", { file }),
      extraFields: () => ({ election: election?.name, formatVersion: FORMAT_VERSION }),
      afterWrite: () => requireKnownFormat(disk, dataFolder),
      async holderIsGone(lease) {
        // We won this election, so its previous winner is no longer active.
        if (election !== undefined && lease.election === election.name && election.isCertain) return true;
        const holder = nodeIdOf(lease.holder);
        return holder >= 0 && (holder === nodeId || await isGone(volume, holder, lease));
      },
    },
    brokers: options.brokers,
    heartbeats: options.heartbeats,
    topics: {
      all: () => topics.all(),
      isInDoubt: (name) => topics.isInDoubt(name),
      digestOf: (name) => hash(stateOf(topics.get(name)!)),
      isOwnCreation: (name, reporter) => (reporter ?? nodeId) === nodeId && topics.isAsCreated(name),
      async refresh(names) {
        if (names === "all") await topics.reloadAll();
        else await topics.reloadEach(names);
      },
    },
    coordinators: journalKinds,
    rebalanceIntervalMs: options.rebalanceIntervalMs,
    reader: planningReader(options),
    host: {
      ...host,
      shouldYield: () => election?.isHeld === false || host.shouldYield(),
      onElected: (epoch) => election?.atLeast(epoch),
    },
  });
}

function planningReader(
  { volume: { disk, dataFolder }, brokers, topics, folders }: CreateControllerOptions,
): PlanningReader {
  return {
    firstLeaderEpoch: async () => (await readGeneration(disk, dataFolder)).firstLeaderEpoch,
    epochOnDisk: (topic, partition) => {
      const home = `${dataFolder}/${topic}/${partition}`;
      const topicId = topics.get(topic)?.topicId;
      return epochOnDisk(disk, async () => topicId ? (await folders.locate(home, topicId)).directory : home);
    },
    operatorRequests: async () => ({
      drains: await readDrainRequests(disk, dataFolder),
      balance: await readBalancePolicy(disk, dataFolder),
    }),
    loads: () =>
      readLoads(
        disk,
        dataFolder,
        brokers.observations().flatMap(({ record, alive }) => alive ? record.nodeId : []),
      ),
  };
}

/** Returns whether a broker is known to have died: it ran on this machine, and its lock is free. */
async function isGone({ dataFolder, machine, locks, nodeId }: VolumeView, ofNodeId: number, lease: LeaseRecord) {
  return ofNodeId !== nodeId && holdsLockOn(machine, lease) &&
    await locks.isLockFree(lockPath(dataFolder, ofNodeId));
}

/** Returns the highest epoch in the file names of a partition or coordinator shard; -1 for none. */
async function epochOnDisk(disk: Disk, locate: () => Promise<string>): Promise<number> {
  let highest = -1;
  try {
    for (const { name } of await disk.list(await locate())) {
      highest = Math.max(highest, parseSegmentFileName(name)?.epoch ?? -1);
    }
  } catch (error) {
    // A folder that cannot be read must not hold up the others. The takeover rejects an epoch that is too low.
    if (!(error instanceof DiskError)) throw error;
  }
  return highest;
}
