/**
 * One sync for the small commits of many logs. A session has one write-ahead log (WAL) in each data folder.
 *
 * The WAL is a redo log: an entry has the bytes that its segment will get, and their position. So writing them again
 * is harmless, whoever does so and however late. A log may thus always sync its own segment instead, and does so whenever
 * the WAL fails or hangs.
 *
 * While one file fills, the logs in the file before it are *written back* at an even pace, and that file is then
 * removed. PostgreSQL spreads its checkpoints in the same way.
 *
 * Invariants:
 * - Commits wait while they are more than {@link MAX_LEAD} of a file ahead of the write-back. That bounds the two files,
 *   and the memory that holds their records.
 * - A log that cannot be written back commits no more. Its entries alone stay, until a sweep finds them unneeded.
 */

import { mapLimited } from "../../base/async/map_limited.ts";
import { finishesWithin, whenSettled } from "../../base/clock.ts";
import { errorText } from "../../base/observability/logger.ts";
import { FULL_SIZES } from "../../config/memory_plan.ts";
import type { WalPointer } from "../../partition_state.ts";
import { DiskError, ignoreDiskError } from "../../volume/disk/disk.ts";
import { FencedError } from "../../volume/fence.ts";
import type { Platform } from "../../volume/platform.ts";
import type { HandleBudget } from "../segment/handle_budget.ts";
import type { Segment } from "../segment/segment.ts";
import type { SegmentPiece } from "./wal_entry.ts";
import { type EntriesNeeded, type LeftEntries, newId, type WalFile, WalFolder, walFolderOf } from "./wal_folder.ts";
import { WalWriter } from "./wal_writer.ts";

const MIB = 1024 * 1024;

/** When the WAL is used, and how large its files get. */
export const WAL_LIMITS = {
  /** Up to this many logs with small commits sync their own segments. */
  fewLogs: 8,
  minFileBytes: 32 * MIB,
  maxFileBytes: FULL_SIZES.walFileBytes,
};

/** The logs with small commits are counted in periods of this length. */
const PERIOD_MS = 1000;
/** Files grow with their logs, so that the rate of write-backs follows the bytes written, and not the logs. */
const FILE_BYTES_PER_LOG = 128 * 1024;
/** A file ends after this time, or later if that would mean more than 200 write-backs a second. */
const MIN_FILE_MS = 15_000;
const FILE_MS_PER_LOG = 5;
/** A file takes at most this part of the room on the volume, which the other brokers need for their write-backs too. */
const ROOM_FRACTION = 1 / 32;
const MIN_ROOM_BYTES = 16 * MIB;
const MAX_LEAD = 1 / 4;
/** The write-back aims to end when the next file is this full. */
const COMPLETION_TARGET = 0.9;
const WRITE_BACKS_AT_ONCE = 16;
/** A log gets from the end of one commit to its next within so many microtasks. */
const REQUEUE_MICROTASKS = 8;
const TICK_MS = 50;
/** A write-back that takes longer is left behind. */
const STUCK_MS = 2000;
/** The WAL gives up on an operation after this long, and is not used for as long after a failure. */
const PATIENCE_MS = 5000;

export interface WalOptions extends Platform {
  readonly dataFolder: string;
  readonly nodeId: number;
  readonly brokerEpoch: number;
  readonly handles: HandleBudget;
  readonly limits?: typeof WAL_LIMITS;
  readonly counters?: WalCounters;
  /** Returns the bytes that the volume has left for records. */
  roomBytes?(): number;
}

/** Totals for metrics. They outlive sessions. */
export class WalCounters {
  commits = 0;
  writtenBytes = 0;
  writeBacks = 0;
  failures = 0;
  /** The time for which commits have waited for the write-back, and when they last did (monotonic). */
  throttledMs = 0;
  throttledAtMs = -Infinity;
}

/** A log as the WAL sees it. */
export interface WalMember {
  readonly id: number;
  readonly label: Uint8Array;
  /** Has the log sync its segment, and call {@link WriteAheadLog.synced} if that succeeds. Never rejects. */
  writeBack(): Promise<unknown>;
}

interface QueuedPiece {
  readonly segment: Segment;
  readonly piece: SegmentPiece;
  resolve(isDurable: boolean): void;
}

