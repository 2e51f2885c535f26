/**
 * Reserves space in a data folder for everything but new records: sessions, offsets, transaction markers and takeovers.
 *
 * Producers are refused in two states:
 * - *Low*: the reported free space has shrunk to the reserve. It is measured every second, or sooner, while records
 *   arrive.
 * - *Exhausted*: an operation found no space, whatever was reported, as with NFS quotas. The ballast is then released.
 *   This state ends only when the ballast has been written again, with room to spare.
 *
 * The *ballast* is a file that only holds space (`ballast.ts`). A broker accepts records only while it has its ballast,
 * so new records cannot fill the space that the last broker releases. The ballast grows by what a replay of the
 * write-ahead log would need. A broker that is down cannot release its ballast, so its successors do.
 */

import { Mutex } from "../../base/async/mutex.ts";
import { Backoff } from "../../base/async/retry.ts";
import { settleAll } from "../../base/async/settle_all.ts";
import { type Clock, finishesWithin, onTicks, type Timer } from "../../base/clock.ts";
import type { Logger } from "../../base/observability/logger.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { type Disk, ignoreDiskError, type VolumeSpace } from "../disk/disk.ts";
import { Ballast } from "./ballast.ts";

const MIB = 1024 * 1024;
const CHECK_INTERVAL_MS = 1000;
/** While producers are idle and not refused, free space is measured only once in this many checks. */
const IDLE_CHECKS = 4;
/** An attempt to write the ballast may fill the folder for a moment, so failed attempts back off up to this. */
const MAX_FILL_PAUSE_MS = 16_000;
/**
 * Free space is measured again once this process has used this fraction of the space above the reserve. Other brokers
 * write to the same volume, so counting its own bytes is not enough.
 */
const REMEASURE_FRACTION = 1 / 16;
/** The extra free space, as a fraction of the reserve or ballast, needed to admit producers again. Avoids flapping. */
const RESUME_MARGIN = 1 / 4;
/** Files such as snapshots are removed if free space above the reserve is under both 1/8 of the volume and 1 GiB. */
const SHORT_FRACTION = 1 / 8;
const MAX_SHORT_BYTES = 1024 * MIB;
/**
 * Snapshots and deleted topics are removed if the free inodes fall below both 1/4 of all inodes and a million. The
 * margin is large because creating a topic takes many inodes at once.
 */
const SHORT_INODE_FRACTION = 1 / 4;
const MAX_SHORT_INODES = 1_000_000;
const MIN_SPARE_BYTES = 16 * 1024;
/** The ballast takes at most this part of a small volume. */
const MAX_BALLAST_FRACTION = 1 / 32;

export interface FolderSpaceOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly config: BrokerConfig;
  readonly folder: string;
}

/** The broker that writes records to the folder. */
export interface FolderWriter {
  readonly nodeId: number;
  /** Returns whether a node will not return, and this broker should remove that node's ballast file. */
  isRetired(nodeId: number): boolean;
  /** Returns the nodes that have no session. */
  downNodeIds(): readonly number[];
  /** Returns false if the volume was unmounted, and has left only its mount point. */
  isMounted(): Promise<boolean>;
  /** Returns the bytes that the writer has accepted but not written yet. */
  unwrittenBytes(): number;
  /** Returns how many of the unwritten bytes are acknowledged already, because the write-ahead log has them. */
  loggedBytes(): number;
  /** Resolves when the accepted bytes are durable, or their write has failed. */
  flush(): Promise<unknown>;
}

