/**
 * The partitions that this broker leads. Each is opened on first use, or just before; see `Partitions.#openAhead`.
 *
 * States:
 * - *unopened*: only the name and leader epoch are known; no file is open.
 * - *opening*: the takeover is running. Requests wait briefly, then get a retriable error.
 * - *leading*: requests are served.
 * - *stalled*: a write or fsync failed. Reads continue, appends are rejected, and the controller is asked for a new
 *   leader epoch, on this broker or another.
 * - *closed*: relinquished or abandoned.
 *
 * A failed takeover is retried on a later request, until its epoch is released. Each leader epoch gets a new object,
 * which opens after the previous one has closed. Only this module calls the log's takeover, relinquish and abandon.
 */
import { repairAdviceAt } from "../../base/advice.ts";
import { mapLimited } from "../../base/async/map_limited.ts";
import { unlessHung } from "../../base/async/unless_hung.ts";
import { type Clock, finishesWithin } from "../../base/clock.ts";
import { ErrorCode } from "../../base/errors.ts";
import type { Logger } from "../../base/observability/logger.ts";
import type { NamedTimings } from "../../base/observability/timings.ts";
import type { OffsetRange } from "../../base/offset_range.ts";
import type { DataFolders } from "../../cluster/topics/data_folders.ts";
import type { CommitBarrier } from "../../storage/commit_barrier.ts";
import type { HealingOptions } from "../../storage/image/healing.ts";
import type { LogConfig } from "../../storage/log/log_config.ts";
import type { LogBackup } from "../../storage/log/log_damage.ts";
import type { WalAccess } from "../../storage/log/log_wal.ts";
import type { FolderResources } from "../../storage/log/resources.ts";
import { PartitionLog } from "../../storage/partition_log.ts";
import { type Handover, LEADER_ROLE } from "../../storage/takeover/takeover.ts";
import { closedSize } from "../../storage/unopened_log.ts";
import { folderOf } from "../../volume/disk/atomic_replace.ts";
import { type Disk, DiskError, ignoreDiskError, isGone } from "../../volume/disk/disk.ts";
import { Fence, FencedError } from "../../volume/fence.ts";
import type { FolderSpace } from "../../volume/isolation/folder_space.ts";
import type { GuardedDisk } from "../../volume/isolation/guarded_disk.ts";
import { DeferredCheckpoints } from "./deferred_checkpoints.ts";
import { PartitionChanges } from "./partition_changes.ts";
import type { PartitionStates, PartitionStatus } from "./partition_states.ts";
import type { LogPhase, PartitionWatcher, ReadablePartition } from "./readable_partition.ts";
import type { WriteAheadLogs } from "./write_ahead_logs.ts";

/** How long a request waits for a partition to open before it gets a retriable error. */
const OPEN_TIMEOUT_MS = 400;
/**
 * The timeout for a new partition, which has nothing to recover, so only a busy machine makes it slow. Measured from
 * the oldest open in progress, so that waits for many hung partitions do not add up.
 */
const FIRST_OPEN_TIMEOUT_MS = 5000;
/** Minimum time between takeover attempts, after a failure or a stall. */
const RETRY_AFTER_MS = 2000;
/** A burst is this many partitions opened by requests, each within {@link BURST_GAP_MS} of the previous one. */
const BURST_OPENS = 8;
const BURST_GAP_MS = 1000;
/** How many following partitions are opened ahead. Opening ahead also stops at this many opens in progress. */
const OPENED_AHEAD = 32;
const RELINQUISHED_AT_ONCE = 16;