export class WriteAheadLog {
  readonly #options: WalOptions;
  readonly #limits: typeof WAL_LIMITS;
  readonly #counters: WalCounters;
  readonly #walId: string;
  #folder: Promise<WalFolder> | null = null;
  /** Takes the commits; null until the WAL is needed, and after a failure. */
  #active: WalWriter | null = null;
  /** The file that is being written back, and the part of its logs that are done. */
  #former: WalWriter | null = null;
  #progress = 1;
  #lastMemberId = 0;
  #lastSequence = 0;
  /** Files up to this sequence number are left to sweeps. */
  #retiredSequence = 0;
  /** The members with entries that their segments lack, oldest first, and the first file with such entries. */
  readonly #unsynced = new Map<number, { readonly member: WalMember; readonly sequence: number }>();
  #queue = new Map<WalMember, QueuedPiece>();
  #beginning: Promise<void> | null = null;
  #committing: Promise<void> | null = null;
  #lastCommit: Promise<unknown> = Promise.resolve();
  #cycling: Promise<void> | null = null;
  #nextTick: PromiseWithResolvers<void> | null = null;
  readonly #recentMemberIds = new Set<number>();
  #periodEndMs = -Infinity;
  #crowdedUntilMs = -Infinity;
  #pausedUntilMs = -Infinity;
  /** The operations that were given up and have not returned. A new attempt would only make producers wait again. */
  #hungCount = 0;
  #isClosed = false;
  /** Whether {@link sweep} has anything to do. The files of earlier sessions count from the first sweep on. */
  hasLeftovers = false;

  constructor(options: WalOptions) {
    this.#options = options;
    this.#limits = options.limits ?? WAL_LIMITS;
    this.#counters = options.counters ?? new WalCounters();
    this.#walId = newId(options.random);
  }

  /** The size of the file that is filling, and of the file that is being written back. */
  get sizeBytes(): number {
    return (this.#active?.bytes ?? 0) + (this.#former?.bytes ?? 0);
  }

  newMemberId(): number {
    return ++this.#lastMemberId;
  }

  /** Notes that a log has a small commit. Returns whether the log should bring that commit here. */
  admits({ id }: WalMember): boolean {
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs >= this.#periodEndMs) {
      this.#periodEndMs = nowMs + PERIOD_MS;
      this.#recentMemberIds.clear();
    }
    if (this.#crowdedUntilMs <= this.#periodEndMs && this.#recentMemberIds.add(id).size > this.#limits.fewLogs) {
      this.#crowdedUntilMs = this.#periodEndMs + PERIOD_MS;
    }
    return nowMs < this.#crowdedUntilMs && this.#isUsable(nowMs);
  }

