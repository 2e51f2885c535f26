/**
 * Makes a new data folder from a backup and its increments. The backup's segments become stubs, so the time does not depend
 * on their size.
 *
 * No broker starts on the folder while it has the marker {@link UNFINISHED_RESTORE}. The marker is a folder with one file,
 * named after the attempt. A new attempt removes that file first, so an earlier one that still runs cannot finish.
 */

import { mapLimited } from "../base/async/map_limited.ts";
import type { Clock, Random } from "../base/clock.ts";
import { CommandFailure } from "../base/command_errors.ts";
import { silentLogger } from "../base/observability/logger.ts";
import { storedBrokerConfigs } from "../cluster/broker_config_store.ts";
import { STANDBY_FOLDER, UNFINISHED_RESTORE } from "../cluster/controller/startup_checks.ts";
import { clusterIdOf } from "../cluster/membership/cluster_id.ts";
import { brokersFolder } from "../cluster/membership/membership.ts";
import { backedUpOffsetsFile } from "../cluster/topics/backed_up_offsets.ts";
import type { TopicDefinition } from "../cluster/topics/deleted_topics.ts";
import { tombstoneOf, writeTopicFiles } from "../cluster/topics/topic_store.ts";
import { overridesToJson, type TopicOverrides } from "../config/topic_config.ts";
import { RemoteReader } from "../storage/remote/remote_reader.ts";
import { folderOf } from "../volume/disk/atomic_replace.ts";
import { type Disk, ignoreDiskError } from "../volume/disk/disk.ts";
import { makeDurableFolder } from "../volume/disk/durable_folder.ts";
import { exists } from "../volume/disk/exists.ts";
import { unfenced } from "../volume/disk/json_file.ts";
import { listIfExists } from "../volume/disk/list_if_exists.ts";
import { createMarker } from "../volume/disk/marker_file.ts";
import { type BackupState, backupStateFile, newBackupState } from "./backup_state.ts";
import { findBackups } from "./catalog.ts";
import { beginGeneration, moveOffsetsBack } from "./generation.ts";
import { backupFolder } from "./paths.ts";
import { partitionsOf } from "./repository/layout.ts";
import { SharedProgress } from "./repository/progress.ts";
import { backupKey, type BackupSummary } from "./repository/repository.ts";
import { findPoint, type PointChoice } from "./restore_point.ts";
import { type RestoreOmissions, RestoreSource } from "./restore_source.ts";
import { type GivenSettings, parseGiven, RestoredSettings, type RetentionReport } from "./restored_settings.ts";
import { recordInheritance, savedTopicDefaults } from "./settings/inheritance.ts";
import type { Stores } from "./store_work.ts";

const PARTITIONS_AT_ONCE = 16;

export interface RestoreOptions extends PointChoice {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly stores: Stores;
  readonly url: string;
  /** Must be missing or empty, or hold an unfinished restore. */
  readonly dataFolder: string;
  /** Settings for every topic. */
  readonly configs?: GivenSettings;
  /** See `VerificationScope`. */
  readonly suspects?: readonly string[] | undefined;
  /** Set for the promotion of a standby, which takes the repository over. Called last; resolves to the state of its owner. */
  takeOver?(source: RestoreSource, clusterId: string): Promise<Partial<BackupState>>;
  /** Counts partitions. */
  readonly progress: SharedProgress;
}

export interface RestoreReport extends Pick<BackupSummary, "id" | "takenMs"> {
  readonly url: string;
  /** A restored cluster has a new ID. */
  readonly clusterId: string;
  readonly topics: readonly {
    readonly topic: string;
    readonly partitions: number;
    readonly retention: RetentionReport;
  }[];
  readonly lacks: RestoreOmissions;
  /** Why the backup could not be protected from expiry; null if it is protected. */
  readonly pinProblem: string | null;
  /** Of a whole cluster: why the store has no record of the new generation; null if it has. */
  readonly generationProblem?: string | null;
}

/**
 * Restores a cluster, durably. @throws {CommandFailure} @throws {KafkaError} for invalid `configs` @throws {DiskError}
 */
