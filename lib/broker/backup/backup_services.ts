/** Connects snapshots, backups, healing and the recovery of topics to each other. */

import type { Stores } from "../../backup/store_work.ts";
import { inOrder } from "../../base/lifecycle.ts";
import type { MetricExport } from "../../base/observability/metric_export.ts";
import type { BrokerLinks } from "../../network/client/broker_connections.ts";
import type { RemoteReader } from "../../storage/remote/remote_reader.ts";
import type { FolderSpace } from "../../volume/isolation/folder_space.ts";
import { PartitionChanges } from "../partitions/partition_changes.ts";
import type { Partition } from "../partitions/partitions.ts";
import { type BackupScheduler, backupScheduler } from "./backup_scheduler.ts";
import type { BackupContext } from "./backups.ts";
import { Demotion } from "./demotion.ts";
import { Healer } from "./healer.ts";
import { Jobs } from "./snapshots/jobs.ts";
import type { SnapshotContext } from "./snapshots/snapshot_context.ts";
import { SnapshotMaintenance } from "./snapshots/snapshot_maintenance.ts";
import { Snapshots } from "./snapshots/snapshots.ts";
import { TopicRecovery } from "./snapshots/topic_recovery.ts";

export interface BackupServicesOptions {
  readonly clusterId: string;
  readonly stores: Stores;
  readonly remote: RemoteReader;
  /** The partitions that wait to be healed. */
  readonly suspects: Set<Partition>;
  /** Snapshots and deleted topics give way when one of these folders runs short. */
  readonly spaces: readonly FolderSpace[];
  /**
   * Connections for the steps of snapshots, which `stop` closes. Responses keep their order, so on shared connections a
   * step would wait for a marker that the snapshot holds.
   */
  readonly snapshotLinks: BrokerLinks;
  /** The same for the steps of increments, which go on while a snapshot is saved. */
  readonly incrementLinks: BrokerLinks;
  readonly changes: PartitionChanges<Partition>;
  readonly exported: MetricExport;
}

export interface BackupServices extends BackupScheduler {
  readonly snapshots: Snapshots;
  readonly recovery: TopicRecovery;
  readonly jobs: Jobs;
  /** Resolves with the reason when another site has taken over. */
  readonly demoted: Promise<string>;
}

/** Creates the services, and adds their metrics to `exported`. */
export function createBackupServices(
  context: SnapshotContext,
  { clusterId, stores, remote, suspects, spaces, snapshotLinks, incrementLinks, changes, exported }:
    BackupServicesOptions,
): BackupServices {
  const { disk, clock, random, logger, config, dataFolder } = context;
  const healer = new Healer({ disk, clock, logger, config, dataFolder, stores, suspects });
  const snapshots = new Snapshots(context, snapshotLinks, healer);
  const recovery = new TopicRecovery(context, snapshots);
  const backupContext: BackupContext = { ...context, clusterId, stores, changes, incrementLinks, snapshots, recovery };
  const scheduler = backupScheduler(backupContext, remote, healer, exported);
  const maintenance = new SnapshotMaintenance(context, snapshots);
  for (const space of spaces) space.makeRoom = (isShort) => maintenance.makeRoom(space.folder, isShort);
  exported.add(() => maintenance.metrics());
  const drain = async () => await scheduler.backups()?.drain();
  const demotion = new Demotion({
    disk,
    clock,
    random,
    logger,
    config,
    dataFolder,
    stores,
    cutGate: changes.cutGate,
    drain,
  });
  const links = { stop: () => [snapshotLinks, incrementLinks].forEach((one) => one.close()) };
  const { start, stop } = inOrder(maintenance, links, scheduler, demotion);
  return {
    snapshots,
    recovery,
    jobs: new Jobs(clock),
    backups: scheduler.backups,
    demoted: demotion.ended,
    start,
    stop,
  };
}
