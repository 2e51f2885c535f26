/** The backups of a running cluster: their schedule, and the work that people ask for. The controller does both. */

import { BackupKeeper, type BackupParams } from "../../backup/backup_keeper.ts";
import { neededRepositories, repositoryUrl } from "../../backup/backup_state.ts";
import { findBackups, type FoundRepository, withBackups } from "../../backup/catalog.ts";
import { SharedProgress } from "../../backup/repository/progress.ts";
import { backupKey, type BackupSummary } from "../../backup/repository/repository.ts";
import type { Verification } from "../../backup/repository/verification.ts";
import type { RestoreReport } from "../../backup/restore.ts";
import { findTopicPoint } from "../../backup/restore_point.ts";
import { RestoreSource } from "../../backup/restore_source.ts";
import type { ClusterFileSource } from "../../backup/snapshots/cluster_files.ts";
import { snapshotIdOf } from "../../backup/snapshots/snapshot_store.ts";
import { readCoordinators } from "../../backup/snapshots/stored_coordinators.ts";
import type { Stores } from "../../backup/store_work.ts";
import { Mutex } from "../../base/async/mutex.ts";
import { finishesWithin, repeat } from "../../base/clock.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import { ErrorCode, KafkaError } from "../../base/errors.ts";
import { errorText } from "../../base/observability/logger.ts";
import { counter, gauge, type Metric } from "../../base/observability/metric.ts";
import type { Session } from "../../cluster/membership/session.ts";
import type { DataFolders } from "../../cluster/topics/data_folders.ts";
import type { Topics } from "../../cluster/topics/topic_registry.ts";
import type { FolderTopicStore } from "../../cluster/topics/topic_store.ts";
import { storeUrl } from "../../config/backup_settings.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import type { BrokerLinks } from "../../network/client/broker_connections.ts";
import { describeBackupResponse, restoreTopicRequest } from "../../protocol/messages/snapshots.ts";
import type { InputOf, ValueOf } from "../../protocol/schema.ts";
import { ignoreLost } from "../../storage/remote/object_store.ts";
import { folderOf } from "../../volume/disk/atomic_replace.ts";
import { ignoreDiskError } from "../../volume/disk/disk.ts";
import type { Platform } from "../../volume/platform.ts";
import type { Cluster } from "../partitions/cluster_view.ts";
import type { PartitionChanges } from "../partitions/partition_changes.ts";
import type { Partition } from "../partitions/partitions.ts";
import { lossProblems, overdueProblems, type TopicVisibility } from "./backup_problems.ts";
import { Archiver } from "./increments/archiver.ts";
import { IncrementMember } from "./increments/increment_member.ts";
import { baseIntervalMs, IncrementSchedule, isContinuous } from "./increments/increment_schedule.ts";
import { MetadataChanges } from "./increments/metadata_changes.ts";
import type { JournalOwners } from "./snapshots/cluster_cut.ts";
import type { Progress } from "./snapshots/jobs.ts";
import { Snapshots } from "./snapshots/snapshots.ts";
import { TopicRecovery } from "./snapshots/topic_recovery.ts";

/** After a failure, the next backup is tried this soon at the latest. */
const RETRY_MS = 30_000;
/** The least time between backups that the increments ask for. */
const URGENT_MS = 5000;
/** How long a shutdown waits for its last increment. */
const LAST_INCREMENT_MS = 2000;
/** 1,000 years, which a date can still show. */
const MAX_ERASURE_MS = 3.2e13;
const PROGRESS_MS = 250;
/** A longer time between two ticks is a pause or a jump of the clock, and ages the backups only by this much. */
const MAX_TICK_MS = 5000;
const OWNERSHIP_CHECK_MS = 10 * 60_000;

export interface BackupsOptions extends Platform {
  readonly config: BrokerConfig;
  readonly nodeId: number;
  readonly clusterId: string;
  readonly dataFolder: string;
  readonly folders?: DataFolders;
  readonly session: Session;
  readonly cluster: Cluster;
  readonly topics: Topics;
  readonly topicStore: FolderTopicStore;
  readonly clusterFiles: ClusterFileSource;
  readonly coordinators: JournalOwners;
  readonly changes: PartitionChanges<Partition>;
  readonly stores: Stores;
  readonly snapshots: Snapshots;
  readonly recovery: TopicRecovery;
  /** The connections for the steps of increments. */
  readonly links: Pick<BrokerLinks, "call">;
}

type Status = InputOf<typeof describeBackupResponse>;
type RestoreOrder = Omit<ValueOf<typeof restoreTopicRequest>, "jobId">;

