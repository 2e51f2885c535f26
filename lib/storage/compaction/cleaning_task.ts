/**
 * The record processing of a compaction pass: reads segments and writes the retained records to temporary files. It
 * takes plain data and opens its own files, so it can run on a helper thread. It never changes the log itself.
 *
 * A pass first calls `collectKeys` for each dirty segment in order, then `write` for each group from the log start.
 * Segments are not removed while they are being read.
 */

import type { FileHandle } from "../../volume/disk/disk.ts";
import type { TemporaryPath, UnfencedDisk } from "../../volume/fence.ts";
import type { AbortedTransaction } from "../segment/aborted_transactions.ts";
import { BufferPool } from "../segment/buffer_pool.ts";
import { BatchCleaner, type LastOfProducer } from "./batch_cleaner.ts";
import { BatchEraser, type Removal } from "./batch_eraser.ts";
import { type CleanedGroup, type SealedSegment, writeCleaned } from "./cleaned_segment.ts";
import { KeyCollector } from "./cleaner_keys.ts";
import type { Pace } from "./cleaner_pace.ts";
import { readBatches } from "./cleaner_reader.ts";
import { CleanedTransactions } from "./cleaner_transactions.ts";
import { LastRecords } from "./last_records.ts";
import { OffsetMap } from "./offset_map.ts";

export interface CleaningPlan {
  /** Records below this offset were compacted by earlier passes. */
  readonly cleanedUpTo: number;
  /** If set, the pass removes only these records, and compacts nothing. */
  readonly removal?: Removal | undefined;
  /** Records at or past this offset are always kept. */
  readonly endOffset: number;
  /** Every aborted transaction of the log. */
  readonly aborted: readonly AbortedTransaction[];
  readonly producers: ReadonlyMap<number, LastOfProducer>;
  /** Wall-clock ms. */
  readonly nowMs: number;
  readonly deleteRetentionMs: number;
  /** The log end offset in the latest backup. Tombstones and markers from this offset on do not expire. */
  readonly backedUpOffset?: number | undefined;
  readonly indexIntervalBytes: number;
  /** Memory for the key table (`log.cleaner.dedupe.buffer.size`), and its maximum load factor. */
  readonly dedupeBytes: number;
  readonly loadFactor: number;
  /** Two random 32-bit words that seed the key hash. */
  readonly secret: readonly [number, number];
  /** Bytes of one read or write (`log.cleaner.io.buffer.size`). */
  readonly ioBufferBytes: number;
}

export interface CleaningFindings {
  /** Latest unexpired delete horizon (ms) among the retained batches, or null. */
  readonly latestHorizonMs: number | null;
  /** Batches that were left as they are because their records cannot be read. */
  readonly unreadableBatches: number;
}

/**
 * The work of one pass. Calls must not overlap, except for {@link finish}. They reject with {@link UncleanableError}
 * for damaged segments, with {@link DiskError}, or with any error from `throwIfAborted`.
 */
export interface CleaningTask {
  /** Collects the keys of a dirty segment. Returns the first offset that did not fit, `UNLISTED_ABORT`, or null. */
  collectKeys(segment: SealedSegment): Promise<number | null>;
  /**
   * Writes the retained records of `group` to a new file at `path`. On failure, or if nothing changed, the caller must
   * remove the file. Otherwise it must call {@link finish}.
   */
  write(group: readonly SealedSegment[], path: TemporaryPath): Promise<CleanedGroup>;
  /** Syncs and closes a written file. May run concurrently with the next {@link write}. */
  finish(path: TemporaryPath): Promise<void>;
  findings(): Promise<CleaningFindings>;
}

export interface CleaningParts {
  readonly disk: Pick<UnfencedDisk, "open">;
  /** Called after each wait. Throws to abort the pass. */
  throwIfAborted(): void;
}

