/**
 * Background retention, compaction and verification.
 *
 * Retention checks every led partition each `log.retention.check.interval.ms`.
 * Compaction cleans the partitions of compacted topics, dirtiest first, and waits `log.cleaner.backoff.ms` between
 * rounds. Verification reads all sealed segments, and waits `log.verification.backoff.ms` between rounds.
 * While a data folder is full, retention runs more often. While it is short of space, parts of segments are freed too.
 *
 * Invariants:
 * - Partitions are handled one at a time, so that checking thousands of them blocks nothing else.
 * - An unopened partition is opened only if its files show that work may be due.
 * - A failure is logged and retried in the next round. Other partitions are not affected.
 */

import { Mutex } from "../../../base/async/mutex.ts";
import {
  type Clock,
  finishesWithin,
  FIRST_RUN_MS,
  type Random,
  sleep,
  whenSettled,
  yieldToEventLoop,
} from "../../../base/clock.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { errorText, type Logger } from "../../../base/observability/logger.ts";
import type { Session } from "../../../cluster/membership/session.ts";
import type { BrokerConfig } from "../../../config/broker_config.ts";
import type { CleaningOptions } from "../../../storage/compaction/cleaner.ts";
import type { CleaningExecutor } from "../../../storage/compaction/cleaning_task.ts";
import { DueTimes } from "../../../storage/due_times.ts";
import type { LogConfig } from "../../../storage/log/log_config.ts";
import { MIN_SURPLUS_BYTES } from "../../../storage/log/log_surplus.ts";
import type { PartitionLog } from "../../../storage/partition_log.ts";
import { DiskError, type ReadOnlyDisk } from "../../../volume/disk/disk.ts";
import type { Partition } from "../partition.ts";
import type { Partitions } from "../partitions.ts";
import { rotateRandomly, verifyLog } from "./log_verification.ts";

export interface LogMaintenanceOptions {
  readonly disk: ReadOnlyDisk;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly config: BrokerConfig;
  readonly partitions: Partitions;
  readonly session: Session;
  /** Returns a topic's current log settings. */
  logConfigOf(topic: string): LogConfig;
  /** Reads a topic's settings and the defaults from the volume, and puts them into effect. @throws {DiskError} */
  reloadSettings(topic: string): Promise<void>;
  /** Runs the compaction tasks. */
  readonly cleaning: CleaningExecutor;
  /** Returns whether any data folder is full. */
  isFull?(): boolean;
  /** Returns whether any data folder is short of space. */
  isShort?(): boolean;
}

/** Partitions checked between yields to the event loop: checking an open log may involve no I/O. */
const CHECKS_PER_TURN = 256;

/** Kafka's `log.initial.task.delay.ms`. Operators restart with a shorter retention when a volume fills up. */
const FIRST_RETENTION_MS = 30_000;
/** Interval between additional retention checks while a data folder is full. */
const WHEN_FULL_INTERVAL_MS = 5000;
/** A segment is shrunk only if that copies at most this many bytes for each one that it frees. */
const MAX_COPIED_PER_FREED = 16;
/** The partitions of a topic share one read of its settings for this long. */
const SHARED_READ_MS = 500;
const RELOAD_TIMEOUT_MS = 5000;
/** Longest single sleep, so that a lowered interval setting takes effect within this time. */
const PAUSE_STEP_MS = 15_000;
/** Each listing or read counts as at least this much, so that the rate also bounds the operations on small files. */
const MIN_VERIFIED_BYTES = 4 << 20;

/** Runs the loops. */
export class LogMaintenance {
  readonly #options: LogMaintenanceOptions;
  readonly #stopping = new AbortController();
  /** The timestamp in the future that each partition was last found to have, in ms. */
  readonly #futureTimestamps = new WeakMap<Partition, number | null>();
  readonly #retaining = new Set<Partition>();
  /** The cleaner has one task at a time. */
  readonly #cleaning = new Mutex();
  /** Why each partition was last found to keep its surplus. */
  readonly #obstacles = new WeakMap<Partition, string | null>();
  #lastRead: { readonly topic: string; readonly isDone: Promise<boolean>; readonly untilMs: number } | null = null;
  readonly #dueTimes: DueTimes;
  #checks = 0;
  #loops: Promise<unknown> = Promise.resolve();

