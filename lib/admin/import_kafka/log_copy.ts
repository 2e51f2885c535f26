/**
 * Writes the batches of a Kafka partition into segments of kaas. Batches are unchanged, but segments get new boundaries,
 * because in kaas a segment has one leader epoch, and ends with the offset before the next segment.
 *
 * Methods change only the memory, until {@link LogCopy.flush}. A copy appends only to files that it has created itself,
 * so a later process can go on from a {@link SavedLog} whatever the earlier process still writes.
 */

import * as z from "zod";
import type { PreparedLog } from "../../backup/prepared_topic.ts";
import { settleAll } from "../../base/async/settle_all.ts";
import { segmentFileName, segmentStem, type SegmentSuffix } from "../../partition_state.ts";
import {
  baseOffset,
  crc,
  isControl,
  isTransactional,
  lastOffset,
  leaderEpoch,
  MAX_OFFSET_DELTA,
  NO_TIMESTAMP,
  producerEpoch,
  producerId,
  recordsCount,
  roundedMaxTimestamp,
  setLeaderEpoch,
  sizeInBytes,
} from "../../protocol/records/batch.ts";
import { readEndTransactionMarker } from "../../protocol/records/control.ts";
import { buildBatch } from "../../protocol/records/record.ts";
import { EMPTY_IMAGE } from "../../storage/image/log_image.ts";
import type { LogConfig } from "../../storage/log/log_config.ts";
import { AbortedTransactions } from "../../storage/segment/aborted_transactions.ts";
import { scanBatches } from "../../storage/segment/batch_scan.ts";
import { SMALL_SEGMENT_BYTES } from "../../storage/segment/file_check.ts";
import { SegmentIndexes } from "../../storage/segment/segment_indexes.ts";
import { readIfExists, replaceFile, writeSynced } from "../../volume/disk/atomic_replace.ts";
import { type Disk, ignoreNotFound } from "../../volume/disk/disk.ts";

/** Bounds what has to be copied again after a truncation, and the scan of a last segment that has no indexes. */
const MAX_SEGMENT_BYTES = 128 * 1024 * 1024;
/** Wider than a broker's interval, because the indexes of each partition's last segment are in memory. */
const INDEX_INTERVAL_BYTES = 32 * 1024;
/** Bounds the transaction index of the last segment, which is in memory and is rewritten whole. */
const MAX_ABORTED = 1000;

const count = z.int().nonnegative();
const openTransactions = z.array(z.object({ producerId: count, producerEpoch: z.int(), firstOffset: count }));
const segmentSchema = z.object({
  /** The segment's files have this in front of their usual names. */
  prefix: z.string().regex(/^[\w.-]*$/),
  epoch: count,
  baseOffset: count,
  endOffset: count,
  /** The offset after the last batch that is not a transaction marker; 0 without one. */
  dataEndOffset: count,
  bytes: count,
  /** The file's mtime when it was last known to be intact. If the mtime has changed, its batches are verified. */
  modifiedMs: z.number(),
  lastCrc: count,
  hasIndexes: z.boolean(),
  abortedCount: count,
  /** The transactions that were open at `baseOffset`, oldest first. */
  openBefore: openTransactions,
});
export const savedLog = z.object({
  startOffset: count,
  endOffset: count,
  segments: z.array(segmentSchema),
  open: openTransactions,
});

/** All that is needed, beside its files, to go on with a copy. */
export type SavedLog = z.infer<typeof savedLog>;
type CopiedSegment = z.infer<typeof segmentSchema>;
type OpenTransaction = SavedLog["open"][number];

export interface LogCopyOptions {
  readonly disk: Disk;
  readonly folder: string;
  /** Returns the topic's settings, which say when a segment is full. */
  config(): LogConfig;
  /** Returns the prefix for the files of a new segment. */
  newPrefix(): string;
}

