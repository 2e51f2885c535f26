/** The first step of every broker and controller: opens the data folders, and initializes them if they are new. */
import type { Random } from "../clock.ts";
import { clusterIdOf } from "../cluster/cluster_id.ts";
import { brokersFolder } from "../cluster/membership.ts";
import type { BrokerConfig } from "../config/broker_config.ts";
import { dataFoldersOf, isCordoned } from "../config/data_folder_settings.ts";
import { makeDurableFolder } from "../disk/durable_folder.ts";
import type { Logger } from "../observability/logger.ts";
import { DataFolders } from "../topics/data_folders.ts";
import type { GuardedDisk } from "../volume/guarded_disk.ts";

/** An opened volume. */
export interface Volume {
  /** The first data folder, which holds the cluster's state. */
  readonly dataFolder: string;
  readonly clusterId: string;
  readonly folders: DataFolders;
}

/**
 * Opens the configured data folders. What it creates is durable when it resolves.
 * @throws {DiskError}
 */
export async function openVolume(
  options: { disk: GuardedDisk; random: Random; logger: Logger; config: BrokerConfig },
): Promise<Volume> {
  const { disk, random, logger, config } = options;
  const paths = dataFoldersOf(config);
  const [dataFolder] = paths;
  const clusterFolder = `${dataFolder}/__cluster`;
  await makeDurableFolder(disk, brokersFolder(dataFolder));
  await disk.syncFolder(dataFolder);
  const clusterId = await clusterIdOf({ disk, random, logger, clusterFolder });
  const folders = await DataFolders.open({
    ...{ disk, logger, paths, clusterId },
    isCordoned: (path) => isCordoned(config, path) || disk.spaceAt(path).refusal !== null,
  });
  return { dataFolder, clusterId, folders };
}
