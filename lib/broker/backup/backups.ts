/** The backups of a running cluster: their schedule, and the work that people ask for. The controller does both. */

import type { Assessment, AssessmentQuery } from "../../backup/assessment.ts";
import { BackupLeader, type BackupParams } from "../../backup/backup_leader.ts";
import { neededRepositories, repositoryUrl } from "../../backup/backup_state.ts";
import { findBackups } from "../../backup/catalog.ts";
import { PIN_RENEWAL_MS, renewPins } from "../../backup/pins.ts";
import { SharedProgress } from "../../backup/repository/progress.ts";
import {
  FIRST_TIMELINE,
  type Heartbeat,
  HEARTBEAT_MS,
  promotionKey,
  type SwitchAnswer,
  type SwitchRequest,
} from "../../backup/repository/promotions.ts";
import type { BackupSummary } from "../../backup/repository/repository.ts";
import type { RestoreReport } from "../../backup/restore.ts";
import { RestoreSource } from "../../backup/restore_source.ts";
import type { RetentionReport } from "../../backup/restored_settings.ts";
import type { ClusterFileSource } from "../../backup/snapshots/cluster_files.ts";
import { snapshotIdOf } from "../../backup/snapshots/snapshot_store.ts";
import { readCoordinators } from "../../backup/snapshots/stored_coordinators.ts";
import type { Stores } from "../../backup/store_work.ts";
import {
  requirePoint,
  RESTORE_SAMPLE_BYTES,
  SAMPLE_BYTES,
  type VerifiedStore,
  verifiedStore,
} from "../../backup/verdict.ts";
import { Mutex } from "../../base/async/mutex.ts";
import { finishesWithin, repeat } from "../../base/clock.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import { counted } from "../../base/counted.ts";
import { ErrorCode, KafkaError } from "../../base/errors.ts";
import { errorText } from "../../base/observability/logger.ts";
import { counter, gauge, type Metric } from "../../base/observability/metric.ts";
import type { Session } from "../../cluster/membership/session.ts";
import type { DataFolders } from "../../cluster/topics/data_folders.ts";
import type { Topics } from "../../cluster/topics/topic_registry.ts";
import type { FolderTopicStore } from "../../cluster/topics/topic_store.ts";
import { storeUrl } from "../../config/backup_settings.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import type { InterBrokerConnections } from "../../network/client/broker_connections.ts";
import { describeBackupResponse, restoreTopicRequest } from "../../protocol/messages/snapshots.ts";
import type { InputOf, ValueOf } from "../../protocol/schema.ts";
import { ignoreLost } from "../../storage/remote/object_store.ts";
import { folderOf } from "../../volume/disk/atomic_replace.ts";
import { ignoreDiskError } from "../../volume/disk/disk.ts";
import type { Platform } from "../../volume/platform.ts";
import type { Cluster } from "../partitions/cluster_view.ts";
import type { Partition } from "../partitions/partition.ts";
import type { PartitionChanges } from "../partitions/partition_changes.ts";
import { checkedLines, lossProblems, overdueProblems, type TopicVisibility } from "./backup_problems.ts";
import { Archiver } from "./increments/archiver.ts";
import { IncrementParticipant } from "./increments/increment_participant.ts";
import { awaitsBackup } from "./increments/increment_plan.ts";
import { baseIntervalMs, IncrementSchedule, isContinuous } from "./increments/increment_schedule.ts";
import { MetadataChanges } from "./increments/metadata_changes.ts";
import type { JournalOwners } from "./snapshots/cluster_cut.ts";
import { isSettling, retryDuringFailover, unavailable } from "./snapshots/failures.ts";
import type { Progress } from "./snapshots/jobs.ts";
import { Snapshots } from "./snapshots/snapshots.ts";
import { TopicRecovery } from "./snapshots/topic_recovery.ts";
import { StoreCheck } from "./store_check.ts";

/** After a failure, the next backup is tried this soon at the latest. */
const RETRY_MS = 30_000;
/** The least time between base backups that the incremental backups ask for. */
const URGENT_MS = 5000;
/** How long a shutdown waits for its last incremental backup. */
const LAST_INCREMENT_MS = 2000;
/** 1,000 years, which a date can still show. */
const MAX_ERASURE_MS = 3.2e13;
const PROGRESS_MS = 250;
/** A longer time between two ticks is a pause or a jump of the clock, and ages the backups only by this much. */
const MAX_TICK_MS = 5000;

