/** The backups of a running cluster: their schedule, and the work that people ask for. The controller does both. */

import type { Assessment, AssessmentQuery } from "../../backup/assessment.ts";
import { BackupLeader } from "../../backup/backup_leader.ts";
import { repositoryUrl } from "../../backup/backup_state.ts";
import type { BackupParams } from "../../backup/base_backups.ts";
import { PIN_RENEWAL_MS } from "../../backup/pins.ts";
import { SharedProgress } from "../../backup/repository/progress.ts";
import {
  FIRST_TIMELINE,
  type Heartbeat,
  HEARTBEAT_MS,
  promotionKey,
  type SwitchAnswer,
  type SwitchRequest,
} from "../../backup/repository/promotions.ts";
import type { ClusterFileSource } from "../../backup/snapshots/cluster_files.ts";
import type { Stores } from "../../backup/store_work.ts";
import { SAMPLE_BYTES, verifiedStore } from "../../backup/verdict.ts";
import { Mutex } from "../../base/async/mutex.ts";
import { finishesWithin, within } from "../../base/clock.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import { counted } from "../../base/counted.ts";
import { ErrorCode, KafkaError } from "../../base/errors.ts";
import { errorText } from "../../base/observability/logger.ts";
import type { Metric } from "../../base/observability/metric.ts";
import type { Session } from "../../cluster/membership/session.ts";
import type { DataFolders } from "../../cluster/topics/data_folders.ts";
import { ErasureList } from "../../cluster/topics/erasure_list.ts";
import type { Topics } from "../../cluster/topics/topic_registry.ts";
import type { FolderTopicStore } from "../../cluster/topics/topic_store.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import type { InterBrokerConnections } from "../../network/client/broker_connections.ts";
import type { Progress } from "../../operations/declaration.ts";
import type { Output } from "../../operations/table.ts";
import type { FolderResources } from "../../storage/log/resources.ts";
import { ignoreLost } from "../../storage/remote/object_store.ts";
import type { Platform } from "../../volume/platform.ts";
import type { VolumeFormat } from "../../volume/state/format_version.ts";
import type { Cluster } from "../partitions/leadership/cluster_view.ts";
import type { Partition } from "../partitions/partition.ts";
import type { PartitionChanges } from "../partitions/partition_changes.ts";
import { checkedLines, lossProblems, type TopicVisibility } from "./backup_problems.ts";
import { BackupStatus, gcIntervalMs, type Status } from "./backup_status.ts";
import { BackupTasks } from "./backup_tasks.ts";
import { Archiver } from "./increments/archiver.ts";
import { IncrementParticipant } from "./increments/increment_participant.ts";
import { awaitsBackup } from "./increments/increment_plan.ts";
import { baseIntervalMs, IncrementSchedule, isContinuous } from "./increments/increment_schedule.ts";
import { MetadataChanges } from "./increments/metadata_changes.ts";
import type { JournalOwners } from "./snapshots/cluster_cut.ts";
import { isSettling, retryDuringFailover, unavailable } from "./snapshots/failures.ts";
import { Snapshots } from "./snapshots/snapshots.ts";
import type { TopicCopies } from "./snapshots/topic_copies.ts";
import type { Supervision, TopicRecovery } from "./snapshots/topic_recovery.ts";
import { StoreCheck } from "./store_check.ts";
import { type RestoreOrder, TopicRestore, type TopicRestoreReport } from "./topic_restore.ts";

/** After a failure, the next backup is tried this soon at the latest. */
const RETRY_MS = 30_000;
/** The least time between base backups that the incremental backups ask for. */
const URGENT_MS = 5000;
/** How long a shutdown waits for its last incremental backup. */
const LAST_INCREMENT_MS = 2000;
/** How long the restore of a topic waits for an incremental backup. */
const CATCH_UP_MS = 10_000;
/** How long the status waits for a repository that the cluster has left. */
const FORMER_LISTING_MS = 1000;
/** A longer time between two ticks is a pause or a jump of the clock, and ages the backups only by this much. */
const MAX_TICK_MS = 5000;

export interface BackupsOptions extends Platform {
  readonly config: BrokerConfig;
  readonly nodeId: number;
  readonly clusterId: string;
  readonly dataFolder: string;
  readonly folders: DataFolders;
  readonly format: VolumeFormat;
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
  readonly copies: TopicCopies;
  readonly resources: FolderResources;
  /** The connections for the steps of incremental backups. */
  readonly connections: Pick<InterBrokerConnections, "call">;
}

type BackupReport = Output<"RunBackup">;

