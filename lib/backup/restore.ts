/**
 * Makes a new data folder from a base backup and its incremental backups. The base backup's segments are written as
 * stubs (`.remote` files that point into the object store), so the time does not depend on their size.
 *
 * No broker starts on the folder while it has the marker {@link UNFINISHED_RESTORE}. The marker is a folder with one
 * file, named after the attempt. A new attempt removes that file first, so an earlier attempt that still runs cannot
 * finish.
 */

import { mapLimited } from "../base/async/map_limited.ts";
import type { Clock, Random } from "../base/clock.ts";
import { CommandFailure } from "../base/command_errors.ts";
import { silentLogger } from "../base/observability/logger.ts";
import { storedBrokerConfigs } from "../cluster/broker_config_store.ts";
import { refuseKafkaFolder, STANDBY_STATE } from "../cluster/controller/startup_checks.ts";
import { clusterIdOf } from "../cluster/membership/cluster_id.ts";
import { brokersFolder } from "../cluster/membership/membership.ts";
import { backedUpOffsetsFile } from "../cluster/topics/backed_up_offsets.ts";
import type { TopicDefinition } from "../cluster/topics/deleted_topics.ts";
import { ErasureList } from "../cluster/topics/erasure_list.ts";
import { makeTopicFolder, tombstoneOf, writeTopicFiles } from "../cluster/topics/topic_files.ts";
import { overridesToJson, type TopicOverrides } from "../config/topic_config.ts";
import { RemoteReader } from "../storage/remote/remote_reader.ts";
import { folderOf, temporaryPath } from "../volume/disk/atomic_replace.ts";
import { type Disk, ignoreDiskError } from "../volume/disk/disk.ts";
import { makeDurableFolder } from "../volume/disk/durable_folder.ts";
import { exists } from "../volume/disk/exists.ts";
import { unfenced } from "../volume/disk/json_file.ts";
import { createMarker } from "../volume/disk/marker_file.ts";
import { unfitNames, unfitNameText } from "../volume/disk/unfit_names.ts";
import { clusterFolderOf, STANDBY_FOLDER, UNFINISHED_RESTORE } from "../volume/layout.ts";
import { ownNames, refuseTakenNames, removeOwnEntries } from "../volume/own_entries.ts";
import type { Omissions, RecoveryPoint } from "./assessment.ts";
import { type BackupState, backupStateFile, newBackupState } from "./backup_state.ts";
import { beginGeneration, moveOffsetsBack } from "./generation.ts";
import { backupFolder } from "./paths.ts";
import { renewPins } from "./pins.ts";
import { partitionsOf } from "./repository/layout.ts";
import { SharedProgress } from "./repository/progress.ts";
import { backupKey, type BackupSummary } from "./repository/repository.ts";
import { incrementCountOf, RestoreSource } from "./restore_source.ts";
import { type GivenSettings, parseGiven, RestoredSettings, type RetentionReport } from "./restored_settings.ts";
import { recordInheritance, savedTopicDefaults } from "./settings/inheritance.ts";
import type { Stores } from "./store_work.ts";

const PARTITIONS_AT_ONCE = 16;

export interface RestoreOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly stores: Stores;
  readonly point: RecoveryPoint;
  /** Must be missing or empty, or hold an unfinished restore. */
  readonly dataFolder: string;
  /** Settings for every topic. */
  readonly configs?: GivenSettings;
  /**
   * Set if the restored cluster becomes the repository's owner. Called once all topics are written; resolves to the
   * fields of the backup state that make the cluster the owner.
   */
  takeOver?(source: RestoreSource): Promise<Partial<BackupState>>;
  /** Whether this is a test restore. The restored cluster then never makes backups in the source's object store. */
  readonly isDrill?: boolean;
  /** Counts partitions. */
  readonly progress: SharedProgress;
}