export interface BackupsOptions extends Platform {
  readonly config: BrokerConfig;
  readonly nodeId: number;
  readonly clusterId: string;
  readonly dataFolder: string;
  readonly folders: DataFolders;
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
  /** The connections for the steps of incremental backups. */
  readonly connections: Pick<InterBrokerConnections, "call">;
}

type Status = InputOf<typeof describeBackupResponse>;
type RestoreOrder = Omit<ValueOf<typeof restoreTopicRequest>, "jobId">;

export interface BackupReport extends BackupSummary {
  readonly uploadedBytes: number;
  /** What cannot be read back, in words. */
  readonly problems: readonly string[];
}

export interface ClusterVerification extends VerifiedStore {
  /** The paths of the stubs on the volume whose records cannot be read. */
  readonly unreadableStubs: readonly string[];
}

/** Methods throw `KafkaError`, `CommandFailure` or `DiskError`. */
export class Backups {
  readonly participant: IncrementParticipant;
  readonly #backupLeader: BackupLeader;
  readonly #archiver: Archiver;
  readonly #increments: IncrementSchedule;
  /** The running operations, each with a description of its work. */
  readonly #running = new Map<SharedProgress, string>();
  /** Keeps a garbage collection from deleting what is being verified or restored. */
  readonly #reading = new Mutex();
  /** The last failure of each kind of work, until that work succeeds. */
  readonly #problems = new Map<string, string>();
  readonly #counts = { failures: 0, uploadedBytes: 0, deletedObjects: 0 };
  readonly #scheduled = new Mutex();
  readonly #heartbeats = new Mutex();
  readonly #check: StoreCheck;
  /** These five are monotonic. */
  #collectedMs = -Infinity;
  #nextHeartbeatMs = -Infinity;
  #retryAtMs = -Infinity;
  #tickedMs = Infinity;
  #ownershipCheckMs = -Infinity;
  /** Whether the state was read since this broker became the controller. */
  #isLoaded = false;
  #isStopped = false;

