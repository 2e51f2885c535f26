/** The backups of a running cluster: their schedule, and the work that people ask for. The controller does both. */

import { Mutex } from "../../base/async/mutex.ts";
import { repeat } from "../../base/clock.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import { counted } from "../../base/counted.ts";
import { ErrorCode, KafkaError } from "../../base/errors.ts";
import { errorText } from "../../base/observability/logger.ts";
import { counter, gauge, type Metric } from "../../base/observability/metric.ts";
import { BackupKeeper } from "../../backup/backup_keeper.ts";
import { repositoryUrl } from "../../backup/backup_state.ts";
import {
  findBackups,
  partitionPath,
  pinBackup,
  restoreClusterFiles,
  restorePartition,
  topicsIn,
  type Verification,
  verifyBackup,
} from "../../backup/catalog.ts";
import type { RestoreReport } from "../../backup/restore.ts";
import { snapshotIdOf } from "../../backup/snapshots/snapshot_store.ts";
import { storeUrl } from "../../config/backup_settings.ts";
import { describeBackupResponse, restoreTopicRequest } from "../../protocol/messages/snapshots.ts";
import type { InputOf, ValueOf } from "../../protocol/schema.ts";
import { SharedProgress } from "../../backup/repository/progress.ts";
import type { BackupSummary } from "../../backup/repository/repository.ts";
import type { Stores } from "../../backup/repository/store_work.ts";
import { folderOf } from "../../volume/disk/atomic_replace.ts";
import { readCoordinators } from "./snapshots/group_offsets.ts";
import type { Progress } from "./snapshots/jobs.ts";
import type { SnapshotContext } from "./snapshots/snapshot_context.ts";
import { Snapshots } from "./snapshots/snapshots.ts";
import { TopicRecovery } from "./snapshots/topic_recovery.ts";

/** After a failure, the next backup is tried this soon at the latest. */
const RETRY_MS = 30_000;
const PROGRESS_MS = 250;

export interface BackupContext extends SnapshotContext {
  readonly clusterId: string;
  readonly stores: Stores;
  readonly snapshots: Snapshots;
  readonly recovery: TopicRecovery;
}

type Status = InputOf<typeof describeBackupResponse>;
type RestoreOrder = Omit<ValueOf<typeof restoreTopicRequest>, "jobId">;

export interface BackupReport extends BackupSummary {
  readonly uploadedBytes: number;
}

/** Methods throw `KafkaError`, `CommandFailure` or `DiskError`. */
export class Backups {
  readonly #keeper: BackupKeeper;
  /** With what each is doing. */
  readonly #running = new Map<SharedProgress, string>();
  /** Keeps a sweep from deleting what is being verified or restored. */
  readonly #reading = new Mutex();
  /** The last failure of each kind of work, until that work succeeds. */
  readonly #problems = new Map<string, string>();
  readonly #counts = { failures: 0, uploadedBytes: 0, deletedObjects: 0 };
  readonly #scheduled = new Mutex();
  #retryAtMs = -Infinity;
  /** Whether the state was read since this broker became the controller. */
  #isLoaded = false;
  #isStopped = false;

  constructor(private readonly context: BackupContext) {
    const dataFolders = context.folders?.paths ?? [context.dataFolder];
    this.#keeper = new BackupKeeper({ ...context, dataFolders, isKeeper: () => this.#isKeeper });
  }