  constructor(options: LogMaintenanceOptions) {
    this.#options = options;
    this.#dueTimes = new DueTimes(options.disk, options.clock);
  }

  /** Starts the loops. Each first runs soon, whatever its interval, and retention before the others. */
  start(): void {
    const { config } = this.#options;
    this.#loops = Promise.all([
      this.#repeat(
        () => config.get("log.retention.check.interval.ms"),
        () => this.enforceRetention(),
        FIRST_RETENTION_MS,
      ),
      this.#repeat(() => config.get("log.verification.backoff.ms"), () => this.verify()),
      this.#repeat(() => WHEN_FULL_INTERVAL_MS, async () => {
        if (this.#options.isFull?.()) await this.enforceRetention();
      }),
      this.#repeat(() => WHEN_FULL_INTERVAL_MS, async () => {
        if (this.#options.isShort?.()) await this.#shrinkAll();
      }),
      ...config.get("log.cleaner.enable")
        ? [this.#repeat(() => config.get("log.cleaner.backoff.ms"), () => this.compact())]
        : [],
    ]);
  }

  /** Stops the loops, and waits for the work on the current partition to end. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#loops;
    this.#options.cleaning.close();
  }

  /** Applies retention to all partitions once. */
  async enforceRetention(): Promise<void> {
    const { clock, config, partitions } = this.#options;
    for (const partition of [...partitions.all()]) {
      if (!this.#mayWork()) return;
      if (this.#retaining.has(partition)) continue;
      this.#retaining.add(partition);
      const retaining = this.#guarded("retention", partition, () => this.#retain(partition))
        .finally(() => this.#retaining.delete(partition));
      // Bound the wait: retention may wait for the cleaner thread, which a busy machine rarely runs.
      await finishesWithin(clock, config.get("broker.session.timeout.ms"), retaining);
    }
  }

  /** Compacts the partitions that are due, dirtiest first, each at most once. */
  async compact(): Promise<void> {
    const due: { partition: Partition; ratio: number }[] = [];
    const { partitions, logConfigOf } = this.#options;
    const compacted = partitions.topics().filter((topic) => logConfigOf(topic).compacts);
    for (const partition of compacted.flatMap((topic) => [...partitions.ofTopic(topic)])) {
      if (!this.#mayWork()) return;
      await this.#guarded("compaction", partition, async () => {
        const ratio = await this.#ratioIfDue(partition);
        if (ratio !== null) due.push({ partition, ratio });
        return null;
      });
    }
    if (due.length === 0) this.#options.cleaning.closeIfIdle();
    due.sort((a, b) => b.ratio - a.ratio);
    for (const { partition } of due) {
      if (!this.#mayWork()) return;
      await this.#cleaning.run(() => this.#guarded("compaction", partition, () => this.#clean(partition)));
    }
  }

  /** Verifies the sealed segments of all partitions once. */
  async verify(): Promise<void> {
    const { disk, random, config, partitions } = this.#options;
    const bytesPerSecond = () => config.perWorker("log.verification.io.max.bytes.per.second");
    const paced = async (bytes: number) => {
      partitions.verifiedBytes += bytes;
      // A rate of 0 pauses the round until the setting is raised.
      if (!await this.#pause(() => Math.max(bytes, MIN_VERIFIED_BYTES) / bytesPerSecond() * 1000)) {
        throw new Error("stopped");
      }
    };
    for (const partition of rotateRandomly([...partitions.all()], random)) {
      if (!this.#mayWork() || bytesPerSecond() === 0) return;
      if (partition.state === "closed") continue;
      await this.#guarded(
        "verification",
        partition,
        () => verifyLog(partition, { disk, random, paced }).then(() => null),
      );
    }
  }

  /** Returns a partition's dirty ratio; null if it is not due for compaction. */
  async #ratioIfDue(partition: Partition): Promise<number | null> {
    const config = this.#options.logConfigOf(partition.topic);
    if (!config.compacts) return null;
    if (partition.openLog === null && !await this.#dueTimes.isDue("compaction", partition, config)) {
      return null;
    }
    const log = await this.#openLog(partition);
    const cleanable = await log?.cleanable();
    return cleanable?.isDue ? cleanable.ratio : null;
  }

  async #clean(partition: Partition): Promise<string | null> {
    const { clock, logger } = this.#options;
    const log = await this.#openLog(partition);
    // Compaction needs room before it frees any.
    if (log === null || partition.space?.isExhausted) return null;
    await this.#confirmSettings(partition.topic);
    const beganMs = clock.monotonicMs();
    const outcome = await log.clean(this.#cleaningOptions());
    if (outcome.kind === "failed") return outcome.problem;
    if (outcome.kind === "cleaned") {
      const { kind: _, ...stats } = outcome;
      const tookMs = Math.round(clock.monotonicMs() - beganMs);
      logger.info("compacted", { topic: partition.topic, partition: partition.index, ...stats, tookMs });
    }
    return null;
  }

  /** Runs `clean` when no other task has the cleaner. */
  withCleaner<T>(clean: (options: CleaningOptions) => Promise<T>): Promise<T> {
    return this.#cleaning.run(() => clean(this.#cleaningOptions()));
  }

  #cleaningOptions(): CleaningOptions {
    const { config, session, cleaning } = this.#options;
    return {
      dedupeBytes: config.get("log.cleaner.dedupe.buffer.size"),
      loadFactor: config.get("log.cleaner.io.buffer.load.factor"),
      ioBufferBytes: config.get("log.cleaner.io.buffer.size"),
      executor: cleaning,
      mayChange: () => session.isValid() && !this.#stopping.signal.aborted,
    };
  }

  /** Frees the surplus of the partitions in folders that are short of space; see `log_surplus.ts`. */
  async #shrinkAll(): Promise<void> {
    for (const partition of [...this.#options.partitions.all()].filter(({ space }) => space?.isShort)) {
      if (!this.#mayWork()) return;
      await this.#cleaning.run(() => this.#guarded("freeing space", partition, () => this.#shrink(partition)));
    }
  }

  async #shrink(partition: Partition): Promise<string | null> {
    const { logger } = this.#options;
    const config = this.#options.logConfigOf(partition.topic);
    if (partition.openLog === null && !await this.#dueTimes.isDue("surplus", partition, config)) return null;
    const log = await this.#openLog(partition);
    if (log === null || log.sizeBytes < MIN_SURPLUS_BYTES) return null;
    const { bytes, keptBytes } = await log.surplus();
    // Retention removes a segment of which nothing is kept.
    if (bytes < MIN_SURPLUS_BYTES || keptBytes === 0) return null;
    // A folder can be short of space for months. Until it is full, copying must not multiply the writes.
    if (partition.space!.refusal === null && keptBytes > bytes) return null;
    const fields = { topic: partition.topic, partition: partition.index };
    // Half of the reserve stays for offsets, sessions and takeovers.
    const roomBytes = partition.space!.isExhausted ? 0 : (partition.space!.size?.freeBytes ?? 0) / 2;
    const obstacle = keptBytes > roomBytes
      ? "there is no room to copy the rest of their segment; delete more, or enlarge the volume"
      : keptBytes > MAX_COPIED_PER_FREED * bytes
      ? "they are too small a part of their segment; delete more"
      : null;
    if (obstacle !== null && obstacle !== this.#obstacles.get(partition)) {
      logger.warn("deleted or expired records keep their space", { ...fields, bytes, keptBytes, reason: obstacle });
    }
    this.#obstacles.set(partition, obstacle);
    if (obstacle !== null) return null;
    await this.#confirmSettings(partition.topic);
    const outcome = await log.shrink(this.#cleaningOptions());
    if (outcome?.kind === "cleaned") {
      const freed = { bytes: outcome.bytesBefore - outcome.bytesAfter, logStartOffset: log.logStartOffset };
      logger.info("segment shrunk to free space", { ...fields, ...freed });
    }
    return outcome?.kind === "failed" ? outcome.problem : null;
  }

  async #retain(partition: Partition): Promise<string | null> {
    const { logger } = this.#options;
    const { topic, index } = partition;
    const config = this.#options.logConfigOf(topic);
    if (partition.openLog === null && !await this.#dueTimes.isDue("retention", partition, config)) {
      return null;
    }
    const log = await this.#openLog(partition);
    if (log === null) return null;
    let outcome = await log.enforceRetention({ mayAdvance: false });
    if (outcome.isDue) {
      await this.#confirmSettings(topic);
      outcome = await log.enforceRetention();
    }
    if (outcome.removedSegments > 0) {
      const { removedSegments, removedBytes, logStartOffset } = outcome;
      logger.info("segments removed by retention", {
        topic,
        partition: index,
        segments: removedSegments,
        bytes: removedBytes,
        logStartOffset,
      });
    }
    this.#warnOfFuture(partition, outcome.futureTimestampMs);
    return outcome.errorCode === ErrorCode.NONE || log.stalled !== null ? null : outcome.problem;
  }

  /** Rereads the settings before records are deleted: they may be stale, e.g. while a file or the controller hangs. */
  async #confirmSettings(topic: string): Promise<void> {
    const { clock, reloadSettings } = this.#options;
    if (this.#lastRead?.topic !== topic || clock.monotonicMs() >= this.#lastRead.untilMs) {
      const isDone = finishesWithin(clock, RELOAD_TIMEOUT_MS, reloadSettings(topic));
      const read = this.#lastRead = { topic, isDone, untilMs: Infinity };
      whenSettled(isDone, () => read.untilMs = clock.monotonicMs() + SHARED_READ_MS);
    }
    if (!await this.#lastRead.isDone) throw new DiskError("hung", "read settings", topic);
  }

  #warnOfFuture(partition: Partition, futureTimestampMs: number | null): void {
    if ((this.#futureTimestamps.get(partition) ?? null) === futureTimestampMs) return;
    this.#futureTimestamps.set(partition, futureTimestampMs);
    if (futureTimestampMs === null) return;
    this.#options.logger.warn("timestamps in the future: retention uses the write time instead", {
      topic: partition.topic,
      partition: partition.index,
      timestampMs: futureTimestampMs,
    });
  }

  /** Returns the log, or null if it is unavailable. The partition itself logs a failure to open. */
  async #openLog(partition: Partition): Promise<PartitionLog | null> {
    // Asking for a stalled log requests its takeover, even if no client does.
    const log = await partition.log("background");
    return typeof log === "number" || log.stalled !== null ? null : log;
  }

  /** Runs a task for one partition, unless that is hung. `run` returns a problem to log, or null. */
  async #guarded(task: string, partition: Partition, run: () => Promise<string | null>): Promise<void> {
    if (++this.#checks % CHECKS_PER_TURN === 0) await yieldToEventLoop();
    if (partition.isHung) return;
    let problem: string | null;
    try {
      const running = run();
      problem = await partition.unlessHung(running) ? await running : null;
    } catch (error) {
      // A topic that was deleted meanwhile has no folder any more.
      const isGone = error instanceof DiskError && error.kind === "not-found";
      problem = isGone || partition.state === "closed" || this.#stopping.signal.aborted ? null : errorText(error);
    }
    if (problem === null || await this.#isGone(partition)) return;
    this.#options.logger.error(`${task} failed`, { topic: partition.topic, partition: partition.index, problem });
  }

  /** Returns whether the partition is closed or deleted. A deletion by another broker is seen only later. */
  async #isGone({ state, folder }: Partition): Promise<boolean> {
    if (state === "closed") return true;
    try {
      await this.#options.disk.stat(folder);
      return false;
    } catch (error) {
      return error instanceof DiskError && error.kind === "not-found";
    }
  }

  /** Returns false when stopping or without a session: the broker must then not change the volume. */
  #mayWork(): boolean {
    return !this.#stopping.signal.aborted && this.#options.session.isValid();
  }

  async #repeat(pauseMs: () => number, run: () => Promise<void>, firstMs = FIRST_RUN_MS): Promise<void> {
    for (let maxMs = firstMs; await this.#pause(() => Math.min(maxMs, pauseMs())); maxMs = Infinity) {
      await run().catch((error) => this.#options.logger.error("log maintenance failed", { error: errorText(error) }));
    }
  }

  /** Waits for a time that may change meanwhile. Resolves to false when stopping. */
  async #pause(pauseMs: () => number): Promise<boolean> {
    const { clock } = this.#options;
    const { signal } = this.#stopping;
    const sinceMs = clock.monotonicMs();
    const leftMs = () => sinceMs + pauseMs() - clock.monotonicMs();
    do await sleep(clock, Math.min(leftMs(), PAUSE_STEP_MS), signal).catch(() => {}); while (
      !signal.aborted && leftMs() > 0
    );
    return !signal.aborted;
  }
}