/** The space of one data folder, as one process sees it. */
export class FolderSpace {
  readonly folder: string;
  /** Why producers are refused; null if they are not. */
  refusal: string | null = null;
  /**
   * Each removes files, such as snapshots, for as long as `isShort` returns true. Called well before producers are
   * refused.
   * @throws {DiskError}
   */
  readonly reclaimers = new Set<(isShort: () => Promise<boolean>) => Promise<void>>();
  #makingRoom: Promise<void> | null = null;
  #writer: FolderWriter | null = null;
  #isLow = false;
  #isExhausted = false;
  #freeBytes = Infinity;
  #totalBytes = Infinity;
  /** Free bytes above the reserve at the last measurement, and the bytes admitted since. */
  #headroomBytes = Infinity;
  #admittedBytes = 0;
  #inodes: VolumeSpace["inodes"];
  /** The files and folders that this process has created since the last measurement. */
  #createdCount = 0;
  #measuring: Promise<void> | null = null;
  #releasing: Promise<void> | null = null;
  readonly #ballastMutex = new Mutex();
  /**
   * The peak of `loggedBytes()` since the folder was last exhausted. The ballast is larger by this much, so that a
   * successor has room to replay the write-ahead log.
   */
  #replayBytes = 0;
  /** With more logged bytes than this, the ballast grows at once, since a burst could outrun the periodic check. */
  #growAtBytes = Infinity;
  #fillAtMs = -Infinity;
  readonly #fillBackoff = new Backoff({ minMs: CHECK_INTERVAL_MS, maxMs: MAX_FILL_PAUSE_MS });
  #timer: Timer | null = null;
  readonly #stopping = new AbortController();

  constructor(private readonly options: FolderSpaceOptions) {
    this.folder = options.folder;
  }