  constructor(private readonly options: BackupsOptions) {
    const { disk, clock, random, logger, config, nodeId, clusterId, dataFolder, folders, session, cluster } = options;
    const { topics, topicStore, clusterFiles, coordinators, changes, stores, snapshots, connections } = options;
    const isBackupLeader = () => this.#isBackupLeader;
    this.#check = new StoreCheck(clock, () => this.#assess({ readBytes: SAMPLE_BYTES }, new SharedProgress()));
    this.participant = new IncrementParticipant({ random, config, session, coordinators, changes, stores });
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
      connections,
      isBackupLeader,
      participant: this.participant,
      metadata: new MetadataChanges({ clock, topics, topicStore, clusterFiles }),
      state: () => this.#backupLeader.state!,
      isCopy: (topicId) => this.#backupLeader.copies.has(topicId),
    });
    this.#increments = new IncrementSchedule({ clock, config, logger, archiver, mayRun: () => this.#mayArchive });
    this.#backupLeader = new BackupLeader({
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
      dataFolders: folders.paths,
      folders,
      topicStore,
      isBackupLeader,
    });
  }

  get #isBackupLeader(): boolean {
    const { cluster, nodeId, session } = this.options;
    return !this.#isStopped && cluster.controllerId === nodeId && session.isValid();
  }

  get #mayArchive(): boolean {
    if (!this.#isBackupLeader || !this.#isLoaded) return false;
    const { url, timeline, takeover, replacedTimeline } = this.#backupLeader.state!;
    return url === this.#url && replacedTimeline === undefined && (timeline === 0 || takeover !== undefined);
  }

  start(): void {
    this.#increments.start();
  }

  /** See `Demotion`. Never rejects. */
  async handOver(
    { step, lost }: SwitchRequest,
    attempt: number,
  ): Promise<Omit<SwitchAnswer, "id" | "step"> | undefined> {
    if (!this.#isBackupLeader) return undefined;
    try {
      await this.#load();
      if (step === "prepare") await this.#backUpIfNeeded(lost);
      // Another broker may have answered a change that has not arrived here yet.
      await this.options.topics.reloadAll();
      const { number: increment, gaps, frozenFor } = await this.#archiver.archive();
      if (step === "stop" && frozenFor !== attempt) return undefined;
      await this.#writeHeartbeat();
      const count = Object.keys(gaps).length;
      return count === 0 ? { increment } : { increment, problem: `${counted(count, "partition")} offline or damaged` };
    } catch (error) {
      return isSettling(error) || !this.#isBackupLeader
        ? undefined
        : { problem: errorText(error, { forPeople: true }) };
    }
  }

  /**
   * Makes a base backup if the object store has lost objects, or if incremental backups alone cannot bring it up to
   * date.
   */
  async #backUpIfNeeded(lost: readonly string[]): Promise<void> {
    if (lost.length > 0) await this.#backupLeader.noteLost(lost);
    const archived = this.#mayArchive && await this.#archiver.archive().catch((error) => {
      if (!this.#archiver.isBackupUrgent) throw error;
    });
    const isNeeded = !archived || Object.values(archived.gaps).some(awaitsBackup) ||
      this.#backupLeader.state!.lost.length > 0;
    if (isNeeded) await this.#backUp({ checksObjects: true });
  }

  /** Notes that a topic is about to appear with the segments of another, so that a backup can refer to those. */
  noteCopy(topicId: string, sourceId: string): void {
    const { copies } = this.#backupLeader;
    if (this.#isLoaded && this.#url !== null) copies.set(topicId, copies.get(sourceId) ?? sourceId);
  }

  /**
   * Resolves when the object store has topics that have just appeared, however slow the uploads are. Does nothing in a
   * cluster without incremental backups.
   */
  async catchUp(topicIds: readonly string[]): Promise<void> {
    const { clock, config, session } = this.options;
    if (config.get("backup.url") === null || !isContinuous(config)) return;
    await retryDuringFailover({ clock, config, session }, async () => {
      await this.#load();
      await this.#backUpIfNeeded([]);
      if (!this.#mayArchive) throw unavailable("this broker cannot make incremental backups now");
      const { gaps } = await this.#archiver.archive();
      const gap = Object.keys(gaps).find((key) => topicIds.some((topicId) => key.startsWith(topicId)));
      if (gap !== undefined) throw unavailable(`a partition is ${gaps[gap]}`);
    });
  }

  /** Starts the work that is due. */
  tick(): void {
    const nowMs = this.options.clock.monotonicMs();
    if (this.#isBackupLeader) {
      this.#backupLeader.unsavedUptimeMs += Math.min(Math.max(nowMs - this.#tickedMs, 0), MAX_TICK_MS);
    }
    this.#tickedMs = nowMs;
    if (this.options.cluster.controllerId !== this.options.nodeId) this.#unload();
    else if (this.#isBackupLeader && this.#scheduled.isIdle) void this.#scheduled.run(() => this.#runDue());
    if (nowMs >= this.#nextHeartbeatMs && this.#heartbeats.isIdle) this.#writeHeartbeat().catch(() => {});
  }

  /** Cancels all work. Resolves when the volume is left alone. */
  async stop(): Promise<void> {
    const last = this.#increments.stop().then(() => this.#writeHeartbeat({ isStopped: true })).catch(() => {});
    await finishesWithin(this.options.clock, LAST_INCREMENT_MS, last);
    this.#isStopped = true;
    for (const progress of this.#running.keys()) progress.cancel();
    await Promise.all([this.#backupLeader.settled, this.#archiver.close()]);
  }

  async #runDue(): Promise<void> {
    const { clock, config } = this.options;
    const intervalMs = config.get("backup.url") === null ? 0 : baseIntervalMs(config);
    // A time in the future comes from a clock that was wrong.
    const hasPassed = (ms: number, sinceMs: number) => Math.abs(clock.wallMs() - sinceMs) >= ms;
    const postpone = () => this.#retryAtMs = clock.monotonicMs() + Math.min(intervalMs || Infinity, RETRY_MS);
    // Incremental backups cannot start until the state is loaded, so loading is retried without a backoff.
    await this.#load().catch(() => {});
    if (!this.#isLoaded || clock.monotonicMs() < this.#retryAtMs || this.options.changes.barrier.isFrozen) return;
    if (clock.monotonicMs() >= this.#ownershipCheckMs) await this.#checkOwnership();
    const { url, pins, lost, gaps, currentMs, sweptMs } = this.#backupLeader.state!;
    const isUrgent = isContinuous(config) && (this.#archiver.isBackupUrgent || lost.length > 0 && gaps.length === 0);
    // Health reports these gaps until the next base backup, even if their cause has passed.
    const hasPassingGaps = gaps.some(({ cause }) => cause === "unreadable" || cause === "offline");
    const waitMs = Math.min(intervalMs, isUrgent ? URGENT_MS : Infinity, hasPassingGaps ? RETRY_MS : Infinity);
    if (intervalMs > 0 && (hasPassed(waitMs, currentMs) || url !== this.#url)) {
      await this.#backUp({}).catch(postpone);
    }
    // The time between two runs lets other clusters pin what they need, so a jump of the clock must not shorten it.
    const isGcDue = hasPassed(gcIntervalMs(config), sweptMs) &&
      clock.monotonicMs() - this.#collectedMs >= gcIntervalMs(config);
    if (!isGcDue || !this.#reading.isIdle) return;
    if (this.#url !== null || pins.length > 0) this.#reading.run(() => this.#collectGarbage()).catch(postpone);
  }

  /** Checks who owns the repository. Failures are left for the next backup or garbage collection to report. */
  async #checkOwnership(): Promise<void> {
    const hasSucceeded = await this.#backupLeader.checkOwnership().then(() => true, () => false);
    const { replacedTimeline, leftUrl, uninformedUrl } = this.#backupLeader.state!;
    const retryMs = replacedTimeline === undefined ? RETRY_MS : URGENT_MS;
    const isDone = hasSucceeded && this.#backupLeader.pinProblems.length === 0 && !leftUrl && !uninformedUrl;
    const waitMs = isDone ? PIN_RENEWAL_MS : retryMs;
    this.#ownershipCheckMs = this.options.clock.monotonicMs() + waitMs;
    if (hasSucceeded) await this.#writeHeartbeat().catch(() => {});
  }

  /**
   * Tells the object store that the cluster is alive, and what it has uploaded. No backup, however long, holds that up.
   */
  #writeHeartbeat({ isStopped = false } = {}): Promise<void> {
    const { clock, stores } = this.options;
    return this.#heartbeats.run(async () => {
      if (!this.#mayArchive || this.#ownershipCheckMs === -Infinity) return;
      this.#nextHeartbeatMs = clock.monotonicMs() + (isStopped ? Infinity : HEARTBEAT_MS);
      const { url, takeover: timeline = FIRST_TIMELINE } = this.#backupLeader.state!;
      await this.#archiver.readHeartbeat();
      const heartbeat: Heartbeat = { timeline, writtenMs: clock.wallMs(), isStopped, ...this.#uploaded };
      await stores.putJson(url!, promotionKey(timeline.number, "heartbeat"), heartbeat);
    });
  }

  /** What the object store must have. */
  get #uploaded(): Pick<Heartbeat, "backupId" | "increment" | "currentMs"> {
    const { backups, currentMs } = this.#backupLeader.state!;
    const nowMs = this.options.clock.wallMs();
    return {
      backupId: backups.at(-1)?.id ?? "",
      increment: this.#archiver.lastNumber,
      currentMs: Math.max(0, ...[currentMs, this.#archiver.currentMs].filter((timeMs) => timeMs <= nowMs)),
    };
  }

  /** Assesses the cluster's own repository. The next backup replaces what is lost, as far as the volume has that. */
  async #assess(query: Pick<AssessmentQuery, "id" | "readBytes">, progress: SharedProgress): Promise<Assessment> {
    const { stores, logger } = this.options;
    await this.#archiver.readHeartbeat();
    const { url, lost } = this.#backupLeader.state!;
    const found = await stores.assess(url!, { ...query, suspects: lost, expected: this.#uploaded }, progress);
    const keys = found.losses.map(({ key }) => key).filter((key) => !lost.includes(key));
    if (keys.length > 0) {
      logger.error("objects of a backup are missing or damaged", { url, objects: keys.length });
      // A backup may be running.
      this.#backupLeader.noteLost(keys).catch(() => {});
    }
    return found;
  }

  /** The cluster's repository, once the state is loaded. */
  get #url(): string | null {
    return repositoryUrl(this.options.config, this.#backupLeader.state!);
  }

  /** Marks the loaded state as stale, because another broker is the controller and may change it. */
  #unload(): void {
    this.#isLoaded = false;
    this.#ownershipCheckMs = -Infinity;
  }

  #requireUrl(): void {
    if (this.#url === null) throw new KafkaError(ErrorCode.INVALID_CONFIG, "the brokers have no backup.url");
  }

  async #load(): Promise<void> {
    if (!this.#isLoaded) await this.#reporting("backup", this.#backupLeader.update());
    this.#isLoaded = true;
  }

  async #collectGarbage(): Promise<void> {
    const startMs = this.options.clock.monotonicMs();
    const objects = await this.#reporting(
      "backup garbage collection",
      this.#tracked("collecting garbage", (shared) => this.#backupLeader.collectGarbage(shared)),
    );
    this.#collectedMs = startMs;
    this.#counts.deletedObjects += objects;
    if (objects > 0) this.options.logger.info("unused objects deleted", { objects });
  }

  /** Makes a backup of all that has been acknowledged. */
  async run(acceptsLosses: boolean, sees: TopicVisibility, progress?: Progress): Promise<BackupReport> {
    await this.#load();
    this.#requireUrl();
    const report = await this.#backUp({ checksObjects: true, acceptsLosses }, progress);
    return { ...report, problems: lossProblems(this.#backupLeader.state!, sees) };
  }

  async #backUp(params: BackupParams, progress?: Progress): Promise<Omit<BackupReport, "problems">> {
    const backUp = async (shared: SharedProgress) => {
      const backup = await this.#backupLeader.backUp(shared, params).finally(() =>
        this.#counts.uploadedBytes += shared.uploadedBytes
      );
      this.#check.forgetProblems();
      await this.#writeHeartbeat().catch(() => {});
      return { ...backup, uploadedBytes: shared.uploadedBytes };
    };
    return await this.#reporting("backup", this.#tracked("backing up", backUp, progress));
  }

  /** Reads all of a base backup, by default the latest with its incremental backups. */
  verify(id: string | null, progress?: Progress): Promise<ClusterVerification> {
    return this.#reading.run(async () => {
      const { url, backups } = await this.status();
      this.#requireUrl();
      if (!backups.some((one) => one.id === (id ?? one.id))) {
        throw new CommandFailure(`${url} has no backup ${id ?? "yet"}`);
      }
      const query = { id: id ?? undefined, readBytes: Infinity };
      const found = await this.#tracked("verifying", (shared) => this.#assess(query, shared), progress);
      progress?.("verifying the remote segments that the backup does not have");
      const backup = typeof found.best === "string" ? undefined : found.best.backup;
      const coverage = backup && await this.options.stores.coverage(backup).catch(ignoreLost);
      const newTopics = [...this.options.topics.all()].filter(({ topicId }) => !coverage?.offsets[topicId]);
      return { ...verifiedStore(found), unreadableStubs: await this.#backupLeader.verifyStubs(newTopics) };
    });
  }

  /** Makes a topic from a backup. Under its own name, the topic gets its groups' offsets too. Open transactions abort. */
  restoreTopic(params: RestoreOrder, progress?: Progress): Promise<RestoreReport> {
    const { disk, clock, random, clusterId, folders, topics, topicStore, stores, recovery, snapshots } = this.options;
    return this.#reading.run(async () => {
      const { url: own } = await this.status();
      const found = await this.#assessTopic(own, params);
      const point = requirePoint(found, params.acceptsLosses || params.validateOnly);
      const { backup: { url, ...backup }, topics: [topic], takenMs, lacks, unreadBytes } = point;
      const { newName: name, configs } = params;
      const replaces = params.replaces ? topics.get(name) : undefined;
      const report = (retention: RetentionReport, pinProblem: string | null = null) => {
        const restored = [{ topic: name, partitions: topic.partitionCount, retention }];
        return { url, id: backup.id, takenMs, lacks, unreadBytes, clusterId, topics: restored, pinProblem };
      };
      const planned = await recovery.validate({ name, topic, configs, replaces });
      if (params.validateOnly) return report(planned);

      const pins = url === own ? [] : [{ url, key: `pins/${random.uuid()}.json`, backup }];
      const [pinProblem] = await renewPins({ stores, clock }, pins);
      if (url !== own) {
        await this.#backupLeader.update((state) => ({
          pins: [...state.pins, ...pins],
          stubs: { ...state.stubs, urls: [...state.stubs.urls, url] },
        }));
      }
      // After a crash, this folder is removed like an unfinished snapshot.
      const scratch = snapshotIdOf(clock.wallMs(), random.uuid());
      await using _ = { [Symbol.asyncDispose]: () => snapshots.store.remove(scratch).catch(ignoreDiskError) };
      const source = await RestoreSource.open({ disk, stores }, point);
      await source.writeClusterFiles(snapshots.store.folderOf(scratch));
      const { committing, offsets: stored } = await readCoordinators(disk, snapshots.store.folderOf(scratch), topic);
      const offsets = stored.map((one) => {
        const endOffset = source.endOfOlder(topic.name, one.partition);
        return one.offset > endOffset ? { ...one, offset: endOffset } : one;
      });
      const groups = name === topic.name ? undefined : [];
      if (replaces) await snapshots.take({ kind: "restore", topics: [name], progress });
      const { retention } = await recovery.install({
        name,
        topic,
        sourceId: topic.topicId,
        configs,
        replaces,
        progress,
        offsets: name === topic.name ? offsets : [],
        folders: await folders.choose(topic.partitionCount),
        write: (index, folder, ending) =>
          source.writePartition(topic, index, folder, { ...ending, committing, groups }),
        async afterCommit() {
          // Backups keep a vanished topic so that it can be restored. That is done, so record the old topic as deleted.
          if (lacks.gaps.some(({ cause }) => cause === "vanished")) await topicStore.recordDeletion(topic);
        },
      });
      return report(retention, pinProblem);
    });
  }

  /** Finds the last point that has the topic, or the point of the wanted time. */
  async #assessTopic(own: string | null, { url: given, backup, topic, timeMs, acceptsLosses }: RestoreOrder) {
    const choice = { topic, id: backup ?? undefined, timeMs: timeMs < 0 ? undefined : timeMs };
    const readBytes = acceptsLosses ? Infinity : SAMPLE_BYTES;
    const query = {
      ...choice,
      readBytes,
      readDownloadBytes: RESTORE_SAMPLE_BYTES,
      readsIncrements: true,
    };
    let first: string | undefined;
    for (const url of await this.#findRepositories(own, given, choice.id)) {
      const found = await this.options.stores.assess(url, query, new SharedProgress());
      if (typeof found.best !== "string") return found;
      first ??= found.best;
    }
    throw new KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, first);
  }

  /** The broker's credentials may reach other clusters' backups. A client gets to see neither their records nor their names. */
  async #findRepositories(own: string | null, url: string | null, id: string | undefined): Promise<string[]> {
    const { stores, config } = this.options;
    const family = [...own === null ? [] : [own], ...this.#backupLeader.state!.ancestors.toReversed()];
    const given = url?.replace(/\/$/, "") ?? family.at(0) ?? "";
    const meant = family.filter((one) => [one, folderOf(one)].includes(given));
    if (meant.length > 0) return meant;
    const isAllowed = (allowed: string) => [given, folderOf(given)].includes(allowed.replace(/\/$/, ""));
    if (storeUrl.accepts(given) && config.get("backup.restore.urls").some(isAllowed)) {
      return [await findBackups(stores, given, id)];
    }
    throw new CommandFailure(
      "a running cluster restores only from its own repository, from those that it was restored from, and from " +
        "backup.restore.urls",
    );
  }

  /** @param assesses whether to find out what the object store can restore at this moment */
  async status(sees: TopicVisibility = () => false, assesses = false): Promise<Status & { backups: BackupSummary[] }> {
    if (!this.#isBackupLeader) throw new KafkaError(ErrorCode.NOT_CONTROLLER, "the controller has changed: try again");
    await this.#load();
    const { clock, config } = this.options;
    const url = this.#url;
    const checks = assesses && url === this.#backupLeader.state!.url && this.#backupLeader.state!.backups.length > 0;
    const checked = checks ? checkedLines(await this.#check.outcome(), clock.monotonicMs(), sees) : undefined;
    const state = this.#backupLeader.state!;
    const backups = url === state.url ? state.backups : [];
    const overdue = { ageMs: this.#ageMs, intervalMs: url === null ? 0 : baseIntervalMs(config) };
    const problems = [
      ...checked?.problems ?? [],
      ...this.#problems.values(),
      ...state.replacedTimeline === undefined ? [] : ["this site's promotion is not recorded in the object store yet"],
      ...this.#backupLeader.pinProblems,
      ...lossProblems(state, sees),
      ...overdueProblems(backups.length > 0, overdue),
      ...backups.length > 0 ? this.#increments.problems(this.#lagMs) : [],
    ];
    return {
      url,
      intervalMs: config.get("backup.interval.ms"),
      backups,
      ageMs: backups.length > 0 ? this.#lagMs : -1,
      running: Array.from(this.#running, ([progress, what]) => progressText(what, progress)),
      problems: [...new Set(problems)],
      notes: [
        ...checked?.notes ?? [],
        ...state.uninformedUrl
          ? [`this site's promotion is not recorded in ${state.uninformedUrl}: keep the old site down`]
          : [],
      ],
      neededUrls: neededRepositories(state, url),
      formerUrls: state.ancestors,
      pins: Object.keys(state.seenPins).map((key) => `${url}/${key}`),
      erasureMs: Math.min(config.get("backup.retention.ms") + 2 * gcIntervalMs(config), MAX_ERASURE_MS),
    };
  }

  /** A time in the future comes from a clock that was wrong, and must not make the backup look up to date. */
  get #ageMs(): number {
    return Math.abs(this.options.clock.wallMs() - this.#backupLeader.state!.currentMs);
  }

  /** The current RPO: an upper bound on the age of the records that are not in the object store yet. */
  get #lagMs(): number {
    return Math.min(this.#ageMs, Math.abs(this.options.clock.wallMs() - this.#archiver.currentMs));
  }

  *metrics(): Iterable<Metric> {
    const { config } = this.options;
    const { failures, uploadedBytes, deletedObjects } = this.#counts;
    yield counter(
      "kaas_backup_failures_total",
      "Failed base backups, incremental backups and garbage collections.",
      failures + this.#increments.failures,
    );
    const archived = this.#archiver.counts;
    yield counter("kaas_backup_increments_total", "Incremental backups written.", archived.increments);
    yield counter(
      "kaas_backup_uploaded_bytes_total",
      "Bytes uploaded for base backups and incremental backups.",
      uploadedBytes + archived.uploadedBytes,
    );
    yield counter("kaas_backup_deleted_objects_total", "Objects deleted by garbage collection.", deletedObjects);
    if (!this.#isLoaded || config.get("backup.url") === null) return;
    const { backups, lost, gaps, stubs } = this.#backupLeader.state!;
    yield gauge(
      "kaas_backup_age_seconds",
      "Time since the latest base backup was last up to date with the cluster.",
      this.#ageMs / 1000,
    );
    yield gauge("kaas_backup_interval_seconds", "Interval between base backups.", baseIntervalMs(config) / 1000);
    yield gauge(
      "kaas_backup_lag_seconds",
      "The current RPO: the age of the oldest change that may not be in the object store yet.",
      this.#lagMs / 1000,
    );
    const incrementMs = isContinuous(config) ? config.get("backup.interval.ms") : 0;
    yield gauge(
      "kaas_backup_increment_interval_seconds",
      "Interval between incremental backups; 0 if they are disabled.",
      incrementMs / 1000,
    );
    yield gauge("kaas_backup_bytes", "Size of the segments in the latest base backup.", backups.at(-1)?.bytes ?? 0);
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
  async #reporting<T>(task: "backup" | "backup garbage collection", work: Promise<T>): Promise<T> {
    const { logger } = this.options;
    try {
      const result = await work;
      if (this.#problems.delete(task)) logger.info(`${task} works again`);
      return result;
    } catch (error) {
      if (!this.#isBackupLeader) throw error;
      const problem = errorText(error, { forPeople: true });
      if (!this.#problems.has(task)) logger.error(`${task} failed`, { problem });
      this.#problems.set(task, `${task} failed: ${problem}`);
      this.#counts.failures++;
      throw error;
    }
  }
}

/** Returns a quarter of the retention, between a minute and six hours. */
function gcIntervalMs(config: BrokerConfig): number {
  const derivedMs = Math.min(Math.max(config.get("backup.retention.ms") / 4, 60_000), 6 * 3_600_000);
  return config.get("backup.sweep.interval.ms") ?? Math.round(derivedMs);
}

function progressText(what: string, { done, total }: SharedProgress): string {
  return total === 0 ? what : `${what}: ${Math.floor(100 * done / total)} % of ${Math.ceil(total / 2 ** 20)} MiB`;
}