  /** Resolves to what a pointer to this WAL consists of; null if the WAL cannot be used now. */
  async address(): Promise<Pick<WalPointer, "nodeId" | "folderId" | "walId"> | null> {
    if (this.#active === null) await this.#begin();
    return this.#active && { nodeId: this.#options.nodeId, folderId: this.#active.folder.folderId, walId: this.#walId };
  }

  /**
   * Resolves to true when a piece is durable in the WAL, and to false if its log has to sync the segment. A member has
   * one commit at a time. Its pointer, and all bytes before the piece, must be durable.
   */
  commit(member: WalMember, segment: Segment, piece: SegmentPiece): Promise<boolean> {
    return new Promise((resolve) => {
      this.#queue.set(member, { segment, piece, resolve });
      this.#committing ??= this.#commitQueued();
    });
  }

  /** Fails a member's commit unless it has begun. The commit might otherwise wait for that member's own write-back. */
  withdraw(member: WalMember): void {
    this.#queue.get(member)?.resolve(false);
    this.#queue.delete(member);
  }

  /** Notes that a member's segment durably has all its entries. */
  synced({ id }: WalMember): void {
    this.#unsynced.delete(id);
  }

  /** Drops what is not needed any more from the files that this session and earlier ones have left. @throws {DiskError} */
  async sweep(areNeeded: EntriesNeeded): Promise<void> {
    this.hasLeftovers = true;
    const folder = await this.#acquireFolder();
    const isLeft = ({ walId, sequence }: WalFile) => walId !== this.#walId || sequence <= this.#retiredSequence;
    await folder.sweep(folder.files.filter(isLeft), async (entries) => {
      if (entries.walId !== this.#walId) return await areNeeded(entries);
      if (this.#areUnsynced(entries) && !await areNeeded(entries)) this.#unsynced.delete(entries.memberId);
      return this.#areUnsynced(entries);
    });
    this.hasLeftovers = folder.files.some(isLeft);
  }

  /** Ends the WAL after its logs have been closed, and removes all that is not needed. Never throws a disk error. */
  async close(areNeeded: EntriesNeeded): Promise<void> {
    await this.abandon();
    const folder = await this.#folder?.catch(ignoreDiskError);
    if (folder === undefined) return;
    await using _ = folder;
    this.#retiredSequence = Infinity;
    const obsolete = this.#unsynced.size > 0 ? [] : folder.files.filter(({ walId }) => walId === this.#walId);
    for (const file of obsolete) await folder.remove(file).catch(ignoreDiskError);
    await this.sweep(areNeeded).catch(ignoreDiskError);
  }

  /** Ends the WAL without writing, because the session is lost. Resolves when its files are closed. */
  async abandon(): Promise<void> {
    this.#isClosed = true;
    this.#tick();
    await Promise.all([this.#beginning, this.#committing]);
    await this.#cycling;
    await this.#active?.close();
    this.#active = null;
  }

  #areUnsynced({ memberId, sequence }: Pick<LeftEntries, "memberId" | "sequence">): boolean {
    return (this.#unsynced.get(memberId)?.sequence ?? Infinity) <= sequence;
  }

  #isUsable(nowMs = this.#options.clock.monotonicMs()): boolean {
    if (this.#isClosed || this.#active?.hasFailed || this.#hungCount > 0) return false;
    return nowMs >= this.#pausedUntilMs && this.#roomBytes >= MIN_ROOM_BYTES;
  }

  get #roomBytes(): number {
    return this.#options.roomBytes?.() ?? Infinity;
  }

  /** How full the active file is by its size; 1 is full. */
  get #fullness(): number {
    const { minFileBytes, maxFileBytes } = this.#limits;
    const wanted = Math.min(Math.max(this.#logCount * FILE_BYTES_PER_LOG, minFileBytes), maxFileBytes);
    return (this.#active?.bytes ?? 0) / Math.min(wanted, this.#roomBytes * ROOM_FRACTION);
  }

  get #logCount(): number {
    return Math.max(this.#active?.memberIds.size ?? 0, this.#former?.memberIds.size ?? 0);
  }

  /** Returns how far the active file is, by its size or by the time since `sinceMs`; 1 is its end. */
  #advance(sinceMs: number): number {
    const nowMs = this.#options.clock.monotonicMs();
    if (this.#active === null || !this.#isUsable(nowMs)) return Infinity;
    return Math.max(this.#fullness, (nowMs - sinceMs) / Math.max(MIN_FILE_MS, this.#logCount * FILE_MS_PER_LOG));
  }

  async #commitQueued(): Promise<void> {
    // The logs of one request arrive one after the other. Let them share the first sync.
    await null;
    while (this.#queue.size > 0) {
      if (this.#active === null) await this.#begin();
      if (this.#isAhead) await this.#attempt(this.#throttle());
      if (this.#active !== null && this.#isUsable()) await (this.#lastCommit = this.#commitTo(this.#active));
      else for (const member of this.#queue.keys()) this.withdraw(member);
      // The logs of this commit may have further batches, which would otherwise miss the next sync.
      for (let turn = 0; turn < REQUEUE_MICROTASKS; turn++) await null;
    }
    this.#committing = null;
  }

  async #commitTo(writer: WalWriter): Promise<void> {
    const added: QueuedPiece[] = [];
    const queue = this.#queue;
    // A map in V8's old generation would keep its deleted entries alive until the next major collection.
    this.#queue = new Map();
    for (const [member, queued] of queue) {
      if (!writer.hasRoom) this.#queue.set(member, queued);
      else if (writer.add(queued.segment, queued.piece, member.label)) {
        added.push(queued);
        if (!this.#unsynced.has(member.id)) this.#unsynced.set(member.id, { member, sequence: writer.file.sequence });
      } else queued.resolve(false);
    }
    if (added.length === 0) return;
    const bytesBefore = writer.bytes;
    const committing = this.#attempt(writer.commit());
    this.#cycling ??= this.#cycle();
    const isDurable = await committing !== null;
    writer.hasFailed = !isDurable;
    this.#counters.commits++;
    this.#counters.writtenBytes += writer.bytes - bytesBefore;
    for (const { resolve } of added) resolve(isDurable);
  }

  get #isAhead(): boolean {
    return this.#fullness > this.#progress + MAX_LEAD && this.#isUsable();
  }

  async #throttle(): Promise<void> {
    const { clock } = this.#options;
    const sinceMs = clock.monotonicMs();
    this.#tick();
    while (this.#isAhead) await this.#whenTicked();
    this.#counters.throttledAtMs = clock.monotonicMs();
    this.#counters.throttledMs += this.#counters.throttledAtMs - sinceMs;
  }

  /** Replaces and writes back one file after the other, until a file stays empty. */
  async #cycle(): Promise<void> {
    do {
      const writer = this.#active!;
      while (this.#advance(writer.firstCommitMs) < 1) await this.#whenTicked();
      this.#active = await this.#newWriter();
      this.#former = writer;
      this.#progress = 0;
      this.#tick();
      await this.#retire(writer);
      this.#former = null;
    } while (this.#active?.memberIds.size);
    this.#cycling = null;
  }

  async #retire(writer: WalWriter): Promise<void> {
    const { folder, file: { sequence } } = writer;
    await this.#lastCommit;
    await this.#attempt(writer.close());
    if (this.#isClosed) return;
    const [sealed] = await Promise.all([
      this.#attempt(folder.seal(writer.file, writer.bytes)),
      this.#writeBack(sequence),
    ]);
    if (this.#isClosed) return;
    const file = sealed ?? writer.file;
    const isNeeded = writer.memberIds.values().some((memberId) => this.#areUnsynced({ memberId, sequence }));
    await this.#attempt(isNeeded ? folder.sweep([file], (entries) => this.#areUnsynced(entries)) : folder.remove(file));
    this.#retiredSequence = sequence;
    this.hasLeftovers ||= folder.files.some((one) => one.walId === this.#walId && one.sequence <= sequence);
  }

  /** Writes back the logs that need a file, as fast as the next file advances. */
  async #writeBack(sequence: number): Promise<void> {
    const { clock } = this.#options;
    const sinceMs = clock.monotonicMs();
    const due = [...this.#unsynced.values()].filter((one) => one.sequence === sequence);
    await mapLimited([...due.entries()], WRITE_BACKS_AT_ONCE, async ([at, unsynced]) => {
      while (this.#advance(sinceMs) < COMPLETION_TARGET * at / due.length) await this.#whenTicked();
      if (!this.#isClosed && this.#unsynced.get(unsynced.member.id) === unsynced) {
        this.#counters.writeBacks++;
        await finishesWithin(clock, STUCK_MS, unsynced.member.writeBack());
      }
      this.#progress += 1 / due.length;
      this.#tick();
    });
    this.#progress = 1;
  }

  #begin(): Promise<void> {
    return this.#beginning ??= this.#newWriter().then((writer) => {
      this.#active = writer;
      this.#beginning = null;
    });
  }

  /** Resolves to null if the WAL cannot be used now. */
  async #newWriter(): Promise<WalWriter | null> {
    const { clock, handles } = this.#options;
    if (!this.#isUsable()) return null;
    const folder = await this.#attempt(this.#acquireFolder());
    const file = folder && await this.#attempt(folder.create(this.#walId, ++this.#lastSequence));
    return file && new WalWriter(folder, file, clock, handles);
  }

  #acquireFolder(): Promise<WalFolder> {
    const { dataFolder, nodeId, brokerEpoch } = this.#options;
    return this.#folder ??= WalFolder.acquire(this.#options, walFolderOf(dataFolder, nodeId), brokerEpoch)
      .catch((error) => {
        this.#folder = null;
        throw error;
      });
  }

  /** Resolves to the result of `work`. If that fails or hangs, pauses the WAL and resolves to null. */
  async #attempt<T>(work: Promise<T>): Promise<T | null> {
    const { clock, logger, dataFolder: folder } = this.#options;
    try {
      if (await finishesWithin(clock, PATIENCE_MS, work)) return await work;
      throw new DiskError("hung", "use the write-ahead log of", folder);
    } catch (error) {
      if (!(error instanceof DiskError)) reportError(error);
      if (this.#isUsable()) {
        this.#counters.failures++;
        logger.warn("write-ahead log failed; partitions sync by themselves", { folder, error: errorText(error) });
      }
      this.#pause(error instanceof FencedError ? Infinity : PATIENCE_MS);
      this.#hungCount++;
      whenSettled(work, () => this.#hungCount--);
      return null;
    }
  }

  #pause(durationMs = PATIENCE_MS): void {
    this.#pausedUntilMs = Math.max(this.#pausedUntilMs, this.#options.clock.monotonicMs() + durationMs);
    this.#tick();
  }

  /** Resolves at the next {@link #tick}, at the latest after {@link TICK_MS}. */
  #whenTicked(): Promise<void> {
    if (this.#nextTick === null) {
      const timer = this.#options.clock.schedule(TICK_MS, () => this.#tick());
      this.#nextTick = Promise.withResolvers();
      void this.#nextTick.promise.then(() => timer.cancel());
    }
    return this.#nextTick.promise;
  }

  #tick(): void {
    this.#nextTick?.resolve();
    this.#nextTick = null;
  }
}