export class LogCopy {
  #startOffset = 0;
  #endOffset = 0;
  #segments: CopiedSegment[] = [];
  /** By producer ID, oldest first. */
  #open = new Map<number, OpenTransaction>();
  /** Of the last segment, unless that is sealed. */
  #active: SegmentWriter | null = null;
  readonly #unflushed = new Set<SegmentWriter>();
  #dropped: CopiedSegment[] = [];
  /** Whether {@link saved} has changed since it was last called. */
  hasChanged = false;

  constructor(private readonly options: LogCopyOptions, saved?: SavedLog) {
    if (saved === undefined) return;
    this.#startOffset = saved.startOffset;
    this.#endOffset = saved.endOffset;
    this.#segments = saved.segments;
    this.#open = byProducer(saved.open);
  }

  get startOffset(): number {
    return this.#startOffset;
  }

  get endOffset(): number {
    return this.#endOffset;
  }

  /** A consumer that has reached this offset has nothing left to read. */
  get dataEndOffset(): number {
    return this.#segments.findLast(({ dataEndOffset }) => dataEndOffset > 0)?.dataEndOffset ?? this.#startOffset;
  }

  get bytes(): number {
    return this.#segments.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** The leader epoch and the CRC of the last batch; undefined if the copy is empty. */
  get last(): Readonly<Pick<CopiedSegment, "epoch" | "lastCrc">> | undefined {
    return this.#segments.at(-1);
  }

  /** The producers whose transactions have no marker yet. */
  get openProducerIds(): number[] {
    return [...this.#open.keys()];
  }

  get hasUnflushed(): boolean {
    return this.#unflushed.size > 0;
  }

  /** The names of the files that belong to the copy. */
  get fileNames(): string[] {
    return this.#segments.flatMap(prefixedFilesOf);
  }

  /** Returns the names of the files of the segments that have been dropped since the last call. */
  takeDroppedFileNames(): string[] {
    return this.#dropped.splice(0).flatMap(prefixedFilesOf);
  }

  /** Adds the batch at `start`, which must be valid and not before the end. The bytes must stay until the flush. */
  append(bytes: Uint8Array, start: number): void {
    const offset = baseOffset(bytes, start);
    // Indexes hold offsets relative to the segment, in 32 bits.
    while (lastOffset(bytes, start) - this.#activeBaseOffset(offset) > MAX_OFFSET_DELTA) {
      this.padTo(Math.min(offset, this.#activeBaseOffset(offset) + MAX_OFFSET_DELTA));
      this.roll();
    }
    if (this.#active?.mustRollBefore(bytes, start)) this.roll();
    const writer = this.#active ??= this.#begin(offset, leaderEpoch(bytes, start));
    writer.add(bytes, start);
    this.#unflushed.add(writer);
    this.#endOffset = writer.segment.endOffset;
    this.hasChanged = true;
    if (isTransactional(bytes, start)) this.#followTransaction(writer, bytes, start);
  }

  /** Makes the log end at `offset` or later, with an empty batch if necessary. */
  padTo(offset: number): void {
    if (offset <= this.#endOffset) return;
    const maxTimestamp = this.#active?.indexes.maxTimestamp ?? NO_TIMESTAMP;
    this.append(buildBatch({ records: [], baseOffset: offset - 1, maxTimestamp }), 0);
  }

  /** Seals the last segment. The next batch begins another. */
  roll(): void {
    if (this.#active === null) return;
    this.#active.isSealed = true;
    this.#unflushed.add(this.#active);
    this.#active = null;
    this.hasChanged = true;
  }

  /** Drops the records before `offset`, as retention does. The log then ends there or later. */
  trimTo(offset: number): void {
    if (offset <= this.#startOffset) return;
    if (offset >= this.#endOffset) return this.restartAt(offset);
    this.#startOffset = offset;
    const firstKept = this.#segments.findIndex(({ endOffset }) => endOffset > offset);
    this.#dropped = this.#dropped.concat(this.#segments.splice(0, firstKept));
    this.hasChanged = true;
  }

  /** Drops the segments that end after `offset`, or have a leader epoch above `epoch`. Returns whether there were any. */
  truncateTo(offset: number, epoch = Infinity): boolean {
    const at = this.#segments.findIndex((segment) => segment.endOffset > offset || segment.epoch > epoch);
    if (at < 0) return false;
    this.roll();
    const firstDropped = this.#segments[at];
    this.#dropped = this.#dropped.concat(this.#segments.splice(at));
    this.#endOffset = at === 0 ? this.#startOffset : firstDropped.baseOffset;
    this.#open = byProducer(at === 0 ? [] : firstDropped.openBefore);
    this.hasChanged = true;
    return true;
  }

  /** Drops all records. The copy begins again at `offset`. */
  restartAt(offset: number): void {
    this.truncateTo(-1);
    this.hasChanged ||= offset !== this.#startOffset;
    this.#startOffset = this.#endOffset = offset;
  }

  /** Writes and syncs what has been appended. New files are durable once their folder is synced. @throws {DiskError} */
  async flush(): Promise<void> {
    for (const writer of this.#unflushed) {
      if (this.#segments.includes(writer.segment)) await writer.flush();
    }
    this.#unflushed.clear();
  }

  /** Flushes, and returns the state from which a later process can go on. @throws {DiskError} */
  async saved(): Promise<SavedLog> {
    await this.flush();
    await this.#active?.saveAborted();
    this.hasChanged = false;
    const startOffset = this.#startOffset;
    const endOffset = this.#endOffset;
    return { startOffset, endOffset, segments: this.#segments, open: [...this.#open.values()] };
  }

  /**
   * Truncates a flushed copy before the first segment whose files are missing, or have been changed by somebody else.
   * Returns the path of that segment; null if all are intact.
   * @throws {DiskError}
   */
  async dropDamaged(): Promise<string | null> {
    for (const segment of this.#segments) {
      if (await this.#isIntact(segment).catch(ignoreNotFound)) continue;
      this.truncateTo(segment.baseOffset);
      return pathOf(this.options.folder, segment, "log");
    }
    return null;
  }

  /**
   * Describes a copy that is rolled and flushed. Of its producers, only those with an open transaction are left.
   * @param sourceEpoch the partition's last leader epoch at the source
   */
  image(sourceEpoch: number): PreparedLog {
    return {
      ...EMPTY_IMAGE,
      epoch: Math.max(sourceEpoch, this.last?.epoch ?? 0),
      logStartOffset: this.#startOffset,
      logEndOffset: this.#endOffset,
      segments: this.#segments.map((segment) => ({
        prefix: segment.prefix,
        epoch: segment.epoch,
        baseOffset: segment.baseOffset,
        bytes: segment.bytes,
        isGrowing: false,
        isDamaged: false,
        mayHaveAborted: segment.abortedCount > 0,
        files: filesOf(segment),
      })),
      producers: Array.from(this.#open.values(), ({ producerId, producerEpoch, firstOffset }) => ({
        producerId,
        producerEpoch,
        coordinatorEpoch: 0,
        lastTimestampMs: 0,
        transactionFirstOffset: firstOffset,
        window: [],
      })),
    };
  }

  /** Returns where the segment begins that would take a batch at `offset`. A first batch may straddle the log's start. */
  #activeBaseOffset(offset: number): number {
    return this.#active?.segment.baseOffset ?? Math.min(offset, this.#endOffset);
  }

  #begin(offset: number, epoch: number): SegmentWriter {
    const base = this.#activeBaseOffset(offset);
    const segment = {
      prefix: this.options.newPrefix(),
      epoch: Math.max(epoch, this.last?.epoch ?? 0),
      baseOffset: base,
      endOffset: base,
      dataEndOffset: 0,
      bytes: 0,
      modifiedMs: 0,
      lastCrc: 0,
      hasIndexes: false,
      abortedCount: 0,
      openBefore: [...this.#open.values()],
    };
    this.#segments.push(segment);
    return new SegmentWriter(this.options, segment);
  }

  #followTransaction({ aborted }: SegmentWriter, bytes: Uint8Array, start: number): void {
    const id = producerId(bytes, start);
    const offset = baseOffset(bytes, start);
    const open = this.#open.get(id);
    if (isControl(bytes, start)) {
      this.#open.delete(id);
      if (open === undefined || readEndTransactionMarker(bytes, start)?.result !== "abort") return;
      const [oldest] = this.#open.values();
      const lastStableOffset = oldest?.firstOffset ?? offset + 1;
      aborted.add({ producerId: id, firstOffset: open.firstOffset, lastOffset: offset, lastStableOffset });
    } else if (open === undefined && recordsCount(bytes, start) > 0) {
      this.#open.set(id, { producerId: id, producerEpoch: producerEpoch(bytes, start), firstOffset: offset });
    }
  }

  async #isIntact(segment: CopiedSegment): Promise<boolean> {
    const { disk, folder } = this.options;
    // Indexes are hints, which a broker checks and rebuilds.
    if (segment.hasIndexes) {
      const stats = (["index", "timeindex"] as const).map((suffix) => disk.stat(pathOf(folder, segment, suffix)));
      segment.hasIndexes = await settleAll(stats).catch(ignoreNotFound) !== undefined;
    }
    if (segment.abortedCount > 0) {
      const bytes = await readIfExists(disk, pathOf(folder, segment, "txnindex"));
      const aborted = bytes && AbortedTransactions.decode(bytes);
      if (aborted === null || aborted.count < segment.abortedCount) return false;
    }
    const path = pathOf(folder, segment, "log");
    const { size, modifiedMs } = await disk.stat(path);
    if (size < segment.bytes) return false;
    if (modifiedMs === segment.modifiedMs) return true;
    const file = await disk.open(path, "read");
    const { baseOffset: minOffset, endOffset, bytes: endPosition } = segment;
    const range = { position: 0, endPosition, minOffset, endOffset, verify: "checksums" as const };
    const { stop, nextOffset } = await scanBatches(file, range, () => {}).finally(() => file.close());
    segment.modifiedMs = modifiedMs;
    return stop === "complete" && nextOffset === endOffset;
  }
}

/** The unwritten batches of one segment, and its indexes. */
class SegmentWriter {
  readonly indexes: SegmentIndexes;
  readonly aborted = new AbortedTransactions();
  isSealed = false;
  /** Neighboring batches are written together. */
  #unwritten: { readonly bytes: Uint8Array; readonly start: number; end: number }[] = [];
  #writtenBytes = 0;
  readonly #maxBytes: number;
  readonly #maxAgeMs: number;
  #firstTimestamp = NO_TIMESTAMP;

  constructor(private readonly options: LogCopyOptions, readonly segment: CopiedSegment) {
    const indexPath = this.#pathOf("index");
    const timeIndexPath = this.#pathOf("timeindex");
    this.indexes = SegmentIndexes.empty({ baseOffset: segment.baseOffset, indexPath, timeIndexPath });
    const config = options.config();
    this.#maxBytes = Math.min(config.segmentBytes, MAX_SEGMENT_BYTES);
    // Roll by age, because retention deletes only whole segments. Compacted logs are exempt: few of their old records
    // remain, so their segments would be tiny.
    this.#maxAgeMs = config.compacts ? Infinity : config.segmentMs;
  }

  mustRollBefore(bytes: Uint8Array, start: number): boolean {
    const ageMs = this.#firstTimestamp < 0 ? 0 : roundedMaxTimestamp(bytes, start) - this.#firstTimestamp;
    return leaderEpoch(bytes, start) > this.segment.epoch || ageMs > this.#maxAgeMs ||
      this.segment.bytes + sizeInBytes(bytes, start) > this.#maxBytes || this.aborted.count >= MAX_ABORTED;
  }

  add(bytes: Uint8Array, start: number): void {
    const { segment } = this;
    const size = sizeInBytes(bytes, start);
    const timestamp = roundedMaxTimestamp(bytes, start);
    setLeaderEpoch(bytes, start, segment.epoch);
    if (this.#firstTimestamp < 0) this.#firstTimestamp = timestamp;
    this.indexes.add(segment.bytes, lastOffset(bytes, start), timestamp, INDEX_INTERVAL_BYTES);
    const previous = this.#unwritten.at(-1);
    if (previous?.bytes === bytes && previous.end === start) previous.end += size;
    else this.#unwritten.push({ bytes, start, end: start + size });
    segment.bytes += size;
    segment.endOffset = lastOffset(bytes, start) + 1;
    segment.lastCrc = crc(bytes, start);
    if (!isControl(bytes, start)) segment.dataEndOffset = segment.endOffset;
  }

  async flush(): Promise<void> {
    await settleAll([this.#writeBatches(), ...this.isSealed ? [this.saveAborted(), this.#saveIndexes()] : []]);
  }

  async saveAborted(): Promise<void> {
    if (this.aborted.count === this.segment.abortedCount) return;
    await replaceFile(this.options.disk, this.#pathOf("txnindex"), this.aborted.encode());
    this.segment.abortedCount = this.aborted.count;
  }

  /** Syncs through the handle that has written: on NFS, no other handle learns of a failed write. */
  async #writeBatches(): Promise<void> {
    if (this.#unwritten.length === 0) return;
    const { disk } = this.options;
    const path = this.#pathOf("log");
    const isUntouched = this.#writtenBytes === 0 || (await disk.stat(path)).modifiedMs === this.segment.modifiedMs;
    const file = await disk.open(path, this.#writtenBytes === 0 ? "create" : "write");
    try {
      for (const { bytes, start, end } of this.#unwritten.splice(0)) {
        await file.write(this.#writtenBytes, bytes.subarray(start, end));
        this.#writtenBytes += end - start;
      }
      await file.sync();
    } finally {
      await file.close();
    }
    if (isUntouched) this.segment.modifiedMs = (await disk.stat(path)).modifiedMs;
  }

  async #saveIndexes(): Promise<void> {
    if (this.segment.bytes <= SMALL_SEGMENT_BYTES) return;
    this.indexes.seal();
    const { offsets, times } = this.indexes.encode();
    const { indexPath, timeIndexPath } = this.indexes.segment;
    const files = [{ path: indexPath, bytes: offsets }, { path: timeIndexPath, bytes: times }];
    await settleAll(files.map((file) => writeSynced(this.options.disk, file.path, file)));
    this.segment.hasIndexes = true;
  }

  #pathOf(suffix: SegmentSuffix): string {
    return pathOf(this.options.folder, this.segment, suffix);
  }
}

function pathOf(folder: string, { prefix, epoch, baseOffset }: CopiedSegment, suffix: SegmentSuffix): string {
  return `${folder}/${prefix}${segmentFileName(segmentStem(epoch, baseOffset), suffix)}`;
}

/** Returns the names of a segment's files, without the prefix. */
function filesOf({ epoch, baseOffset, hasIndexes, abortedCount }: CopiedSegment): string[] {
  const suffixes: SegmentSuffix[] = ["log"];
  if (hasIndexes) suffixes.push("index", "timeindex");
  if (abortedCount > 0) suffixes.push("txnindex");
  return suffixes.map((suffix) => segmentFileName(segmentStem(epoch, baseOffset), suffix));
}

function prefixedFilesOf(segment: CopiedSegment): string[] {
  return filesOf(segment).map((name) => segment.prefix + name);
}

function byProducer(open: readonly OpenTransaction[]): Map<number, OpenTransaction> {
  return new Map(open.map((transaction) => [transaction.producerId, transaction]));
}