/** Runs cleaning tasks, inline or on a helper thread. */
export interface CleaningExecutor {
  begin(plan: CleaningPlan, parts: CleaningParts): CleaningTask;
  /** Call when no log needs compaction, so that a helper thread that has long been idle can end. */
  closeIfIdle(): void;
  close(): void;
}

/** Returns an executor that runs tasks on the calling thread. */
export function inlineCleaner(pace: Pace): CleaningExecutor {
  return {
    begin: (plan, parts) => new InlineCleaningTask(plan, { ...parts, pace }),
    closeIfIdle: () => {},
    close: () => {},
  };
}

/** A task that runs on the calling thread. */
export class InlineCleaningTask implements CleaningTask {
  readonly #plan: CleaningPlan;
  readonly #parts: CleaningParts & { readonly pace: Pace };
  readonly #keys: OffsetMap;
  readonly #last: LastRecords;
  readonly #collector: KeyCollector;
  #cleaner: BatchCleaner | BatchEraser | null = null;
  /** The open files that await {@link finish}, by path. */
  readonly #unfinished = new Map<string, FileHandle>();
  readonly #buffers: BufferPool;

  constructor(plan: CleaningPlan, parts: CleaningParts & { readonly pace: Pace }) {
    this.#plan = plan;
    this.#parts = parts;
    const { dedupeBytes: maxBytes, loadFactor, secret, cleanedUpTo, aborted } = plan;
    // Two double-size read buffers and two write buffers, plus headroom for rounding up to powers of two.
    this.#buffers = new BufferPool(16 * plan.ioBufferBytes);
    this.#keys = new OffsetMap({ maxBytes, loadFactor, secret });
    this.#last = new LastRecords(cleanedUpTo, maxBytes / 8);
    this.#collector = new KeyCollector({
      keys: this.#keys,
      last: this.#last,
      transactions: new CleanedTransactions(aborted),
      pace: parts.pace,
    });
  }

  async collectKeys(segment: SealedSegment): Promise<number | null> {
    const { disk } = this.#parts;
    await readBatches(disk, segment, this.#reading(), (bytes, start) => this.#collector.take(bytes, start));
    return this.#collector.fullAt;
  }

  async write(group: readonly SealedSegment[], path: TemporaryPath): Promise<CleanedGroup> {
    const { indexIntervalBytes } = this.#plan;
    const cleaner = this.#cleaner ??= this.#createCleaner();
    const options = { ...this.#reading(), disk: this.#parts.disk, cleaner, indexIntervalBytes };
    const { file, ...cleaned } = await writeCleaned(group, path, options);
    if (file !== null) this.#unfinished.set(path, file);
    return cleaned;
  }

  async finish(path: TemporaryPath): Promise<void> {
    const file = this.#unfinished.get(path)!;
    this.#unfinished.delete(path);
    try {
      await file.sync();
    } finally {
      await file.close();
    }
  }

  findings(): Promise<CleaningFindings> {
    const { latestHorizonMs = null, unreadable = 0 } = this.#cleaner ?? {};
    return Promise.resolve({ latestHorizonMs, unreadableBatches: unreadable });
  }

  /** Creates a batch cleaner from the keys collected so far. */
  #createCleaner(): BatchCleaner | BatchEraser {
    const { aborted, producers, removal, endOffset, nowMs, deleteRetentionMs, backedUpOffset } = this.#plan;
    if (removal !== undefined) return new BatchEraser(removal, aborted);
    return new BatchCleaner({
      keys: this.#keys,
      last: this.#last,
      producers,
      nowMs,
      deleteRetentionMs,
      backedUpOffset,
      pace: this.#parts.pace,
      transactions: new CleanedTransactions(aborted),
      endOffset: Math.min(endOffset, this.#collector.fullAt ?? Infinity),
    });
  }

  #reading() {
    const { pace, throwIfAborted } = this.#parts;
    return { pace, throwIfAborted, bufferBytes: this.#plan.ioBufferBytes, buffers: this.#buffers };
  }
}
