/** The first step of every broker and controller: opens the data folders, and initializes or upgrades them. */
import type { Clock, Random } from "../../base/clock.ts";
import type { Component } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/observability/logger.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { dataFoldersOf, isCordoned } from "../../config/data_folder_settings.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";
import type { GuardedDisk } from "../../volume/isolation/guarded_disk.ts";
import { clusterFolderOf } from "../../volume/layout.ts";
import { requireKnownFormat, type VolumeFormat } from "../../volume/state/format_version.ts";
import { clusterIdOf } from "../membership/cluster_id.ts";
import { brokersFolder } from "../membership/membership.ts";
import { DataFolders } from "../topics/data_folders.ts";
import { upgradeFormat } from "./format_upgrade.ts";
import { setFormerClusterAside } from "./former_cluster.ts";
import { refuseKafkaFolders, requireCluster, requireSharedFolder } from "./startup_checks.ts";

/** An opened volume. */
export interface Volume {
  /** The first data folder, which holds the cluster's state. */
  readonly dataFolder: string;
  readonly clusterId: string;
  readonly folders: DataFolders;
  readonly format: VolumeFormat & Partial<Component>;
}

/**
 * Opens the configured data folders. What it creates is durable when it resolves.
 * @throws {DiskError}
 * @throws {UnknownFormatError}
 * @throws {OlderVersionError} if a process is running whose format this version cannot write
 * @throws {Error} if a folder belongs to Kafka, lacks its cluster, is in the wrong position, or should be shared and is not
 */
export async function openVolume(
  options: { disk: GuardedDisk; clock: Clock; random: Random; logger: Logger; config: BrokerConfig },
): Promise<Volume> {
  const { disk, clock, random, logger, config } = options;
  const paths = dataFoldersOf(config);
  const [dataFolder] = paths;
  const clusterFolder = clusterFolderOf(dataFolder);
  await requireCluster(options);
  await requireKnownFormat(disk, dataFolder);
  await refuseKafkaFolders(options);
  await DataFolders.assertOrder(disk, paths);
  await setFormerClusterAside(disk, dataFolder);
  await makeDurableFolder(disk, brokersFolder(dataFolder));
  await disk.syncFolder(dataFolder);
  disk.neverRecreate(clusterFolder);
  await requireSharedFolder(options);
  const format = await upgradeFormat({ disk, clock, dataFolder, durationMs: config.get("broker.session.timeout.ms") });
  const wanted = config.get("cluster.id");
  const clusterId = await clusterIdOf({ disk, random, logger, clusterFolder }, wanted);
  if (wanted !== null && wanted !== clusterId) {
    logger.warn("ignoring the configured cluster ID: the volume has another", { clusterId, wanted });
  }
  const folders = await DataFolders.open({
    disk,
    logger,
    paths,
    clusterId,
    isCordoned: (path) => isCordoned(config, path),
    isFull: (path) => disk.spaceAt(path).refusal !== null,
    hasHang: (path) => disk.threadsAt(path).hungCount > 0,
  });
  return { dataFolder, clusterId, folders, format };
}