export async function restoreCluster(options: RestoreOptions): Promise<RestoreReport> {
  const { disk, random, dataFolder, progress, takeOver } = options;
  const given = parseGiven(options.configs);
  const source = await openSource(options);
  const { backup: { url, id }, point: { takenMs }, topics } = source;
  const marker = `${dataFolder}/${UNFINISHED_RESTORE}`;
  const attempt = `${random.uuid()}.json`;
  await begin(options, url, marker, attempt);
  const pin = { url, key: `pins/${attempt}` };
  const pinProblem = takeOver ? null : await source.pin(pin.key);

  const clusterFolder = `${dataFolder}/__cluster`;
  await source.writeClusterFiles(dataFolder);
  const { detachment, problem: generationProblem } = await beginGeneration(options, url);
  const { lacks } = source;
  if (lacks.gaps.length > 0) await moveOffsetsBack(options, (topic, index) => source.endOfOlder(topic, index));
  for (const { name } of topics) await disk.makeFolder(`${dataFolder}/${name}`, { parents: false });
  const partitions = partitionsOf(topics);
  progress.expect(partitions.length);
  await mapLimited(partitions, PARTITIONS_AT_ONCE, async ({ topic, index }) => {
    const folder = `${dataFolder}/${topic.name}/${index}`;
    await disk.makeFolder(folder, { parents: false });
    await source.writePartition(topic, index, folder, detachment);
    progress.advance(1);
  });
  await source.tidy();
  const restored = await finishTopics(options, topics, given);
  const clusterId = await clusterIdOf({ disk, random, logger: silentLogger, clusterFolder });
  await writeBackupState(options, source, clusterId, pinProblem === null ? [pin] : []);

  await recordInheritance(disk, dataFolder, url, takeOver && { "backup.url": folderOf(url) });
  await disk.syncFolder(dataFolder);
  await disk.remove(`${marker}/${attempt}`);
  await disk.remove(marker);
  await disk.syncFolder(dataFolder);
  return { url, id, takenMs, clusterId, topics: restored, lacks, pinProblem, generationProblem };
}

/** Makes all checks that need no change of the folder. @throws {CommandFailure} @throws {DiskError} */
export async function openSource(options: RestoreOptions): Promise<RestoreSource> {
  const { disk, stores, suspects, allowsIncomplete = false } = options;
  await requireEmpty(options);
  const found = await findPoint(stores, await findBackups(stores, options.url, options.id), options);
  return await RestoreSource.open({ disk, stores, ...found, suspects, allowsIncomplete });
}

/** Durably records what the folder depends on. Until its own first backup, the cluster heals from `source`. */
async function writeBackupState(
  options: RestoreOptions,
  source: RestoreSource,
  clusterId: string,
  pins: BackupState["pins"],
) {
  const { disk, dataFolder } = options;
  const { url, id, ancestors = [] } = source.backup;
  // The next backup would take the topics that the increments have deleted for lost topics.
  const deletedIds = new Set(Object.keys(source.offsets)).difference(
    new Set(source.topics.map(({ topicId }) => topicId)),
  );
  await mapLimited([...deletedIds], PARTITIONS_AT_ONCE, (topicId) => tombstoneOf(disk, dataFolder, topicId).record());
  await makeDurableFolder(disk, backupFolder(dataFolder));
  await backupStateFile(disk, dataFolder).write(unfenced(disk), {
    ...newBackupState(options, clusterId),
    pins,
    ancestors: [...ancestors, url],
    stubs: { urls: [url], unreadable: [] },
    // Salvaged segments differ from their copies.
    origin: source.isWhole ? pins.at(0) ?? { url, key: backupKey(id) } : undefined,
    ...await options.takeOver?.(source, clusterId),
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

/** Returns what an unfinished restore has left beside its marker. @throws {CommandFailure} if there is anything else */
async function requireEmpty({ disk, dataFolder, takeOver }: RestoreOptions): Promise<string[]> {
  const names = (await listIfExists(disk, dataFolder)).map(({ name }) => name).filter((name) =>
    !takeOver || name !== STANDBY_FOLDER
  );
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