export interface BackupReport extends BackupSummary {
  readonly uploadedBytes: number;
  /** What cannot be read back, in words. */
  readonly problems: readonly string[];
}

export interface ClusterVerification extends Verification {
  /** The paths of the stubs on the volume whose records cannot be read. */
  readonly unreadableStubs: readonly string[];
}

/** Methods throw `KafkaError`, `CommandFailure` or `DiskError`. */
export class Backups {
  readonly member: IncrementMember;
  readonly #keeper: BackupKeeper;
  readonly #archiver: Archiver;
  readonly #increments: IncrementSchedule;
  /** With what each is doing. */
  readonly #running = new Map<SharedProgress, string>();
  /** Keeps a sweep from deleting what is being verified or restored. */
  readonly #reading = new Mutex();
  /** The last failure of each kind of work, until that work succeeds. */
  readonly #problems = new Map<string, string>();
  readonly #counts = { failures: 0, uploadedBytes: 0, deletedObjects: 0 };
  readonly #scheduled = new Mutex();
  /** These three are monotonic. */
  #retryAtMs = -Infinity;
  #tickedMs = Infinity;
  #ownershipCheckMs = -Infinity;
  /** Whether the state was read since this broker became the controller. */
  #isLoaded = false;
  #isStopped = false;

  constructor(private readonly options: BackupsOptions) {
    const { disk, clock, random, logger, config, nodeId, clusterId, dataFolder, folders, session, cluster } = options;
    const { topics, topicStore, clusterFiles, coordinators, changes, stores, snapshots, links } = options;
    const isKeeper = () => this.#isKeeper;
    this.member = new IncrementMember({ random, config, session, coordinators, changes, stores });
    const archiver = this.#archiver = new Archiver({
      disk,
      clock,
      random,
      logger,
      config,
      nodeId,
      dataFolder,
      cluster,
      stores,
      links,
      isKeeper,
      member: this.member,
      metadata: new MetadataChanges({ clock, topics, topicStore, clusterFiles }),
      state: () => this.#keeper.state!,
    });
    this.#increments = new IncrementSchedule({ clock, config, logger, archiver, mayRun: () => this.#mayArchive });
    this.#keeper = new BackupKeeper({
      disk,
      clock,
      random,
      logger,
      config,
      clusterId,
      stores,
      snapshots: {
        store: snapshots.store,
        take: (params) => snapshots.take({ ...params, increments: archiver }),
        heal: (suspects, acceptsLosses) => snapshots.heal(suspects, acceptsLosses),
      },
      chain: archiver,
      dataFolders: folders?.paths ?? [dataFolder],
      folders,
      topicStore,
      isKeeper,
    });
  }

  get #isKeeper(): boolean {
    const { cluster, nodeId, session } = this.options;
    return !this.#isStopped && cluster.controllerId === nodeId && session.isValid();
  }

  get #mayArchive(): boolean {
    return this.#isKeeper && this.#isLoaded && this.#keeper.state!.url === this.#url;
  }

  start(): void {
    this.#increments.start();
  }

  /** See `Demotion`. */
  async drain(): Promise<number | undefined> {
    if (!this.#mayArchive) return undefined;
    // Another broker may have answered a change that has not arrived here yet.
    await this.options.topics.reloadAll();
    const { number, isFinal } = await this.#reporting("backup", this.#archiver.archive());
    return isFinal ? number : undefined;
  }

  /** Starts the work that is due. */
  tick(): void {
    const nowMs = this.options.clock.monotonicMs();
    if (this.#isKeeper) this.#keeper.unsavedUptimeMs += Math.min(Math.max(nowMs - this.#tickedMs, 0), MAX_TICK_MS);
    this.#tickedMs = nowMs;
    if (this.options.cluster.controllerId !== this.options.nodeId) this.#isLoaded = false;
    else if (this.#isKeeper && this.#scheduled.isIdle) void this.#scheduled.run(() => this.#runDue());
  }

  /** Cancels all work. Resolves when the volume is left alone. */
  async stop(): Promise<void> {
    await finishesWithin(this.options.clock, LAST_INCREMENT_MS, this.#increments.stop());
    this.#isStopped = true;
    for (const progress of this.#running.keys()) progress.cancel();
    await Promise.all([this.#keeper.settled, this.#archiver.close()]);
  }

  async #runDue(): Promise<void> {
    const { clock, config } = this.options;
    const intervalMs = config.get("backup.url") === null ? 0 : baseIntervalMs(config);
    // A time in the future comes from a clock that was wrong.
    const hasPassed = (ms: number, sinceMs: number) => Math.abs(clock.wallMs() - sinceMs) >= ms;
    const postpone = () => this.#retryAtMs = clock.monotonicMs() + Math.min(intervalMs || Infinity, RETRY_MS);
    // Increments wait for the state, so no failure postpones the next try.
    await this.#load().catch(() => {});
    if (!this.#isLoaded || clock.monotonicMs() < this.#retryAtMs || this.options.changes.barrier.isFrozen) return;
    if (clock.monotonicMs() >= this.#ownershipCheckMs) {
      this.#ownershipCheckMs = clock.monotonicMs() + OWNERSHIP_CHECK_MS;
      // The next backup or sweep reports a failure.
      await this.#keeper.checkOwnership().catch(() => {});
    }
    const { url, pins, lost, gaps, currentMs, sweptMs } = this.#keeper.state!;
    // A restored cluster has its pinned backup, and serves its first clients first.
    const isRestored = url === undefined && pins.length > 0;
    const isUrgent = isContinuous(config) &&
      (isRestored || this.#archiver.isBackupUrgent || lost.length > 0 && gaps.length === 0);
    const waitMs = isUrgent ? Math.min(intervalMs, URGENT_MS) : intervalMs;
    if (intervalMs > 0 && (hasPassed(waitMs, currentMs) || (url !== this.#url && !isRestored))) {
      await this.#backUp({}).catch(postpone);
    }
    if (!hasPassed(config.get("backup.sweep.interval.ms"), sweptMs) || !this.#reading.isIdle) return;
    if (this.#url !== null || pins.length > 0) this.#reading.run(() => this.#sweep()).catch(postpone);
  }

  /** The cluster's repository, once the state is loaded. */
  get #url(): string | null {
    return repositoryUrl(this.options.config, this.#keeper.state!);
  }

  async #load(): Promise<void> {
    if (!this.#isLoaded) await this.#reporting("backup", this.#keeper.update());
    this.#isLoaded = true;
  }

  async #sweep(): Promise<void> {
    const objects = await this.#reporting(
      "backup sweep",
      this.#tracked("sweeping", (shared) => this.#keeper.sweep(shared)),
    );
    this.#counts.deletedObjects += objects;
    if (objects > 0) this.options.logger.info("unused objects deleted", { objects });
  }

  /** Makes a backup of all that has been acknowledged. */
  async run(acceptsLosses: boolean, sees: TopicVisibility, progress?: Progress): Promise<BackupReport> {
    await this.#load();
    const report = await this.#backUp({ checksObjects: true, acceptsLosses }, progress);
    return { ...report, problems: lossProblems(this.#keeper.state!, sees) };
  }

  async #backUp(params: BackupParams, progress?: Progress): Promise<Omit<BackupReport, "problems">> {
    const backUp = async (shared: SharedProgress) => {
      const backup = await this.#keeper.backUp(shared, params).finally(() =>
        this.#counts.uploadedBytes += shared.uploadedBytes
      );
      return { ...backup, uploadedBytes: shared.uploadedBytes };
    };
    return await this.#reporting("backup", this.#tracked("backing up", backUp, progress));
  }

  /** Verifies a backup, by default the latest. The next backup replaces what is lost, as far as the volume has that. */
  verify(id: string | null, progress?: Progress): Promise<ClusterVerification> {
    const { stores, logger } = this.options;
    return this.#reading.run(async () => {
      const { url, backups } = await this.status();
      const wanted = backups.findLast((one) => one.id === (id ?? one.id));
      if (wanted === undefined) throw new CommandFailure(`${url} has no backup ${id ?? "yet"}`);
      const found = await this.#tracked(
        "verifying",
        (shared) => stores.verify(url, wanted.id, { readsAll: true, readsIncrements: id === null }, shared),
        progress,
      );
      const keys = found.losses.map(({ key }) => key);
      if (keys.length > 0) {
        logger.error("objects of a backup are missing or damaged", { url, id: wanted.id, objects: keys.length });
        await this.#keeper.update(({ lost }) => ({ lost: [...new Set([...lost, ...keys])] }));
      }
      progress?.("verifying the remote segments that the backup does not have");
      const backup = await stores.backup(url, backupKey(wanted.id)).catch(ignoreLost);
      const coverage = backup && await stores.coverage(backup).catch(ignoreLost);
      const newTopics = [...this.options.topics.all()].filter(({ topicId }) => !coverage?.offsets[topicId]);
      return { ...found, unreadableStubs: await this.#keeper.verifyStubs(newTopics) };
    });
  }

  /** Makes a topic from a backup. Under its own name, the topic gets its groups' offsets too. Open transactions abort. */
  restoreTopic(params: RestoreOrder, progress?: Progress): Promise<RestoreReport> {
    const { disk, clock, random, clusterId, folders, topicStore, stores, recovery } = this.options;
    const snapshotStore = this.options.snapshots.store;
    return this.#reading.run(async () => {
      const { url: own } = await this.status();
      const { url, id, point, topic } = await this.#findTopic(own, params);
      const { allowsIncomplete } = params;
      const source = await RestoreSource.open({
        disk,
        stores,
        url,
        id,
        point,
        topicId: topic.topicId,
        allowsIncomplete,
      });
      const pin = { url, key: `pins/${random.uuid()}.json` };
      const pinProblem = url === own ? null : await source.pin(pin.key);
      if (url !== own) {
        await this.#keeper.update(({ pins, stubs }) => ({
          pins: pinProblem === null ? [...pins, pin] : pins,
          stubs: { ...stubs, urls: [...stubs.urls, url] },
        }));
      }
      // After a crash, this folder is swept like an unfinished snapshot.
      const scratch = snapshotIdOf(clock.wallMs(), random.uuid());
      await using _ = { [Symbol.asyncDispose]: () => snapshotStore.remove(scratch).catch(ignoreDiskError) };
      await source.writeClusterFiles(snapshotStore.folderOf(scratch));
      const { committing, offsets: stored } = await readCoordinators(disk, snapshotStore.folderOf(scratch), topic);
      const offsets = stored.map((one) => {
        const endOffset = source.endOfOlder(topic.name, one.partition);
        return one.offset > endOffset ? { ...one, offset: endOffset } : one;
      });
      const groups = params.newName === topic.name ? undefined : [];
      const { retention } = await recovery.install({
        name: params.newName,
        topic,
        configs: params.configs,
        progress,
        offsets: params.newName === topic.name ? offsets : [],
        folders: await folders?.choose(topic.partitionCount) ?? new Array(topic.partitionCount).fill(null),
        write: (index, folder, ending) =>
          source.writePartition(topic, index, folder, { ...ending, committing, groups }),
      });
      // The backups have kept a vanished topic only for this.
      if (source.lacks.gaps.some(({ cause }) => cause === "vanished")) await topicStore.recordDeletion(topic);
      return {
        url,
        id,
        takenMs: source.point.takenMs,
        lacks: source.lacks,
        clusterId,
        topics: [{ topic: params.newName, partitions: topic.partitionCount, retention }],
        pinProblem,
      };
    });
  }

  /** Finds the last point that has the topic, or the point of the wanted time. */
  async #findTopic(own: string, params: RestoreOrder) {
    const { stores } = this.options;
    const given = params.url?.replace(/\/$/, "") ?? own;
    for (const { url, ids } of await this.#findRepositories(own, given, params.backup ?? undefined)) {
      const found = await findTopicPoint(stores, { url, ids }, params.topic, {
        id: params.backup ?? undefined,
        timeMs: params.timeMs < 0 ? undefined : params.timeMs,
        allowsIncomplete: params.allowsIncomplete,
      });
      if (found) return found;
    }
    const backups = params.backup === null ? "no readable backup" : `no readable backup ${params.backup}`;
    throw new KafkaError(
      ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
      `${backups} in ${given} has a topic ${params.topic}${params.timeMs < 0 ? "" : " at that time"}`,
    );
  }

  /** The broker's credentials may reach other clusters' backups. A client gets to see neither their records nor their names. */
  async #findRepositories(own: string, given: string, id: string | undefined): Promise<FoundRepository[]> {
    const { stores, config } = this.options;
    const isAllowed = (url: string) => [given, folderOf(given)].includes(url.replace(/\/$/, ""));
    const family = [own, ...this.#keeper.state!.ancestors.toReversed()].filter((url) =>
      [url, folderOf(url)].includes(given)
    );
    if (family.length > 0) return await withBackups(stores, family, id);
    if (storeUrl.accepts(given) && config.get("backup.restore.urls").some(isAllowed)) {
      return [await findBackups(stores, given, id)];
    }
    throw new CommandFailure(
      "a running cluster restores only from its own repository, from those that it has come from, and from backup.restore.urls",
    );
  }

  async status(sees: TopicVisibility = () => false): Promise<Status & { url: string; backups: BackupSummary[] }> {
    if (!this.#isKeeper) throw new KafkaError(ErrorCode.NOT_CONTROLLER, "the controller has changed: try again");
    await this.#load();
    const { config } = this.options;
    const state = this.#keeper.state!;
    const url = this.#url!;
    const backups = url === state.url ? state.backups : [];
    const intervalMs = config.get("backup.interval.ms");
    const ageMs = this.#ageMs;
    return {
      url,
      intervalMs,
      backups,
      ageMs: backups.length > 0 ? this.#lagMs : -1,
      running: Array.from(this.#running, ([progress, what]) => progressText(what, progress)),
      problems: [
        ...this.#problems.values(),
        ...lossProblems(state, sees),
        ...overdueProblems(backups.length > 0, { ageMs, intervalMs: baseIntervalMs(config) }),
        ...backups.length > 0 ? this.#increments.problems(this.#lagMs) : [],
      ],
      neededUrls: neededRepositories(state, url),
      formerUrls: state.ancestors,
      pins: state.foreignPins.map((key) => `${url}/${key}`),
      erasureMs: Math.min(
        config.get("backup.retention.ms") + 2 * config.get("backup.sweep.interval.ms"),
        MAX_ERASURE_MS,
      ),
    };
  }

  get #ageMs(): number {
    return Math.max(0, this.options.clock.wallMs() - this.#keeper.state!.currentMs);
  }

  /** No record that the store lacks is older. */
  get #lagMs(): number {
    return Math.min(this.#ageMs, Math.max(0, this.options.clock.wallMs() - this.#archiver.currentMs));
  }

  *metrics(): Iterable<Metric> {
    const { config } = this.options;
    const { failures, uploadedBytes, deletedObjects } = this.#counts;
    yield counter(
      "kaas_backup_failures_total",
      "Backups, increments and sweeps that have failed.",
      failures + this.#increments.failures,
    );
    const archived = this.#archiver.counts;
    yield counter("kaas_backup_increments_total", "Increments that were written.", archived.increments);
    yield counter(
      "kaas_backup_uploaded_bytes_total",
      "Bytes of backups and increments.",
      uploadedBytes + archived.uploadedBytes,
    );
    yield counter("kaas_backup_deleted_objects_total", "Objects that sweeps have deleted.", deletedObjects);
    if (!this.#isLoaded || config.get("backup.url") === null) return;
    const { backups, lost, gaps, stubs } = this.#keeper.state!;
    yield gauge("kaas_backup_age_seconds", "Time since the backup last equalled the cluster.", this.#ageMs / 1000);
    yield gauge("kaas_backup_interval_seconds", "Interval between backups.", baseIntervalMs(config) / 1000);
    yield gauge(
      "kaas_backup_lag_seconds",
      "Age of the oldest change that may not be in the store.",
      this.#lagMs / 1000,
    );
    const incrementMs = isContinuous(config) ? config.get("backup.interval.ms") : 0;
    yield gauge(
      "kaas_backup_increment_interval_seconds",
      "Interval between increments; 0 without.",
      incrementMs / 1000,
    );
    yield gauge("kaas_backup_bytes", "Size of the segments in the latest backup.", backups.at(-1)?.bytes ?? 0);
    yield gauge("kaas_backup_lost_objects", "Objects that were found missing or damaged.", lost.length);
    yield gauge(
      "kaas_backup_gaps",
      "Ranges of records that the latest backup lacks, and remote segments that cannot be read.",
      gaps.length + stubs.unreadable.length,
    );
  }

  async #tracked<T>(what: string, work: (shared: SharedProgress) => Promise<T>, progress?: Progress): Promise<T> {
    const shared = new SharedProgress();
    const reports = repeat(this.options.clock, PROGRESS_MS, () => progress?.(progressText(what, shared)));
    this.#running.set(shared, what);
    return await work(shared).finally(() => {
      reports.cancel();
      this.#running.delete(shared);
    });
  }

  /** Counts a failure of `work`, and logs the first of a series. */
  async #reporting<T>(task: "backup" | "backup sweep", work: Promise<T>): Promise<T> {
    const { logger } = this.options;
    try {
      const result = await work;
      if (this.#problems.delete(task)) logger.info(`${task} works again`);
      return result;
    } catch (error) {
      if (!this.#isKeeper) throw error;
      const problem = errorText(error, { forPeople: true });
      if (!this.#problems.has(task)) logger.error(`${task} failed`, { problem });
      this.#problems.set(task, `${task} failed: ${problem}`);
      this.#counts.failures++;
      throw error;
    }
  }
}

function progressText(what: string, { done, total }: SharedProgress): string {
  return total === 0 ? what : `${what}: ${Math.floor(100 * done / total)} % of ${Math.ceil(total / 2 ** 20)} MiB`;
}
