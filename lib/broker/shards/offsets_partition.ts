/**
 * A group shard as a partition of `__consumer_offsets`. Records are encoded from the journal's change feed when they are
 * fetched. All are durable, and none is transactional.
 */
import { yieldToEventLoop } from "../../base/clock.ts";
import { ErrorCode } from "../../base/errors.ts";
import type { Int64 } from "../../base/int64.ts";
import { OFFSETS_TOPIC } from "../../cluster/topics/topic_name.ts";
import { offsetsTopicRecord } from "../../coordinator/groups/offsets_topic_records.ts";
import { HEADER_BYTES, MAX_OFFSET_DELTA } from "../../protocol/records/batch.ts";
import { buildBatch, type RecordInput } from "../../protocol/records/record.ts";
import type { Journal } from "../../storage/journal/journal.ts";
import type { EpochEnd } from "../../storage/log/epochs.ts";
import type { FoundRecord } from "../../storage/log/log_lookup.ts";
import type { ReadOutcome, ReadRequest } from "../../storage/log/log_reader.ts";
import type { PartitionStateName } from "../partitions/partition_status.ts";
import type { PartitionWatcher, ReadableLog, ReadablePartition } from "../partitions/readable_partition.ts";

/** Reads yield to the event loop after this many bytes of entries. */
const SLICE_BYTES = 128 * 1024;
/** Upper bound of a record's size in a batch, excluding key and value. */
const RECORD_OVERHEAD_BYTES = 32;

/** The partition of one shard under one epoch. It is its own log. */
export class OffsetsPartition implements ReadablePartition, ReadableLog {
  readonly topic = OFFSETS_TOPIC;
  readonly logStartOffset = 0;
  fetchedBytes = 0;
  readonly #watchers = new Set<PartitionWatcher>();
  #bytesSinceYield = 0;

  constructor(readonly index: number, private readonly journal: Journal) {
    journal.changeListeners.add(() => {
      for (const watcher of this.#watchers) watcher.partitionChanged(this);
    });
  }

  get leaderEpoch(): number {
    return this.journal.epoch;
  }

  get state(): PartitionStateName {
    return this.journal.failure === null ? "leading" : "closed";
  }

  get appendedBytes(): number {
    return this.journal.feed.addedBytes;
  }

  get readableBytes(): number {
    return this.appendedBytes;
  }

  get openLog(): ReadableLog {
    return this;
  }

  log(): ReadableLog {
    return this;
  }

  watch(watcher: PartitionWatcher): void {
    this.#watchers.add(watcher);
  }

  unwatch(watcher: PartitionWatcher): void {
    this.#watchers.delete(watcher);
  }

  get highWatermark(): number {
    return this.journal.feed.endOffset;
  }

  get logEndOffset(): number {
    return this.highWatermark;
  }

  get lastStableOffset(): number {
    return this.highWatermark;
  }

  read(request: ReadRequest): ReadOutcome | Promise<ReadOutcome> {
    if (this.#bytesSinceYield >= SLICE_BYTES) {
      return yieldToEventLoop().then(() => {
        this.#bytesSinceYield = 0;
        return this.read(request);
      });
    }
    const { logStartOffset, highWatermark, lastStableOffset } = this;
    if (request.offset < logStartOffset || request.offset > highWatermark) {
      return { kind: "refused", errorCode: ErrorCode.OFFSET_OUT_OF_RANGE };
    }
    const offsets = { logStartOffset, highWatermark, lastStableOffset };
    return { kind: "batches", bytes: this.#batchFor(request), ...offsets, abortedTransactions: [], release() {} };
  }

  #batchFor({ offset, maxBytes, minOneBatch }: ReadRequest): Uint8Array {
    const { feed } = this.journal;
    const first = feed.indexOf(offset);
    if (first === feed.records.length) return new Uint8Array(0);
    const baseOffset = feed.records.at(first).offset;
    const records: RecordInput[] = [];
    let room = maxBytes - HEADER_BYTES;
    for (let at = first; at < feed.records.length && this.#bytesSinceYield < SLICE_BYTES; at++) {
      const entry = feed.records.at(at);
      const offsetDelta = entry.offset - baseOffset;
      if (offsetDelta > MAX_OFFSET_DELTA) break;
      const { key, value } = offsetsTopicRecord(entry);
      this.#bytesSinceYield += entry.key.length + (entry.value?.length ?? 0);
      room -= RECORD_OVERHEAD_BYTES + key.length + (value?.length ?? 0);
      if (room < 0 && !(minOneBatch && at === first)) break;
      records.push({ key, value, offsetDelta, timestamp: entry.timestamp });
    }
    return records.length === 0
      ? new Uint8Array(0)
      : buildBatch({ records, baseOffset, leaderEpoch: this.leaderEpoch });
  }

  offsetForTimestamp(timestampMs: Int64): Promise<FoundRecord | null> {
    const { records } = this.journal.feed;
    for (let at = 0; at < records.length; at++) {
      if (records.timestampAt(at) < timestampMs) continue;
      const { offset, timestamp } = records.at(at);
      return Promise.resolve({ offset, timestamp, leaderEpoch: this.leaderEpoch });
    }
    return Promise.resolve(null);
  }

  maxTimestamp(): Promise<FoundRecord | null> {
    const { records } = this.journal.feed;
    let newestMs = 0;
    for (let at = 0; at < records.length; at++) newestMs = Math.max(newestMs, records.timestampAt(at));
    return this.offsetForTimestamp(newestMs);
  }

  /** A takeover never truncates the feed, so every epoch ends at the high watermark. */
  endOffsetForEpoch(epoch: number): EpochEnd {
    const isKnown = epoch >= 0 && epoch <= this.leaderEpoch;
    return isKnown ? { epoch, endOffset: this.highWatermark } : { epoch: -1, endOffset: -1 };
  }

  epochAt(): number {
    return this.leaderEpoch;
  }

  segmentBaseOffsets(): number[] {
    return [this.logStartOffset];
  }

  activeProducers(): [] {
    return [];
  }
}
