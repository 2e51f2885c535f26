/** Connects snapshots, backups, healing and the recovery of topics to each other. */

import type { Stores } from "../../backup/store_work.ts";
import { inOrder } from "../../base/lifecycle.ts";
import type { MetricExport } from "../../base/observability/metric_export.ts";
import type { BrokerLinks } from "../../network/client/broker_connections.ts";
import type { RemoteReader } from "../../storage/remote/remote_reader.ts";
import type { FolderSpace } from "../../volume/isolation/folder_space.ts";
import type { Partition } from "../partitions/partitions.ts";
import { type BackupScheduler, backupScheduler } from "./backup_scheduler.ts";
import type { BackupContext } from "./backups.ts";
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
  readonly exported: MetricExport;
}

export interface BackupServices extends BackupScheduler {
  readonly snapshots: Snapshots;
  readonly recovery: TopicRecovery;
  readonly jobs: Jobs;
}

/** Creates the services, and adds their metrics to `exported`. */
export function createBackupServices(
  context: SnapshotContext,
  { clusterId, stores, remote, suspects, spaces, snapshotLinks, exported }: BackupServicesOptions,
): BackupServices {
  const { disk, clock, random, logger, config, dataFolder, folders } = context;
  const { nodeId, session, cluster, topics, store, partitions } = context;
  const healer = new Healer({ disk, clock, logger, config, dataFolder, stores, suspects });
  const snapshots = new Snapshots(context, snapshotLinks, healer);
  const recovery = new TopicRecovery(context, snapshots);
  const backupContext: BackupContext = {
    disk,
    clock,
    random,
    logger,
    config,
    dataFolder,
    folders,
    nodeId,
    clusterId,
    session,
    cluster,
    topics,
    store,
    partitions,
    stores,
    snapshots,
    recovery,
  };
  const scheduler = backupScheduler(backupContext, remote, healer, exported);
  const maintenance = new SnapshotMaintenance(context, snapshots);
  for (const space of spaces) space.makeRoom = (isShort) => maintenance.makeRoom(space.folder, isShort);
  exported.add(() => maintenance.metrics());
  const { start, stop } = inOrder(maintenance, { stop: () => snapshotLinks.close() }, scheduler);
  return { snapshots, recovery, jobs: new Jobs(clock), backups: scheduler.backups, start, stop };
}