export interface PartitionsOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Resource limits shared by all logs. */
  readonly resources?: FolderResources;
  /** If absent, each partition syncs by itself. */
  readonly wals?: Pick<WriteAheadLogs, "in">;
  /** Knows which partitions are hung and which data folders are full. */
  readonly guardedDisk?: Pick<GuardedDisk, "isHung" | "spaceAt">;
  /** The data folders, if there may be more than one. */
  readonly folders?: DataFolders | undefined;
  /** Returns a topic's current log settings. */
  logConfigOf(topic: string): LogConfig;
  /** The leader epoch of a partition that was just created. Default: 0. */
  readonly firstLeaderEpoch?: number;
  /** Returns whether the folder still belongs to this topic id; the topic may be recreated. @throws {DiskError} */
  isPresent?(topic: string, topicId: string): Promise<boolean>;
  /** Records state changes. */
  readonly states?: PartitionStates;
  /** Records the time of each step of opening and closing a log. */
  readonly steps?: NamedTimings;
  /** The broker's barrier. Without a session, the broker leads nothing. */
  readonly barrier?: CommitBarrier | undefined;
  /** Called when the partition needs a new leader epoch. Repeated periodically while requests for it arrive. */
  onStalled?(partition: Partition): void;
  /** Set if the cluster has backups. */
  readonly backup?: PartitionsBackup | undefined;
}

/** See `LogBackup`. */
export interface PartitionsBackup {
  /** @throws {DiskError} */
  offsetsOf(topicId: string, index: number): Promise<OffsetRange | undefined>;
  /** The partitions that wait for {@link Partition.heal}. */
  readonly suspects: Set<Partition>;
  readonly changes: PartitionChanges<Partition>;
}

/** What the partitions of a broker share. */
interface SharedOptions extends PartitionsOptions {
  /** When each open in progress began, in monotonic ms; oldest first. */
  readonly openings: Map<Partition, number>;
  readonly checkpoints: DeferredCheckpoints;
  /** Called when a request has started to open a log. */
  onFirstUse(partition: Partition): void;
}

/** One partition, led by this broker from `leaderEpoch` on. */
export class Partition implements ReadablePartition {
  readonly topic: string;
  /** Distinguishes topics of the same name; null skips that check. */
  readonly topicId: string | null;
  readonly index: number;
  /** The partition's path in the home folder; see {@link located}. */
  readonly folder: string;
  /** The epoch under which this broker leads the partition. */
  readonly leaderEpoch: number;
  /** Bytes appended through this object, readable or not yet. */
  appendedBytes = 0;
  /** Bytes handed to consumers through this object. */
  fetchedBytes = 0;
  /** Lower bound of the appended bytes that consumers can read. */
  readableBytes = 0;
  /** `appendedBytes` when the high watermark last advanced. The next advance covers all of them. */
  #appendedAtMove = 0;
  /** The space of its data folder, once it has been opened. */
  space: FolderSpace | null = null;
  /** Whether the last attempt to open it has failed. */
  failedToOpen = false;
  /** Set before the epoch is released to the controller. Prevents opening, since another broker may then lead. */
  isReleased = false;
  /** When the partition stopped serving, in wall-clock ms. */
  closedMs: number | undefined;
  /** Set if the partition comes from another broker, and called when the log has been opened. */
  onOpen: (() => void) | null = null;
  /** Set if the partition was handed over to this broker. Only the first attempt to open the log uses it. */
  handover: Handover | undefined;
  /** The paths of the segments in which a takeover or the background verification has found damage. */
  readonly damagedSegments = new Set<string>();
  #stepStartMs = 0;
  #log: PartitionLog | null = null;
  /** The log once it is being closed. */
  #closingLog: PartitionLog | null = null;
  #directory: string | null = null;
  /** The cached size of the unopened partition, whose files do not change. */
  #unopenedBytes: number | null = null;
  #opening: Promise<PartitionLog | ErrorCode> | null = null;
  #closed = false;
  #isLeaving = false;
  #retryAtMs = -Infinity;
  readonly #watchers = new Set<PartitionWatcher>();

  /** @param isFree resolves when this process has closed its previous instance of the partition */
  constructor(
    private readonly options: SharedOptions,
    { topic, topicId, index, folder, leaderEpoch }: Pick<
      Partition,
      "topic" | "topicId" | "index" | "folder" | "leaderEpoch"
    >,
    private readonly isFree: Promise<void>,
  ) {
    this.topic = topic;
    this.topicId = topicId;
    this.index = index;
    this.folder = folder;
    this.leaderEpoch = leaderEpoch;
    this.#recordUnlessStalled("leading", `assigned to this broker under epoch ${leaderEpoch}; opens on first use`);
  }