/** Methods throw `KafkaError`, `CommandFailure` or `DiskError`. */
export class Backups {
  readonly participant: IncrementParticipant;
  readonly #backupLeader: BackupLeader;
  readonly #archiver: Archiver;
  readonly #increments: IncrementSchedule;
  readonly #tasks: BackupTasks;
  readonly #status: BackupStatus;
  readonly #topicRestore: TopicRestore;
  /** Keeps a garbage collection from deleting what is being verified or restored. */
  readonly #reading = new Mutex();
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
  /** Whether the ownership of the repository was checked since then. */
  #isChecked = false;
  #isStopped = false;
  #erasedMs: number | undefined;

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
    const increments = this.#increments = new IncrementSchedule({
      clock,
      config,
      logger,
      archiver,
      mayRun: () => this.#mayArchive,
    });
    const backupLeader = this.#backupLeader = new BackupLeader({
      disk,
      clock,
      random,
      logger,
      config,
      clusterId,
      format: options.format,
      nodeId,
      brokers: () =>
        cluster.registered().map(({ record: { nodeId, listeners } }) => ({
          nodeId,
          isAlive: cluster.isAlive(nodeId),
          hosts: listeners.map(({ host }) => host),
        })),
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
    const tasks = this.#tasks = new BackupTasks({ clock, logger, isBackupLeader });
    this.#status = new BackupStatus({ clock, config, backupLeader, archiver, increments, tasks });
    this.#topicRestore = new TopicRestore({ ...options, backupLeader });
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

  /** On the controller, resolves when the repository has the cluster's erasures. A successor uploads them unasked. */
  async storeErasures(): Promise<void> {
    const { disk, clock, dataFolder } = this.options;
    if (!this.#isBackupLeader || (await new ErasureList(disk, dataFolder).names()).length === 0) return;
    await this.#load();
    if (!this.#isChecked) await this.#backupLeader.checkOwnership();
    await this.#backupLeader.storeErasures();
    this.#erasedMs = clock.wallMs();
    await this.#writeHeartbeat();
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
    this.#tasks.cancelAll();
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
    this.#isChecked ||= hasSucceeded;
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
      const heartbeat: Heartbeat = {
        timeline,
        writtenMs: clock.wallMs(),
        isStopped,
        ...this.#uploaded,
        erasedMs: this.#erasedMs,
      };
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
    this.#isLoaded = this.#isChecked = false;
    this.#ownershipCheckMs = -Infinity;
  }

  #requireUrl(): void {
    if (this.#url === null) throw new KafkaError(ErrorCode.INVALID_CONFIG, "the brokers have no backup.url");
  }

  async #load(): Promise<void> {
    if (!this.#isLoaded) await this.#tasks.report("backup", this.#backupLeader.update());
    this.#isLoaded = true;
  }

  async #collectGarbage(): Promise<void> {
    const startMs = this.options.clock.monotonicMs();
    const objects = await this.#tasks.report(
      "backup garbage collection",
      this.#tasks.track("collecting garbage", (shared) => this.#backupLeader.collectGarbage(shared)),
    );
    this.#collectedMs = startMs;
    this.#status.counts.deletedObjects += objects;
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
        this.#status.counts.uploadedBytes += shared.uploadedBytes
      );
      this.#check.forgetProblems();
      await this.#writeHeartbeat().catch(() => {});
      return { ...backup, uploadedBytes: shared.uploadedBytes };
    };
    return await this.#tasks.report("backup", this.#tasks.track("backing up", backUp, progress));
  }

  /** Reads all of a base backup, by default the latest with its incremental backups. */
  verify(id: string | null, progress?: Progress): Promise<Output<"VerifyBackup">> {
    return this.#reading.run(async () => {
      const { url, backups } = await this.status();
      this.#requireUrl();
      if (!backups.some((one) => one.id === (id ?? one.id))) {
        throw new CommandFailure(`${url} has no backup ${id ?? "yet"}`);
      }
      const query = { id: id ?? undefined, readBytes: Infinity };
      const found = await this.#tasks.track("verifying", (shared) => this.#assess(query, shared), progress);
      progress?.("verifying the remote segments that the backup does not have");
      const backup = typeof found.best === "string" ? undefined : found.best.backup;
      const coverage = backup && await this.options.stores.coverage(backup).catch(ignoreLost);
      const newTopics = [...this.options.topics.all()].filter(({ topicId }) => !coverage?.offsets[topicId]);
      return { ...verifiedStore(found), unreadableStubs: await this.#backupLeader.verifyStubs(newTopics) };
    });
  }

  /** See {@link TopicRestore.restore}. The incremental backups first catch up, unless an earlier state is wanted. */
  async restoreTopic(params: RestoreOrder, call: Supervision): Promise<TopicRestoreReport> {
    // If they cannot, the report says how many records that costs.
    const isLatest = params.backup === null && params.timeMs < 0;
    if (isLatest) await finishesWithin(this.options.clock, CATCH_UP_MS, this.#archiveNow().catch(() => {}));
    return await this.#reading.run(async () => this.#topicRestore.restore((await this.status()).url, params, call));
  }

  async #archiveNow(): Promise<void> {
    await this.#load();
    await retryDuringFailover(this.options, async () => {
      if (!this.#mayArchive || !isContinuous(this.options.config)) return;
      // Trying again does not help a chain that needs a base backup.
      await this.#archiver.archive().catch((error) => this.#archiver.isBackupUrgent || Promise.reject(error));
    });
  }

  /** @param assesses whether to find out what the object store can restore at this moment */
  async status(sees: TopicVisibility = () => false, assesses = false): Promise<Status> {
    if (!this.#isBackupLeader) throw new KafkaError(ErrorCode.NOT_CONTROLLER, "the controller has changed: try again");
    await this.#load();
    const { clock } = this.options;
    const url = this.#url;
    const checks = assesses && url === this.#backupLeader.state!.url && this.#backupLeader.state!.backups.length > 0;
    const checked = checks ? checkedLines(await this.#check.outcome(), clock.monotonicMs(), sees) : undefined;
    const status = this.#status.describe(url, sees, checked);
    return assesses ? { ...status, formerUrls: await this.#withoutDeleted(status.formerUrls!) } : status;
  }

  /** A repository that does not answer may still have its records. */
  async #withoutDeleted(urls: readonly string[]): Promise<string[]> {
    const { clock, stores } = this.options;
    const areEmpty = await Promise.all(urls.map((url) => {
      const listing = Promise.all(["backups/", "data/"].map((folder) => stores.names(url, folder)));
      return within(clock, FORMER_LISTING_MS, listing.then((names) => names.flat().length === 0, () => false), false);
    }));
    return urls.filter((_, at) => !areEmpty[at]);
  }

  metrics(): Iterable<Metric> {
    return this.#status.metrics(this.#isLoaded);
  }
}