  get #isKeeper(): boolean {
    const { cluster, nodeId, session } = this.context;
    return !this.#isStopped && cluster.controllerId === nodeId && session.isValid();
  }

  /** Starts the work that is due. */
  tick(): void {
    if (this.context.cluster.controllerId !== this.context.nodeId) this.#isLoaded = false;
    else if (this.#isKeeper && this.#scheduled.isIdle) void this.#scheduled.run(() => this.#runDue());
  }

  /** Cancels all work. Resolves when the volume is left alone. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    for (const progress of this.#running.keys()) progress.cancel();
    await this.#keeper.settled;
  }

  async #runDue(): Promise<void> {
    const { clock, config } = this.context;
    const intervalMs = config.get("backup.url") === null ? 0 : config.get("backup.interval.ms");
    // A time in the future comes from a clock that was wrong.
    const hasPassed = (ms: number, sinceMs: number) => Math.abs(clock.wallMs() - sinceMs) >= ms;
    const postpone = () => this.#retryAtMs = clock.monotonicMs() + Math.min(intervalMs || Infinity, RETRY_MS);
    if (clock.monotonicMs() < this.#retryAtMs) return;
    await this.#load().catch(postpone);
    if (!this.#isLoaded) return;
    const { backups, pins, currentMs, sweptMs } = this.#keeper.state!;
    // A restored cluster has its pinned backup, and serves its first clients first.
    if (intervalMs > 0 && (hasPassed(intervalMs, currentMs) || backups.length + pins.length === 0)) {
      await this.run().catch(postpone);
    }
    if (!hasPassed(config.get("backup.sweep.interval.ms"), sweptMs) || !this.#reading.isIdle) return;
    if (config.get("backup.url") !== null || pins.length > 0) {
      await this.#reading.run(() => this.#sweep()).catch(postpone);
    }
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
    if (objects > 0) this.context.logger.info("unused objects deleted", { objects });
  }

  /** Makes a backup of all that has been acknowledged. */
  async run(progress?: Progress): Promise<BackupReport> {
    await this.#load();
    const backUp = async (shared: SharedProgress) => {
      const backup = await this.#keeper.backUp(shared).finally(() =>
        this.#counts.uploadedBytes += shared.uploadedBytes
      );
      return { ...backup, uploadedBytes: shared.uploadedBytes };
    };
    return await this.#reporting("backup", this.#tracked("backing up", backUp, progress));
  }

  /** Verifies a backup, by default the latest. The next backup replaces what is lost, as far as the volume has that. */
  verify(id: string | null, progress?: Progress): Promise<Verification> {
    const { stores, logger } = this.context;
    return this.#reading.run(async () => {
      const { url, backups } = await this.status();
      const wanted = backups.findLast((one) => one.id === (id ?? one.id));
      if (wanted === undefined) throw new CommandFailure(`${url} has no backup ${id ?? "yet"}`);
      const found = await this.#tracked(
        "verifying",
        (shared) => verifyBackup(stores, url, wanted.id, shared),
        progress,
      );
      const keys = found.losses.map(({ key }) => key);
      if (keys.length === 0) return found;
      logger.error("objects of a backup are missing or damaged", { url, id: wanted.id, objects: keys.length });
      await this.#keeper.update(({ lost }) => ({ lost: [...new Set([...lost, ...keys])] }));
      return found;
    });
  }

  /** Makes a topic from a backup. Under its own name, the topic gets its groups' offsets too. Open transactions abort. */
  restoreTopic(order: RestoreOrder, progress?: Progress): Promise<RestoreReport> {
    const { context, context: { disk, clock, random, stores, recovery, clusterId, snapshots: { store } } } = this;
    return this.#reading.run(async () => {
      const { url: own } = await this.status();
      const { backup, topic } = await this.#findTopic(own, order);
      const pin = { url: backup.url, key: `pins/${random.uuid()}.json` };
      const pinProblem = backup.url === own ? null : await pinBackup(stores, backup, pin.key);
      if (backup.url !== own && pinProblem === null) {
        await this.#keeper.update(({ pins }) => ({ pins: [...pins, pin] }));
      }
      // After a crash, this folder is swept like an unfinished snapshot.
      const scratch = snapshotIdOf(clock.wallMs(), random.uuid());
      const { committing, offsetsOf } = await restoreClusterFiles(disk, stores, backup, store.folderOf(scratch))
        .then(() => readCoordinators(disk, store.folderOf(scratch))).finally(() => store.remove(scratch));
      const groups = order.newName === topic.name ? undefined : [];
      const { retention } = await recovery.install({
        name: order.newName,
        topic,
        configs: order.configs,
        progress,
        offsets: order.newName === topic.name ? offsetsOf(topic) : [],
        folders: await context.folders?.choose(topic.partitionCount) ?? new Array(topic.partitionCount).fill(null),
        write: (index, folder, ending) =>
          restorePartition(context, { ...backup, path: partitionPath(topic.topicId, index) }, folder, {
            ...ending,
            committing,
            groups,
          }),
      });
      const { url, id, takenMs } = backup;
      return {
        url,
        id,
        takenMs,
        clusterId,
        topics: [{ topic: order.newName, partitions: topic.partitionCount, retention }],
        pinProblem,
      };
    });
  }

  /** Finds the newest backup that has the topic. Clients cannot send a broker, with its rights, outside `backup.url`. */
  async #findTopic(own: string, order: RestoreOrder) {
    const { stores } = this.context;
    const [base, given] = [folderOf(own), order.url?.replace(/\/$/, "") ?? own];
    if (given !== base && (folderOf(given) !== base || !storeUrl.accepts(given))) {
      throw new CommandFailure(`a running cluster restores only from its backup.url, ${base}`);
    }
    const { url, ids } = await findBackups(stores, given, order.backup ?? undefined);
    for (const id of ids) {
      // A backup may have expired since the listing.
      const backup = await stores.backup(url, id).catch((error) =>
        error.problem === "missing" ? null : Promise.reject(error)
      );
      const topic = backup && (await topicsIn(stores, { ...backup, url })).find(({ name }) => name === order.topic);
      if (topic) return { backup: { ...backup, url }, topic };
    }
    throw new KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, `no backup in ${url} has a topic ${order.topic}`);
  }

  async status(): Promise<Status & { url: string; backups: BackupSummary[] }> {
    if (!this.#isKeeper) throw new KafkaError(ErrorCode.NOT_CONTROLLER, "the controller has changed: try again");
    await this.#load();
    const { config } = this.context;
    const state = this.#keeper.state!;
    return {
      ...{ url: repositoryUrl(config, state)!, intervalMs: config.get("backup.interval.ms"), backups: state.backups },
      ageMs: state.backups.length > 0 ? this.#ageMs : -1,
      running: Array.from(this.#running, ([progress, what]) => progressText(what, progress)),
      problems: [
        ...this.#problems.values(),
        ...state.lost.length > 0 ? [`${counted(state.lost.length, "object")} missing or damaged`] : [],
      ],
    };
  }

  get #ageMs(): number {
    return Math.max(0, this.context.clock.wallMs() - this.#keeper.state!.currentMs);
  }

  *metrics(): Iterable<Metric> {
    const { config } = this.context;
    const { failures, uploadedBytes, deletedObjects } = this.#counts;
    yield counter("kaas_backup_failures_total", "Backups and sweeps that have failed.", failures);
    yield counter("kaas_backup_uploaded_bytes_total", "Bytes that backups have uploaded.", uploadedBytes);
    yield counter("kaas_backup_deleted_objects_total", "Objects that sweeps have deleted.", deletedObjects);
    if (!this.#isLoaded || config.get("backup.url") === null) return;
    const { backups, lost } = this.#keeper.state!;
    yield gauge("kaas_backup_age_seconds", "Time since the backup last equalled the cluster.", this.#ageMs / 1000);
    yield gauge(
      "kaas_backup_interval_seconds",
      "The setting backup.interval.ms.",
      config.get("backup.interval.ms") / 1000,
    );
    yield gauge("kaas_backup_bytes", "Size of the segments in the latest backup.", backups.at(-1)?.bytes ?? 0);
    yield gauge("kaas_backup_lost_objects", "Objects that were found missing or damaged.", lost.length);
  }

  async #tracked<T>(what: string, work: (shared: SharedProgress) => Promise<T>, progress?: Progress): Promise<T> {
    const shared = new SharedProgress();
    const reports = repeat(this.context.clock, PROGRESS_MS, () => progress?.(progressText(what, shared)));
    this.#running.set(shared, what);
    return await work(shared).finally(() => {
      reports.cancel();
      this.#running.delete(shared);
    });
  }

  /** Counts a failure of `work`, and logs the first of a series. */
  async #reporting<T>(task: "backup" | "backup sweep", work: Promise<T>): Promise<T> {
    const { logger } = this.context;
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
