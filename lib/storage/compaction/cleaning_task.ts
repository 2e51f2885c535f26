/**
 * The part of a compaction pass that goes over records: it reads segments, and writes what stays of them into temporary
 * files. It is told everything as plain data and opens files by itself, so that it can run on another thread; what becomes of
 * the log is not its business.
 *
 * A pass asks for the keys of its dirty segments first, in order, then for each group of neighbours from the log's start on.
 * Nobody removes a segment while it is being read.
 */

import type { Disk, FileHandle } from "../../disk/disk.ts";
import type { AbortedTransaction } from "../segment/aborted_transactions.ts";
import { BatchCleaner, type LastOfProducer } from "./batch_cleaner.ts";
import { BufferPool } from "../segment/buffer_pool.ts";
import { type CleanedGroup, type SealedSegment, writeCleaned } from "./cleaned_segment.ts";
import { KeyGatherer } from "./cleaner_keys.ts";
import type { Pace } from "./cleaner_pace.ts";
import { readBatches } from "./cleaner_reader.ts";
import { CleanedTransactions } from "./cleaner_transactions.ts";
import { KeyOffsets } from "./key_offsets.ts";
import { LastRecords } from "./last_records.ts";

/** What a pass goes by. */
export interface CleaningOrder {
  /** Records in front have been compacted by earlier passes. */
  readonly cleanedUpTo: number;
  /** Records from here on are not judged. */
  readonly endOffset: number;
  /** Every aborted transaction of the log. */
  readonly aborted: readonly AbortedTransaction[];
  readonly producers: ReadonlyMap<number, LastOfProducer>;
  /** Wall-clock ms. */
  readonly nowMs: number;
  readonly deleteRetentionMs: number;
  readonly indexIntervalBytes: number;
  /** Memory for the table of keys (`log.cleaner.dedupe.buffer.size`), and how full it may become. */
  readonly dedupeBytes: number;
  readonly loadFactor: number;
  /** Two random words that hash the keys. */
  readonly secret: readonly [number, number];
  /** Bytes of one read or write (`log.cleaner.io.buffer.size`). */
  readonly ioBufferBytes: number;
}

/** What a pass learned on its way. */
export interface CleaningFindings {
  /** Latest delete horizon (ms) in what stays; null when there is none. */
  readonly latestHorizonMs: number | null;
  /** Batches that were left as they are because their records cannot be read. */
  readonly unreadableBatches: number;
}

/**
 * The work of one pass, one call after the other, except for {@link finish}. Rejections: {@link UncleanableError} at damaged
 * segments, {@link DiskError}, and whatever `goOn` throws.
 */
export interface CleaningTask {
  /** Takes the keys of a dirty segment in. Answers the offset of the first record that found no room; null when all did. */
  gather(segment: SealedSegment): Promise<number | null>;
  /**
   * Writes what stays of neighbours into a new file at `path`. After a rejection, and where nothing would change, the caller
   * removes it; otherwise it is to be {@link finish}ed.
   */
  write(group: readonly SealedSegment[], path: string): Promise<CleanedGroup>;
  /** Makes a written file durable and closes it; to be asked for each, while the next one is written. */
  finish(path: string): Promise<void>;
  findings(): Promise<CleaningFindings>;
}

/** What the work is done with. */
export interface CleaningParts {
  readonly disk: Disk;
  /** Asked after each wait; throws when the pass is to end. */
  goOn(): void;
}

/** Where passes have their work done. */
export interface CleaningExecutor {
  begin(order: CleaningOrder, parts: CleaningParts): CleaningTask;
  /** There is nothing to do for now. */
  rest(): void;
  /** There will be nothing to do any more. */
  close(): void;
}

/** The calling thread as the place. */
export function inlineCleaner(pace: Pace): CleaningExecutor {
  return {
    begin: (order, parts) => new InlineCleaningTask(order, { ...parts, pace }),
    rest: () => {},
    close: () => {},
  };
}

/** The work done on the calling thread. */
export class InlineCleaningTask implements CleaningTask {
  readonly #order: CleaningOrder;
  readonly #parts: CleaningParts & { readonly pace: Pace };
  readonly #keys: KeyOffsets;
  readonly #last: LastRecords;
  readonly #gatherer: KeyGatherer;
  #cleaner: BatchCleaner | null = null;
  readonly #unfinished = new Map<string, FileHandle>();
  readonly #buffers: BufferPool;

  constructor(order: CleaningOrder, parts: CleaningParts & { readonly pace: Pace }) {
    this.#order = order;
    this.#parts = parts;
    const { dedupeBytes: maxBytes, loadFactor, secret, cleanedUpTo, aborted } = order;
    // Two of twice this size to read into, two to write from, with room for their rounding.
    this.#buffers = new BufferPool(16 * order.ioBufferBytes);
    this.#keys = new KeyOffsets({ maxBytes, loadFactor, secret });
    this.#last = new LastRecords(cleanedUpTo, maxBytes / 8);
    this.#gatherer = new KeyGatherer({
      keys: this.#keys,
      last: this.#last,
      transactions: new CleanedTransactions(aborted),
      pace: parts.pace,
    });
  }

  async gather(segment: SealedSegment): Promise<number | null> {
    const { disk } = this.#parts;
    await readBatches(disk, segment, this.#reading(), (bytes, start) => this.#gatherer.take(bytes, start));
    return this.#gatherer.fullAt;
  }

  async write(group: readonly SealedSegment[], path: string): Promise<CleanedGroup> {
    const { indexIntervalBytes } = this.#order;
    const cleaner = this.#cleaner ??= this.#judge();
    const options = { ...this.#reading(), disk: this.#parts.disk, cleaner, indexIntervalBytes };
    const { file, ...cleaned } = await writeCleaned(group, path, options);
    if (file !== null) this.#unfinished.set(path, file);
    return cleaned;
  }

  async finish(path: string): Promise<void> {
    const file = this.#unfinished.get(path);
    this.#unfinished.delete(path);
    try {
      await file?.sync();
    } finally {
      await file?.close();
    }
  }

  findings(): Promise<CleaningFindings> {
    const { latestHorizonMs = null, unreadable = 0 } = this.#cleaner ?? {};
    return Promise.resolve({ latestHorizonMs, unreadableBatches: unreadable });
  }

  /** Judges by the keys as they are now. */
  #judge(): BatchCleaner {
    const { aborted, producers, endOffset, nowMs, deleteRetentionMs } = this.#order;
    return new BatchCleaner({
      ...{ keys: this.#keys, last: this.#last, producers, nowMs, deleteRetentionMs, pace: this.#parts.pace },
      transactions: new CleanedTransactions(aborted),
      endOffset: Math.min(endOffset, this.#gatherer.fullAt ?? Infinity),
    });
  }

  #reading() {
    const { pace, goOn } = this.#parts;
    return { pace, goOn, bufferBytes: this.#order.ioBufferBytes, buffers: this.#buffers };
  }
}