export interface RestoreReport extends Pick<BackupSummary, "id" | "takenMs"> {
  readonly url: string;
  /** How many incremental backups follow the base backup. */
  readonly increments: number;
  /** A restored cluster has a new ID. */
  readonly clusterId: string;
  readonly topics: readonly {
    readonly topic: string;
    readonly partitions: number;
    readonly retention: RetentionReport;
  }[];
  readonly lacks: Omissions;
  /** The bytes of records that were not verified; see `Verification`. */
  readonly unreadBytes: number;
  /** Why the backup could not be protected from expiry; null if it is protected. */
  readonly pinProblem: string | null;
  /** Why the new generation could not be recorded in the object store; null if it was. Absent for a single topic. */
  readonly generationProblem?: string | null;
}

/**
 * Restores a cluster, durably. @throws {CommandFailure} @throws {KafkaError} for invalid `configs` @throws {DiskError}
 */
export async function restoreCluster(options: RestoreOptions): Promise<RestoreReport> {
  const { disk, random, dataFolder, progress, point, takeOver, isDrill } = options;
  const given = parseGiven(options.configs);
  const source = await RestoreSource.open(options, point);
  const { backup: { url, ...backup }, takenMs, topics, lacks, unreadBytes } = point;
  const marker = `${dataFolder}/${UNFINISHED_RESTORE}`;
  const attempt = `${random.uuid()}.json`;
  await begin(options, url, marker, attempt);
  const [unfit] = await unfitNames(disk, temporaryPath(disk, `${dataFolder}/names`), topics.map(({ name }) => name));
  if (unfit !== undefined) throw new CommandFailure(`${unfitNameText(unfit)}; restore to another volume`);
  await refuseTakenNames(disk, dataFolder, topics.map(({ name }) => name));
  const pins = takeOver ? [] : [{ url, key: `pins/${attempt}`, backup }];
  const [pinProblem = null] = await renewPins(options, pins);

  const clusterFolder = clusterFolderOf(dataFolder);
  await source.writeClusterFiles(dataFolder, { withCa: !isDrill });
  const { detachment, problem: generationProblem } = await beginGeneration(options, url);
  if (lacks.gaps.length > 0) await moveOffsetsBack(options, (topic, index) => source.endOfOlder(topic, index));
  await mapLimited(topics, PARTITIONS_AT_ONCE, (topic) => makeTopicFolder(disk, dataFolder, topic));
  const partitions = partitionsOf(topics);
  const erasures = new ErasureList(disk, dataFolder);
  await erasures.names();
  const erased = new Map(await Array.fromAsync(topics, async (topic) => [topic, await erasures.of(topic)] as const));
  progress.expect(partitions.length);
  await mapLimited(partitions, PARTITIONS_AT_ONCE, async ({ topic, index }) => {
    const folder = `${dataFolder}/${topic.name}/${index}`;
    await disk.makeFolder(folder, { parents: false });
    await source.writePartition(topic, index, folder, detachment);
    await erasures.applyTo(folder, topic, index, erased.get(topic)!);
    progress.advance(1);
  });
  await source.tidy();
  const restored = await finishTopics(options, topics, given);
  const clusterId = await clusterIdOf({ disk, random, logger: silentLogger, clusterFolder });
  await writeBackupState(options, source, clusterId, pins);

  await recordInheritance(disk, dataFolder, { repository: url, isDrill }, takeOver && { "backup.url": folderOf(url) });
  await disk.syncFolder(dataFolder);
  await disk.remove(`${marker}/${attempt}`);
  await disk.remove(marker);
  await disk.syncFolder(dataFolder);
  return {
    url,
    id: backup.id,
    increments: incrementCountOf(options.point),
    takenMs,
    clusterId,
    topics: restored,
    lacks,
    unreadBytes,
    pinProblem,
    generationProblem,
  };
}