  /** Records a state, unless stalled: that state stays through all retries until an open succeeds. */
  #recordUnlessStalled(state: PartitionStatus, why: string): void {
    if (this.options.states?.of(this.topic, this.index).state !== "stalled") this.#record(state, why);
  }

  #record(state: PartitionStatus, why: string): void {
    this.options.states?.record(this.topic, this.index, state, why);
  }

  /** Records a stall that no request has hit yet. */
  recordStall(): void {
    const stalled = this.#closed ? null : this.#log?.stalled ?? null;
    if (stalled !== null && stalled.kind !== "healed") this.#record("stalled", stalled.message);
  }

  /** Returns the path of its files; cached, since only the leader moves them. @throws {DiskError} if unavailable */
  async located(): Promise<string> {
    if (this.#directory !== null || this.topicId === null) return this.#directory ?? this.folder;
    const location = await this.options.folders?.locate(this.folder, this.topicId);
    return this.#directory ??= location?.directory ?? this.folder;
  }

  /** Fences the partition's directory. Returns null if the partition was closed or released, or its topic is gone. */
  async #acquire(): Promise<Fence | null> {
    const { options: { disk, folders }, folder, topicId } = this;
    if (this.#closed || this.isReleased) return null;
    const leader = {
      role: LEADER_ROLE,
      epoch: this.leaderEpoch,
      topicId: topicId ?? "",
      verify: () => this.#isWanted(),
    };
    const acquire = () =>
      folders === undefined || topicId === null
        ? Fence.acquire(disk, folder, leader)
        : folders.acquire(folder, leader, (directory) => this.#directory = directory);
    try {
      return await acquire();
    } catch (error) {
      if (!isGone(error)) throw error;
      // A cached name may have led into the folder of a deleted topic. Checking the topic id has refreshed the cache.
      if (!await this.#isWanted()) return null;
      return await acquire().catch((error) => {
        const lacksFolder = error instanceof DiskError && error.kind === "not-found" &&
          error.operation === "make folder";
        if (lacksFolder) {
          error.message = `${folderOf(error.path)} is missing: put it back, or ${repairAdviceAt(folder)}`;
        }
        throw error;
      });
    }
  }

  get state(): LogPhase {
    if (this.#closed) return "closed";
    if (this.#opening !== null) return "opening";
    if (this.#log === null) return "unopened";
    return this.#log.stalled === null ? "leading" : "stalled";
  }

  /** Whether another broker may have appended past this log's end. A log stalled on a full disk keeps its leader. */
  get mayBeBehind(): boolean {
    const kind = this.#log?.stalled?.kind;
    return kind === "superseded" || kind === "gone" || (kind !== undefined && kind !== "no-space" && this.isReleased);
  }

  /** The log if it is open, without opening it. */
  get openLog(): PartitionLog | null {
    return this.#log;
  }

  /** The log if it is open and healthy. A shortcut to {@link log}, for callers that have checked the session. */
  get servingLog(): PartitionLog | null {
    return this.#closed || this.#log?.stalled !== null || this.isHung ? null : this.#log;
  }

  /**
   * Returns the log, opening it if needed; synchronously if it is already open. Errors: NOT_LEADER_OR_FOLLOWER while
   * opening or after closing, KAFKA_STORAGE_ERROR if it could not be opened or is hung.
   * @param user background work does not suggest that other partitions are about to be used
   */
  log(user: "request" | "background" = "request"): PartitionLog | ErrorCode | Promise<PartitionLog | ErrorCode> {
    const mayLead = !this.#closed && (this.options.barrier?.confirmSession() ?? true);
    if (mayLead === false) return ErrorCode.NOT_LEADER_OR_FOLLOWER;
    if (mayLead !== true) return mayLead.then(() => this.log(user));
    if (this.isHung) return ErrorCode.KAFKA_STORAGE_ERROR;
    if (this.#log !== null) {
      if (this.#log.stalled !== null) this.#reportStall();
      return this.#log;
    }
    if (this.#opening === null) {
      if (this.isReleased || this.options.clock.monotonicMs() < this.#retryAtMs) return ErrorCode.KAFKA_STORAGE_ERROR;
      this.options.openings.set(this, this.options.clock.monotonicMs());
      this.#opening = this.#open().finally(() => {
        this.#opening = null;
        this.options.openings.delete(this);
      });
      if (user === "request") this.options.onFirstUse(this);
    }
    const timeoutMs = this.#openTimeoutMs();
    return timeoutMs > 0 ? this.#openedWithin(this.#opening, timeoutMs) : ErrorCode.NOT_LEADER_OR_FOLLOWER;
  }

  #openTimeoutMs(): number {
    const nowMs = this.options.clock.monotonicMs();
    const [oldestMs] = this.options.openings.values();
    // Wait only early in an open, or a request that names many slow partitions would wait for each in turn.
    const timeoutMs = nowMs < this.#retryAtMs ? OPEN_TIMEOUT_MS : 0;
    const isNew = this.leaderEpoch === (this.options.firstLeaderEpoch ?? 0);
    return isNew ? Math.max(timeoutMs, oldestMs + FIRST_OPEN_TIMEOUT_MS - nowMs) : timeoutMs;
  }

  /** Opens the log if needed. Resolves when it is open, the attempt has failed, or it is hung. */
  async opened(): Promise<void> {
    await this.log("background");
    if (this.#opening !== null) await this.unlessHung(this.#opening);
  }

  /** Returns the bytes of its live segments, without opening it. @throws {DiskError} */
  async sizeBytes(): Promise<number> {
    const known = this.#log?.sizeBytes ?? (this.state === "unopened" ? this.#unopenedBytes : null);
    if (known !== null) return known;
    return this.#unopenedBytes = await closedSize(this.options.disk, await this.located());
  }

  /** Whether an operation on its files has not returned for the session timeout. */
  get isHung(): boolean {
    return this.options.guardedDisk?.isHung(this.#directory ?? this.folder) === true;
  }

  /** Waits for `work`. Resolves to false if the partition is hung, so that the caller can continue with others. */
  unlessHung(work: Promise<unknown>): Promise<boolean> {
    return unlessHung(this.options.clock, () => this.isHung, work);
  }

  watch(watcher: PartitionWatcher): void {
    this.#watchers.add(watcher);
  }

  unwatch(watcher: PartitionWatcher): void {
    this.#watchers.delete(watcher);
  }

  /** See {@link PartitionChanges.lagMs}; 0 without backups. */
  get backupLagMs(): number {
    return this.options.backup?.changes.lagMs(this) ?? 0;
  }

  /** The segments in which damage is known, whoever has found it. */
  get damagedSegmentCount(): number {
    return new Set([...this.damagedSegments, ...this.#log?.segmentsBeyondRepair ?? []]).size;
  }

  /** Notes that the background verification has found damage in a .log file. */
  markDamaged(path: string): void {
    this.damagedSegments.add(path);
    this.#log?.markDamaged(new Set([path]));
    this.options.backup?.suspects.add(this);
  }

  /** See {@link PartitionLog.heal}. A healed log is opened again under the next leader epoch. @throws {DiskError} */
  async heal(options: HealingOptions): Promise<string[]> {
    try {
      return await this.#log?.heal(options) ?? [];
    } finally {
      if (this.state === "stalled" && !this.isReleased) this.options.onStalled?.(this);
    }
  }

  /** Hands the new settings to the log, if it is open. */
  applyConfig(config: LogConfig): void {
    this.#log?.applyConfig(config);
  }

  /** The log's durable offset once closing has begun; undefined if the log was never opened. */
  get syncedOffset(): number | undefined {
    return this.#closingLog?.durableOffset;
  }

  /** Whether the partition is moving here from another broker, and is not open yet. */
  get isArriving(): boolean {
    return this.onOpen !== null;
  }

  /** Whether leadership is ending, or has ended. */
  get isLeaving(): boolean {
    return this.#isLeaving || this.#closed;
  }

  /**
   * Gives up leadership cleanly: makes all accepted records durable, writes the side files, closes all handles.
   * @param hasSuccessor whether another broker waits to open it
   */
  async relinquish({ hasSuccessor = false } = {}): Promise<void> {
    this.#isLeaving = true;
    if (this.isArriving && await this.#hasStaleSideFiles()) await this.opened();
    this.#record("relinquishing", "another broker takes over");
    // Do the slow I/O while still serving, so that the close is short.
    if (hasSuccessor) await this.#log?.prepareHandover();
    await this.#log?.flush();
    try {
      await this.#close(async (log) => await log.relinquish());
      this.#record("follower", `closed cleanly under epoch ${this.leaderEpoch}`);
    } catch (error) {
      this.#record("follower", `closed uncleanly: ${error instanceof Error ? error.message : error}`);
      throw error;
    }
  }

  /** Whether the former leader has left the manifest and the producer snapshot to a takeover, by a handover or a crash. */
  async #hasStaleSideFiles(): Promise<boolean> {
    if (this.handover !== undefined || this.state === "opening") return true;
    const entries = await this.located().then((directory) => this.options.disk.list(directory)).catch(ignoreDiskError);
    return Fence.ownerEpoch(entries ?? [], LEADER_ROLE) !== null;
  }

  /** Closes all handles without writing, because leadership was lost or the topic was deleted. */
  async abandon(): Promise<void> {
    if (!this.#closed) this.#recordUnlessStalled("abandoned", "no longer led by this broker: closed without writing");
    await this.#close((log) => log.abandon());
  }

  async #close(end: (log: PartitionLog) => void | Promise<void>): Promise<void> {
    this.#closed = true;
    this.closedMs ??= this.options.clock.wallMs();
    await this.#opening;
    this.#stepStartMs = this.options.clock.monotonicMs();
    // Abandoning must also end a relinquish in progress. Otherwise its last sync could be acknowledged in a later session.
    const log = this.#closingLog ??= this.#log;
    this.#log = null;
    try {
      if (log !== null) await end(log);
    } finally {
      this.#wake();
    }
  }

  #wake(): void {
    this.options.backup?.changes.add(this);
    for (const watcher of this.#watchers) watcher.partitionChanged(this);
  }

  /**
   * Reports a stall, which never clears under the same leader epoch. A takeover under the next epoch trusts only synced
   * data, so it is safe whatever the cause. While the cause persists, it fails or stalls again.
   */
  #reportStall(): void {
    const nowMs = this.options.clock.monotonicMs();
    if (nowMs < this.#retryAtMs) return;
    this.#retryAtMs = nowMs + RETRY_AFTER_MS;
    this.recordStall();
    this.options.onStalled?.(this);
  }

  async #open(): Promise<PartitionLog | ErrorCode> {
    const { clock, logger } = this.options;
    this.#retryAtMs = clock.monotonicMs() + RETRY_AFTER_MS;
    this.#recordUnlessStalled("opening", `being taken over under epoch ${this.leaderEpoch}`);
    try {
      const { handover } = this;
      this.handover = undefined;
      await this.isFree;
      this.#stepStartMs = clock.monotonicMs();
      const fence = await this.#acquire();
      if (fence === null) return ErrorCode.NOT_LEADER_OR_FOLLOWER;
      const directory = this.#directory = fence.folder;
      const log = await PartitionLog.open(fence, {
        leaderEpoch: this.leaderEpoch,
        config: this.options.logConfigOf(this.topic),
        clock,
        logger,
        resources: this.options.resources?.at(directory),
        handover,
        defersCheckpoint: true,
        backup: this.#logBackup(),
        walAccess: this.#walAccess(directory),
        barrier: this.options.barrier,
        onStep: (step) => this.#stepStartMs = this.options.steps?.of(step).recordSince(this.#stepStartMs) ?? 0,
        onRecovering: () =>
          this.#recordUnlessStalled("recovering", "scanning the log from the previous leader's last checkpoint"),
      });
      if (this.#closed || this.isReleased) {
        await log.abandon();
        return ErrorCode.NOT_LEADER_OR_FOLLOWER;
      }
      let { highWatermark } = log;
      log.onHighWatermark(() => {
        if (log.highWatermark === highWatermark) return this.#wake();
        highWatermark = log.highWatermark;
        this.readableBytes = log.highWatermark === log.logEndOffset ? this.appendedBytes : this.#appendedAtMove;
        this.#appendedAtMove = this.appendedBytes;
        this.#wake();
      });
      this.#log = log;
      if (log.logEndOffset > 0) {
        this.options.checkpoints.add(() => this.unlessHung(log.checkpoint()));
      }
      // The settings may have changed during the takeover.
      log.applyConfig(this.options.logConfigOf(this.topic));
      this.space = this.options.guardedDisk?.spaceAt(directory) ?? null;
      log.markDamaged(this.damagedSegments);
      const { scannedBytes, damages } = log.report;
      for (const { durable, segment } of damages) if (durable) this.damagedSegments.add(`${directory}/${segment}.log`);
      this.#record("leading", `open under epoch ${this.leaderEpoch}; ${scannedBytes} bytes were read to recover it`);
      this.failedToOpen = false;
      this.onOpen?.();
      this.onOpen = null;
      return log;
    } catch (error) {
      // Never rethrow: a rejected open would fail every later attempt to close the partition.
      if (!(error instanceof DiskError)) reportError(error);
      const isDeleted = error instanceof FencedError && !await this.#isPresent().catch(() => true);
      if (isDeleted) return ErrorCode.NOT_LEADER_OR_FOLLOWER;
      logger.error("cannot open partition", { topic: this.topic, partition: this.index, error: String(error) });
      this.failedToOpen = true;
      this.#record("stalled", `cannot be opened: ${(error as Error).message}`);
      if (!this.#closed) this.options.onStalled?.(this);
      return ErrorCode.KAFKA_STORAGE_ERROR;
    }
  }

  #walAccess(directory: string): WalAccess | undefined {
    const { topic, topicId, index } = this;
    const wal = this.options.wals?.in(folderOf(folderOf(directory)));
    return wal && topicId !== null ? { wal, label: { topic, topicId, index } } : undefined;
  }

  #logBackup(): LogBackup | undefined {
    const { options: { backup }, topicId } = this;
    if (backup === undefined || topicId === null) return undefined;
    return {
      offsets: () => backup.offsetsOf(topicId, this.index),
      onSuspect: () => backup.suspects.add(this),
      onSharesChanged: () => backup.changes.add(this),
    };
  }

  /** Returns whether the folder is still this topic's, and the partition has not been closed or released meanwhile. */
  async #isWanted(): Promise<boolean> {
    if (this.#closed) return false;
    return await this.#isPresent() && !this.#closed && !this.isReleased;
  }

  async #isPresent(): Promise<boolean> {
    return this.topicId === null || await this.options.isPresent?.(this.topic, this.topicId) !== false;
  }

  async #openedWithin(
    opening: Promise<PartitionLog | ErrorCode>,
    timeoutMs: number,
  ): Promise<PartitionLog | ErrorCode> {
    const isOpen = await finishesWithin(this.options.clock, timeoutMs, opening);
    return isOpen ? await opening : ErrorCode.NOT_LEADER_OR_FOLLOWER;
  }
}

/** All partitions that this broker leads, by topic and index. */
export class Partitions {
  /** Bytes that the background verification has read. */
  verifiedBytes = 0;
  readonly #topics = new Map<string, Map<number, Partition>>();
  /** Partitions being closed, by topic and index. */
  readonly #closing = new Map<string, Promise<void>>();
  #burst = { opens: 0, lastMs: -Infinity };
  readonly #shared: SharedOptions;

  constructor(private readonly options: PartitionsOptions) {
    const checkpoints = new DeferredCheckpoints(options.clock);
    this.#shared = { ...options, openings: new Map(), checkpoints, onFirstUse: this.#openAhead };
  }

  get(topic: string, index: number): Partition | undefined {
    return this.#topics.get(topic)?.get(index);
  }

  /** Returns the partitions of a topic, in no particular order. */
  ofTopic(topic: string): Iterable<Partition> {
    return this.#topics.get(topic)?.values() ?? [];
  }

  /** Returns the topics of which this broker leads a partition. */
  topics(): string[] {
    return [...this.#topics.keys()];
  }

  *all(): Iterable<Partition> {
    for (const partitions of this.#topics.values()) yield* partitions.values();
  }

  /**
   * Starts leading a partition, without opening it yet. `folder` is its path in the home folder. Any previous instance
   * in this process is closed without writing.
   */
  lead(
    topic: string,
    index: number,
    folder: string,
    leaderEpoch: number,
    topicId: string | null = null,
  ): Partition {
    const isFree = this.drop(topic, index);
    let partitions = this.#topics.get(topic);
    if (partitions === undefined) this.#topics.set(topic, partitions = new Map());
    const partition = new Partition(this.#shared, { topic, topicId, index, folder, leaderEpoch }, isFree);
    this.options.backup?.changes.lead(partition);
    partitions.set(index, partition);
    return partition;
  }

  /**
   * Opens the next partitions of a topic during a burst of first uses. A connection's requests are handled in order, and
   * librdkafka sends one for each partition, so its takeovers would otherwise run one at a time. So would those of a Fetch.
   */
  readonly #openAhead = ({ topic, index }: Partition): void => {
    const nowMs = this.options.clock.monotonicMs();
    const opens = nowMs - this.#burst.lastMs > BURST_GAP_MS ? 1 : this.#burst.opens + 1;
    this.#burst = { opens, lastMs: nowMs };
    if (opens < BURST_OPENS) return;
    for (let ahead = 1; ahead <= OPENED_AHEAD && this.#shared.openings.size < OPENED_AHEAD; ahead++) {
      const next = this.get(topic, index + ahead);
      if (next?.state === "unopened" && !next.failedToOpen) void next.log("background");
    }
  };

  /**
   * Stops leading a partition: closes all handles without writing. Resolves when this close and any earlier close of
   * the partition have finished.
   */
  drop(topic: string, index: number): Promise<void> {
    const partitions = this.#topics.get(topic);
    const partition = partitions?.get(index);
    if (partition) this.options.backup?.changes.drop(partition);
    partitions?.delete(index);
    if (partitions?.size === 0) this.#topics.delete(topic);
    const key = `${topic}/${index}`;
    const before = this.#closing.get(key);
    if (partition === undefined) return before ?? Promise.resolve();
    const { states } = this.options;
    const closing = Promise.all([before, partition.abandon()]).then(() => {
      if (this.get(topic, index) === undefined) {
        states?.record(topic, index, "follower", "no longer led by this broker");
      }
    });
    this.#closing.set(key, closing);
    return closing.finally(() => {
      if (this.#closing.get(key) === closing) this.#closing.delete(key);
    });
  }

  /** Stops leading all partitions and closes them concurrently, without writing. */
  async abandonAll(): Promise<void> {
    await Promise.all([...this.all()].map((one) => one.unlessHung(this.drop(one.topic, one.index))));
  }

  /** Applies a topic's current settings to its open partitions. */
  applyConfig(topic: string): void {
    const config = this.options.logConfigOf(topic);
    for (const partition of this.ofTopic(topic)) partition.applyConfig(config);
  }

  /** Closes all partitions of a deleted topic; resolves when no handle on its files is left, except hung ones. */
  async abandonTopic(topic: string): Promise<void> {
    await Promise.all([...this.ofTopic(topic)].map((one) => one.unlessHung(this.drop(topic, one.index))));
  }

  /** Relinquishes all partitions and returns the failures. */
  async relinquishAll(): Promise<{ readonly partition: Partition; readonly error: unknown }[]> {
    const failures: { partition: Partition; error: unknown }[] = [];
    await mapLimited([...this.all()], RELINQUISHED_AT_ONCE, async (partition) => {
      try {
        if (!await partition.unlessHung(partition.relinquish())) throw new DiskError("hung", "close", partition.folder);
      } catch (error) {
        failures.push({ partition, error });
      }
    });
    this.#topics.clear();
    return failures;
  }
}
