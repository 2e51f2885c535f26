/** The small files of `__cluster` that belong to a snapshot. `volume/layout.ts` says which. */

import { mapLimited } from "../../base/async/map_limited.ts";
import { readWithoutSecrets } from "../../cluster/broker_config_store.ts";
import { brokerIdOf } from "../../cluster/membership/worker_ids.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { folderOf, type Replacement, writeSynced } from "../../volume/disk/atomic_replace.ts";
import { type Disk, ignoreGone } from "../../volume/disk/disk.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";
import { type BackupKind, CLUSTER_FOLDER, copiedFolders, entryPath, isCopied } from "../../volume/layout.ts";
import { INHERITANCE_PATH, inheritanceFiles } from "../settings/inheritance.ts";
import { type SavedSettings, settingsToSave, withSettingsInForce } from "../settings/saved_settings.ts";

const DYNAMIC_BROKER_SETTINGS = new RegExp(`^${entryPath(CLUSTER_FOLDER, "configs")}/broker(s|-\\d+)\\.json`);

/** The broker that takes a snapshot. */
export interface ClusterFileSource {
  readonly disk: Disk;
  readonly dataFolder: string;
  readonly nodeId: number;
  readonly config: BrokerConfig;
  /** The static settings to save. Default: derived from `config`. */
  readonly savedSettings?: SavedSettings | undefined;
}

/** Reads the files, and adds the static settings. The paths are relative to the data folder. @throws {DiskError} */
export async function readClusterFiles(source: ClusterFileSource): Promise<Replacement[]> {
  const { disk, dataFolder, nodeId, config, savedSettings = settingsToSave(config) } = source;
  const files = inheritanceFiles(disk, withSettingsInForce(savedSettings, config, brokerIdOf(nodeId)));
  for (const path of await listFiles(source, "snapshot")) {
    const bytes = DYNAMIC_BROKER_SETTINGS.test(path)
      ? await readWithoutSecrets(disk, `${dataFolder}/${path}`)
      : await disk.readFile(`${dataFolder}/${path}`);
    files.push({ path, bytes, isPrivate: true });
  }
  return files;
}

/** Returns whether incremental backups include a file. False for every path outside `__cluster`. */
export function isInIncrements(path: string): boolean {
  return isCopied(path, "increment") || path.replace(/\.copy$/, "") === INHERITANCE_PATH;
}

/**
 * Returns the names, sizes and times of the files that incremental backups follow, without opening any.
 * @throws {DiskError}
 */
export async function clusterFileAttributes(source: ClusterFileSource): Promise<string> {
  const attributes = await mapLimited(await listFiles(source, "increment"), 8, async (path) => {
    const found = await source.disk.stat(`${source.dataFolder}/${path}`).catch(ignoreGone);
    return `${path} ${found?.size} ${found?.modifiedMs}`;
  });
  return attributes.join();
}

async function listFiles({ disk, dataFolder }: ClusterFileSource, kind: BackupKind): Promise<string[]> {
  const listings = await Array.fromAsync(copiedFolders(kind), async (folder) => {
    const entries = await listIfExists(disk, `${dataFolder}/${folder}`);
    const paths = entries.filter(({ isFile }) => isFile).map(({ name }) => `${folder}/${name}`);
    return paths.filter((path) => isCopied(path, kind));
  });
  return listings.flat();
}

/** Writes the files below `root`. Durable once its `__cluster` is synced. @throws {DiskError} */
export async function writeClusterFiles(disk: Disk, root: string, files: readonly Replacement[]): Promise<void> {
  for (const [folder, some] of Map.groupBy(files, ({ path }) => folderOf(`${root}/${path}`))) {
    await disk.makeFolder(folder);
    await mapLimited(some, 8, (file) => writeSynced(disk, `${root}/${file.path}`, file));
    await disk.syncFolder(folder);
  }
}
