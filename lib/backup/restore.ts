/**
 * Makes a new data folder from a backup. Segments become stubs, so the time does not depend on their size.
 *
 * No broker starts on the folder while it has the marker {@link UNFINISHED_RESTORE}. The marker is a folder with one file,
 * named after the attempt. A new attempt removes that file first, so an earlier one that still runs cannot finish.
 */

import { mapLimited } from "../base/async/map_limited.ts";
import type { Clock, Random } from "../base/clock.ts";
import { CommandFailure } from "../base/command_errors.ts";
import { silentLogger } from "../base/observability/logger.ts";
import { SharedProgress } from "./repository/progress.ts";
import type { BackupSummary } from "./repository/repository.ts";
import type { Stores } from "./repository/store_work.ts";
import { type Disk, ignoreDiskError } from "../volume/disk/disk.ts";
import { makeDurableFolder } from "../volume/disk/durable_folder.ts";
import { exists } from "../volume/disk/exists.ts";
import { unfenced } from "../volume/disk/json_file.ts";
import { listIfExists } from "../volume/disk/list_if_exists.ts";
import { createMarker } from "../volume/disk/marker_file.ts";
import { clusterIdOf } from "../cluster/membership/cluster_id.ts";
import { brokersFolder } from "../cluster/membership/membership.ts";
import { writeTopicFiles } from "../cluster/topics/topic_store.ts";
import { backupStateFile, newBackupState } from "./backup_state.ts";
import { findBackups, partitionPath, pinBackup, restoreClusterFiles, restorePartition, topicsIn } from "./catalog.ts";
import { backupFolder, RESTORE_MARK } from "./paths.ts";
import { UNFINISHED_RESTORE } from "../cluster/controller/startup_checks.ts";
import { recordInheritance } from "./settings/inheritance.ts";

const PARTITIONS_AT_ONCE = 8;

export interface RestoreOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly stores: Stores;
  readonly url: string;
  /** Default: the latest backup. */
  readonly id?: string | undefined;
  /** Must be missing or empty, or hold an unfinished restore. */
  readonly dataFolder: string;
  /** Counts partitions. */
  readonly progress: SharedProgress;
}

export interface RestoreReport extends Pick<BackupSummary, "id" | "takenMs"> {
  readonly url: string;
  /** A restored cluster has a new ID. */
  readonly clusterId: string;
  readonly topics: readonly { readonly topic: string; readonly partitions: number }[];
  /** Why the backup could not be protected from expiry; null if it is protected. */
  readonly pinProblem: string | null;
}

/** Durable when it resolves. @throws {CommandFailure} before anything is written @throws {DiskError} */
export async function restoreCluster(options: RestoreOptions): Promise<RestoreReport> {
  const { disk, stores, random, dataFolder, progress } = options;
  await requireEmpty(options);
  const { url, ids: [id] } = await findBackups(stores, options.url, options.id);
  const backup = { ...await stores.backup(url, id), url };
  const topics = await topicsIn(stores, backup);
  const [marker, attempt] = [`${dataFolder}/${UNFINISHED_RESTORE}`, `${random.uuid()}.json`];
  await begin(options, url, marker, attempt);
  const pin = { url, key: `pins/${attempt}` };
  const pinProblem = await pinBackup(stores, backup, pin.key);

  const clusterFolder = `${dataFolder}/__cluster`;
  await restoreClusterFiles(disk, stores, backup, dataFolder);
  await skipProducerIds(options, `${clusterFolder}/producer_ids`);
  for (const { name } of topics) await disk.makeFolder(`${dataFolder}/${name}`, { parents: false });
  const partitions = topics.flatMap((topic) =>
    Array.from({ length: topic.partitionCount }, (_, index) => ({ topic, index }))
  );
  progress.expect(partitions.length);
  await mapLimited(partitions, PARTITIONS_AT_ONCE, async ({ topic, index }) => {
    const folder = `${dataFolder}/${topic.name}/${index}`;
    await disk.makeFolder(folder, { parents: false });
    await restorePartition(options, { ...backup, path: partitionPath(topic.topicId, index) }, folder);
    progress.advance(1);
  });
  await mapLimited(topics, PARTITIONS_AT_ONCE, (topic) => writeTopicFiles(disk, `${dataFolder}/${topic.name}`, topic));
  const clusterId = await clusterIdOf({ disk, random, logger: silentLogger, clusterFolder });
  await makeDurableFolder(disk, backupFolder(dataFolder));
  const state = { ...newBackupState(options, clusterId), pins: pinProblem === null ? [pin] : [] };
  await backupStateFile(disk, dataFolder).write(unfenced(disk), state);

  await recordInheritance(disk, dataFolder, url);
  await disk.syncFolder(dataFolder);
  await disk.remove(`${marker}/${attempt}`);
  await disk.remove(marker);
  await disk.syncFolder(dataFolder);
  const restored = topics.map(({ name, partitionCount }) => ({ topic: name, partitions: partitionCount }));
  return { url, id, takenMs: backup.takenMs, clusterId, topics: restored, pinProblem };
}

/** Clients may hold IDs that were given out after the backup; see `lib/broker/shards/producer_ids.ts`. */
async function skipProducerIds({ disk, random }: RestoreOptions, folder: string): Promise<void> {
  await disk.makeFolder(folder);
  for (const { name } of await disk.list(folder)) if (name.endsWith(".json")) await disk.remove(`${folder}/${name}`);
  await createMarker(disk, `${folder}/${RESTORE_MARK}${random.uuid()}`);
  await disk.syncFolder(folder);
}

/** Returns what an unfinished restore has left beside its marker. @throws {CommandFailure} if there is anything else */
async function requireEmpty({ disk, dataFolder }: RestoreOptions): Promise<string[]> {
  const names = (await listIfExists(disk, dataFolder)).map(({ name }) => name);
  // A broker may have started just before the marker appeared.
  const isUnfinished = names.includes(UNFINISHED_RESTORE) && !await exists(disk, brokersFolder(dataFolder));
  if (names.length === 0 || isUnfinished) return names.filter((name) => name !== UNFINISHED_RESTORE);
  throw new CommandFailure(`${dataFolder} is not empty; a restore makes a new data folder`);
}

/** Marks the folder as this attempt's, and removes the files and pins of earlier attempts. */
async function begin(options: RestoreOptions, url: string, marker: string, attempt: string): Promise<void> {
  const { disk, stores, dataFolder } = options;
  // Asking the store has taken a while.
  await requireEmpty(options);
  for (const folder of [dataFolder, marker]) await makeDurableFolder(disk, folder);
  await createMarker(disk, `${marker}/${attempt}`);
  await disk.syncFolder(marker);
  for (const { name } of await disk.list(marker)) {
    if (name === attempt) continue;
    await stores.delete(url, [`pins/${name}`]).catch(ignoreDiskError);
    await disk.remove(`${marker}/${name}`);
  }
  for (const name of await requireEmpty(options)) await disk.remove(`${dataFolder}/${name}`, { recursive: true });
}