  /** The last measurement; null if the volume reported no size. */
  get size(): { readonly totalBytes: number; readonly freeBytes: number; readonly reserveBytes: number } | null {
    if (this.#freeBytes === Infinity) return null;
    const reserveBytes = Math.ceil(reserveOf(this.options.config, this.#totalBytes));
    return { totalBytes: this.#totalBytes, freeBytes: this.#freeBytes, reserveBytes };
  }

  /** The bytes that are left for records. */
  get roomBytes(): number {
    return this.refusal === null ? this.#headroomBytes - this.#admittedBytes : 0;
  }

  /** Whether a write has failed with ENOSPC, and the ballast has not been rewritten since. */
  get isExhausted(): boolean {
    return this.#isExhausted;
  }

  /** Starts measuring, and keeps a ballast for `writer`. Waits briefly to learn whether the folder is full. */
  async start(writer: FolderWriter): Promise<void> {
    const { disk, clock, folder } = this.options;
    const ballast = Ballast.of(disk, folder, writer.nodeId);
    this.#writer = writer;
    let checks = 0;
    const isDue = () => ++checks % IDLE_CHECKS === 0 || this.#admittedBytes > 0 || this.refusal !== null;
    this.#timer = onTicks(clock, CHECK_INTERVAL_MS, () => isDue() && this.#measure().then(() => this.#resizeBallast()));
    const first = this.#measure().then(async () => {
      const wasFull = await ballast.size().catch(ignoreDiskError) === 0;
      const resizing = this.#resizeBallast();
      await Ballast.removeRetired(disk, folder, writer.isRetired).catch(ignoreDiskError);
      if (wasFull) await resizing;
    });
    await finishesWithin(clock, CHECK_INTERVAL_MS, first);
  }

  /** Stops, and waits briefly for the ballast to be closed. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    this.#timer?.cancel();
    const idle = Promise.all([this.#measuring, this.#makingRoom, this.#ballastMutex.settled]);
    await finishesWithin(this.options.clock, CHECK_INTERVAL_MS, idle);
  }

  /** Counts a producer's batch. Returns null if it may be appended, otherwise {@link refusal}. */
  admit(bytes: number): string | null {
    if (this.refusal !== null) return this.refusal;
    if (this.#admittedBytes + bytes > this.#headroomBytes) {
      this.#isLow = true;
      this.#publish();
      return this.refusal;
    }
    if (this.#admittedBytes > this.#headroomBytes * REMEASURE_FRACTION) void this.#measure();
    this.#admittedBytes += bytes;
    if (this.#writer && this.#writer.loggedBytes() > this.#growAtBytes && this.#ballastMutex.isIdle) {
      void this.#resizeBallast();
    }
    return null;
  }

  /** Counts a new file or folder. */
  created(): void {
    if (++this.#createdCount > (this.#inodes?.free ?? Infinity) * REMEASURE_FRACTION) void this.#measure();
  }

  /** Records that an operation found no space. Resolves when the ballasts have been released, if there are any. */
  exhausted(): Promise<void> {
    if (this.#writer !== null) {
      this.#isExhausted = true;
      this.#publish();
    }
    return this.#releasing ??= this.#ballastMutex.run(() => this.#release()).catch(ignoreDiskError)
      .finally(() => this.#releasing = null);
  }

  async #release(): Promise<void> {
    const { disk, clock, config, folder } = this.options;
    const writer = this.#writer;
    // Release any broker's ballast: a controller has none, and a starting broker does not know its node id yet.
    if (writer === null) return await (await Ballast.any(disk, folder))?.release();
    const candidates = [...new Set([writer.nodeId, ...writer.downNodeIds()])].map((id) => Ballast.of(disk, folder, id));
    const sizes = await settleAll(candidates.map((ballast) => ballast.size()));
    const ballasts = candidates.filter((_, at) => sizes[at]);
    if (ballasts.length === 0) return;
    // Flush first, so that records still waiting to be written cannot fill the space that the release frees.
    await finishesWithin(clock, config.get("broker.session.timeout.ms") / 4, writer.flush());
    for (const ballast of ballasts) await ballast.release();
  }

  /** Resizes the ballast to its configured size, if there is room. */
  #resizeBallast(): Promise<void> {
    const ballast = Ballast.of(this.options.disk, this.folder, this.#writer!.nodeId);
    return this.#ballastMutex.run(() => this.#resize(ballast)).catch(ignoreDiskError);
  }

  async #resize(ballast: Ballast): Promise<void> {
    const { clock, config } = this.options;
    const { signal } = this.#stopping;
    if (signal.aborted) return;
    const size = await ballast.size();
    if (size === 0) this.#isExhausted = true;
    this.#publish();
    const ofBroker = Math.min(config.get("log.dir.ballast.bytes"), this.#totalBytes * MAX_BALLAST_FRACTION);
    const loggedBytes = ofBroker > 0 ? this.#writer!.loggedBytes() : 0;
    this.#replayBytes = this.#isExhausted ? 0 : Math.max(this.#replayBytes, loggedBytes);
    const ofWorker = Math.floor(ofBroker / config.workers);
    const wanted = ofWorker + this.#replayBytes;
    this.#growAtBytes = this.#replayBytes + (ofWorker > 0 ? ofWorker / 4 : Infinity);
    // Do not resize for a small difference: `wanted` depends on the volume's size, which varies on some file systems.
    // The tolerance excludes `#replayBytes`, so the ballast always holds enough for replaying the write-ahead log.
    const isRight = !this.#isExhausted && Math.abs((size ?? 0) - wanted) <= ofWorker / 8;
    if (isRight || this.#freeBytes < 2 * wanted || clock.monotonicMs() < this.#fillAtMs) return;
    this.#fillAtMs = clock.monotonicMs() + this.#fillBackoff.nextMs();
    if (!await this.#writer?.isMounted()) return;
    const spareBytes = this.#isExhausted ? Math.max(MIN_SPARE_BYTES, Math.floor(wanted * RESUME_MARGIN)) : 0;
    await ballast.fill(wanted, spareBytes, signal);
    if (this.#releasing !== null || signal.aborted) return;
    this.#fillAtMs = -Infinity;
    this.#fillBackoff.reset();
    this.#isExhausted = false;
    this.#publish();
  }

  #measure(): Promise<void> {
    return this.#measuring ??= this.#readSpace().finally(() => this.#measuring = null);
  }

  async #readSpace(): Promise<void> {
    const { disk, config, folder } = this.options;
    const admittedBytes = this.#admittedBytes;
    const unwrittenBytes = this.#writer?.unwrittenBytes() ?? 0;
    this.#createdCount = 0;
    const space = await disk.space(folder).catch(ignoreDiskError);
    this.#inodes = space?.inodes;
    const isKnown = space !== undefined && space.totalBytes > 0;
    const reserveBytes = isKnown ? reserveOf(config, space.totalBytes) : 0;
    if (isKnown) this.#totalBytes = space.totalBytes;
    this.#freeBytes = isKnown ? space.freeBytes : Infinity;
    this.#admittedBytes -= admittedBytes;
    this.#headroomBytes = this.#freeBytes - unwrittenBytes - reserveBytes;
    this.#isLow = this.#headroomBytes <= (this.#isLow ? Math.min(reserveBytes * RESUME_MARGIN, 64 * MIB) : 0);
    this.#publish();
    if (!this.isShort || this.#stopping.signal.aborted) return;
    this.#makingRoom ??= this.#makeRoom().finally(() => this.#makingRoom = null);
  }

  async #makeRoom(): Promise<void> {
    for (const reclaim of this.reclaimers) await reclaim(() => this.#isStillShort()).catch(ignoreDiskError);
  }

  /**
   * Returns whether more space must be freed. If the folder is exhausted, tries to write the ballast first: under a
   * quota, the reported free space does not show whether there is room again.
   */
  async #isStillShort(): Promise<boolean> {
    await this.#measure();
    if (this.#isExhausted) {
      this.#fillAtMs = -Infinity;
      this.#fillBackoff.reset();
      await this.#resizeBallast();
    }
    return this.isShort && !this.#stopping.signal.aborted;
  }

  /** Whether the folder is full, or so close to it that room is being made. */
  get isShort(): boolean {
    const { free = Infinity, total = 0 } = this.#inodes ?? {};
    return this.refusal !== null ||
      this.#headroomBytes < shortBytes(this.#totalBytes) ||
      free < Math.min(MAX_SHORT_INODES, total * SHORT_INODE_FRACTION);
  }

  #publish(): void {
    const { logger, folder } = this.options;
    const reason = this.#isExhausted
      ? "a write failed for lack of space"
      : this.#isLow
      ? "only the reserved space is left"
      : null;
    const refusal = reason && `data folder ${folder} is full: ${reason}`;
    if (refusal === this.refusal) return;
    this.refusal = refusal;
    if (reason === null) logger.info("data folder has free space again", { folder });
    else {
      const free = { freeBytes: this.#freeBytes, freeInodes: this.#inodes?.free };
      logger.error("data folder is full: refusing producers", { folder, reason, ...free });
    }
  }
}

/** Returns the free space below which snapshots and deleted topics are removed to make room. */
export function keptFreeBytes(config: BrokerConfig, totalBytes: number): number {
  return reserveOf(config, totalBytes) + shortBytes(totalBytes);
}

function shortBytes(totalBytes: number): number {
  return Math.min(MAX_SHORT_BYTES, totalBytes * SHORT_FRACTION);
}

/**
 * Returns the larger of `log.dir.reserve.bytes` and `.percent`, in bytes. If neither is set: 5% of the volume, within
 * 64 MiB to 1 GiB, and never more than a quarter of the volume.
 */
export function reserveOf(config: BrokerConfig, totalBytes: number): number {
  const bytes = config.get("log.dir.reserve.bytes");
  const percent = config.get("log.dir.reserve.percent");
  if (bytes !== null || percent !== null) return Math.max(bytes ?? 0, totalBytes * (percent ?? 0) / 100);
  return Math.min(Math.max(totalBytes / 20, 64 * MIB), 1024 * MIB, totalBytes / 4);
}