/** Durably writes the backup state. Until its own first backup, the cluster repairs damaged logs from `source`. */
async function writeBackupState(
  options: RestoreOptions,
  source: RestoreSource,
  clusterId: string,
  pins: BackupState["pins"],
) {
  const { disk, dataFolder } = options;
  const { url, id, ancestors = [] } = source.point.backup;
  // Record tombstones for the topics that were deleted after the base backup. The next base backup would otherwise
  // treat them as lost.
  const deletedIds = new Set(Object.keys(source.offsets)).difference(
    new Set(source.point.topics.map(({ topicId }) => topicId)),
  );
  await mapLimited([...deletedIds], PARTITIONS_AT_ONCE, (topicId) => tombstoneOf(disk, dataFolder, topicId).record());
  await makeDurableFolder(disk, backupFolder(dataFolder));
  await backupStateFile(disk, dataFolder).write(unfenced(disk), {
    ...newBackupState(options, clusterId),
    pins,
    ancestors: [...ancestors, url],
    stubs: { urls: [url], unreadable: [] },
    // Do not heal from a damaged backup: the segments that the restore has salvaged differ from the backup's.
    origin: source.isWhole ? { url, key: pins.at(0)?.key ?? backupKey(id) } : undefined,
    ...await options.takeOver?.(source),
  });
  if (source.isWhole) await backedUpOffsetsFile(disk, dataFolder).write(unfenced(disk), { topics: source.offsets });
}

/** Durably writes the IDs and settings of topics whose logs are written. */
async function finishTopics(
  { disk, clock, stores, dataFolder }: RestoreOptions,
  topics: readonly TopicDefinition[],
  given: TopicOverrides,
): Promise<RestoreReport["topics"]> {
  const brokers = await storedBrokerConfigs(disk, dataFolder, await savedTopicDefaults(disk, dataFolder));
  const remote = new RemoteReader(clock, (url, extent) => stores.extent(url, extent));
  return await mapLimited(topics, PARTITIONS_AT_ONCE, async (topic) => {
    const folder = `${dataFolder}/${topic.name}`;
    const settings = new RestoredSettings({ disk, clock, remote, brokers, former: topic.config, given });
    const logs = Array.from({ length: topic.partitionCount }, (_, index) => `${folder}/${index}`);
    await mapLimited(logs, PARTITIONS_AT_ONCE, (log) => settings.protect(log));
    const config = { ...topic.config, ...overridesToJson(settings.overrides) };
    await writeTopicFiles(disk, folder, { ...topic, config });
    return { topic: topic.name, partitions: topic.partitionCount, retention: settings.retention };
  }).finally(() => remote.clear());
}

/** Returns what an unfinished restore has left beside its marker. @throws {CommandFailure} if kaas has other files there */
export async function requireEmpty(
  { disk, dataFolder, takeOver }: Pick<RestoreOptions, "disk" | "dataFolder" | "takeOver">,
): Promise<string[]> {
  await refuseKafkaFolder(disk, dataFolder);
  const isStandbys = !takeOver && await exists(disk, `${dataFolder}/${STANDBY_STATE}`);
  const names = (await ownNames(disk, dataFolder)).filter((name) => isStandbys || name !== STANDBY_FOLDER);
  // If a broker started just before the marker appeared, the files are that broker's, and must not be removed.
  const isUnfinished = names.includes(UNFINISHED_RESTORE) && !isStandbys &&
    !await exists(disk, brokersFolder(dataFolder));
  if (names.length === 0 || isUnfinished) return names.filter((name) => name !== UNFINISHED_RESTORE);
  throw new CommandFailure(`${dataFolder} is not empty; restore into a new or empty data folder`);
}

/** Marks the folder as this attempt's, and removes the files and pins of earlier attempts. */
async function begin(options: RestoreOptions, url: string, marker: string, attempt: string): Promise<void> {
  const { disk, stores, dataFolder } = options;
  // Check again, since the folder may have changed during the requests to the object store.
  await requireEmpty(options);
  for (const folder of [dataFolder, marker]) await makeDurableFolder(disk, folder);
  await createMarker(disk, `${marker}/${attempt}`);
  await disk.syncFolder(marker);
  for (const { name } of await disk.list(marker)) {
    if (name === attempt) continue;
    await stores.delete(url, [`pins/${name}`]).catch(ignoreDiskError);
    await disk.remove(`${marker}/${name}`);
  }
  await removeOwnEntries(disk, dataFolder, await requireEmpty(options));
}
