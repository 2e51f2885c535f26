/**
 * Keeps the copy of one partition equal to the source's log. A copy can differ from that log in three ways:
 *
 * - **Retention** has moved the log's start. The copy drops the same records.
 * - **Truncation**, after an unclean election, has replaced the log's end. So after each start and each change of the
 *   leader, the copy asks where its last leader epoch ends (KIP-320), and then compares its last batch.
 * - **Compaction** has removed a tombstone or a transaction marker before the copy had read it, though the copy has the
 *   records before. The source keeps those for `delete.retention.ms`. So a copy that is further behind than that, and
 *   meets a gap, is *in doubt*. It is made again, until one pass is fast enough or two passes give the same bytes.
 *   A copy is not compacted itself, so it is also made again when it has grown to several times the source's size.
 */

import * as z from "zod";
import type { Clock } from "../../../base/clock.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { partitionKey } from "../../../partition_state.ts";
import {
  baseOffset,
  checkBatch,
  crc,
  isControl,
  lastOffsetDelta,
  MAGIC,
  magic,
  nextOffset,
  producerId,
  recordsCount,
  setProducerId,
  sizeInBytes,
} from "../../../protocol/records/batch.ts";
import { LogCopy, type LogCopyOptions, savedLog } from "../log_copy.ts";
import type { ProducerIdMap } from "./producer_ids.ts";
import { type Fetched, type SourcePartition, SourceProblem } from "./source.ts";

export const savedPartition = z.object({
  log: savedLog,
  completeAsOfMs: z.number(),
  isInDoubt: z.boolean(),
  passBytes: z.number().optional(),
});
export type SavedPartition = z.infer<typeof savedPartition>;

export interface PartitionCopyOptions extends LogCopyOptions {
  readonly clock: Clock;
  readonly producerIds: ProducerIdMap;
  /** Tells the user what has happened to the copy. */
  note(text: string): void;
}

const MAX_PASSES = 3;
/** How many times the source's size a copy of a compacted log may have. Copying again then adds at most half the traffic. */
const MAX_GROWTH = 3;
const SMALL_COPY_BYTES = 1024 * 1024;
const MAX_NAMED_PRODUCERS = 8;

export class PartitionCopy implements SourcePartition {
  readonly topic: string;
  readonly topicId: string;
  readonly partition: number;
  readonly log: LogCopy;
  leaderId = -1;
  leaderEpoch = -1;
  /** What comes next: asking for the log's start and the end of the last epoch, comparing the last batch, or copying. */
  phase: "locating" | "comparing" | "copying" = "locating";
  /** Stays until the source has answered a fetch. */
  problem: SourceProblem | null = null;
  /** The source's offsets at the last fetch; null before. */
  sourceRange: { readonly startOffset: number; readonly endOffset: number } | null = null;
  /** Whether the copy has reached the end that the source had after the last {@link setNewGoal}. */
  hasReachedGoal = false;
  /** Some of the source's producers that have written since this set was last cleared; −1 for those without an ID. */
  readonly producers = new Set<number>();
  /** The end of the source's log at a wall-clock time. */
  #goal: { readonly offset: number; readonly asOfMs: number } | null = null;
  /** The copy has all that the source had at this wall-clock time. For a copy that was empty then, that is its start. */
  completeAsOfMs: number;
  #isInDoubt: boolean;
  /** The result of the previous pass, which was in doubt. */
  #previousPass: { readonly endOffset: number; readonly bytes: number } | null = null;
  #passes = 1;
  /** The size of the copy when it first caught up; undefined until then. */
  #passBytes: number | undefined;

  constructor(private readonly options: PartitionCopyOptions, source: SourcePartition, saved?: SavedPartition) {
    ({ topic: this.topic, topicId: this.topicId, partition: this.partition } = source);
    this.log = new LogCopy(options, saved?.log);
    this.completeAsOfMs = saved?.completeAsOfMs ?? 0;
    this.#isInDoubt = saved?.isInDoubt ?? false;
    this.#passBytes = saved?.passBytes;
  }

  /** The offset for the next fetch. */
  get fetchOffset(): number {
    return this.phase === "comparing" ? this.log.endOffset - 1 : this.log.endOffset;
  }

  /** How many offsets the copy was behind at the last fetch. */
  get lag(): number {
    return Math.max(0, (this.sourceRange?.endOffset ?? 0) - this.log.endOffset);
  }

  /** Flushes, and returns the state from which a later process can go on. @throws {DiskError} */
  async saved(): Promise<SavedPartition> {
    const log = await this.log.saved();
    return { log, completeAsOfMs: this.completeAsOfMs, isInDoubt: this.#isInDoubt, passBytes: this.#passBytes };
  }

  /** Whether {@link restartIfOversized} could act. */
  get mayBeOversized(): boolean {
    return this.options.config().compacts && this.log.bytes > SMALL_COPY_BYTES;
  }

  /**
   * Begins the copy again if the source has compacted most of it away.
   * @param sourceBytes the size of the source's log. If the source does not tell, its size at the last pass stands in
   */
  restartIfOversized(sourceBytes = this.#passBytes ?? Infinity): void {
    if (!this.mayBeOversized || this.log.bytes <= MAX_GROWTH * sourceBytes) return;
    this.log.truncateTo(-1);
    this.#afterTruncation();
  }

  setNewGoal(): void {
    this.#goal = null;
    this.hasReachedGoal = false;
  }

  setLeader({ leaderId, leaderEpoch }: SourcePartition): void {
    if (leaderId !== this.leaderId || leaderEpoch !== this.leaderEpoch) this.#locateAgain();
    this.leaderId = leaderId;
    this.leaderEpoch = leaderEpoch;
  }

  fail(problem: SourceProblem): void {
    this.problem = problem;
    if (problem.code === ErrorCode.OFFSET_OUT_OF_RANGE) this.#locateAgain();
  }

  /** Drops segments that have been damaged on the volume, so that they are fetched again. @throws {DiskError} */
  async checkFiles(): Promise<void> {
    const path = await this.log.dropDamaged();
    if (path === null) return;
    this.#note(`${path} is missing or damaged; copying again from offset ${this.log.endOffset}`);
    this.#afterTruncation();
  }

  /** Begins an empty copy at an offset. */
  beginAt(offset: number): void {
    this.log.restartAt(offset);
    this.completeAsOfMs = this.options.clock.wallMs();
    this.#isInDoubt = false;
    this.#passBytes = undefined;
    this.phase = "copying";
  }

  /** Follows the source's retention. */
  takeStart(startOffset: number): void {
    if (startOffset > this.log.endOffset && this.log.last !== undefined) {
      this.#note(`the source has deleted offsets ${this.log.endOffset} to ${startOffset - 1} before they were copied`);
    }
    this.log.trimTo(startOffset);
  }

  /** Takes the source's answer to where the copy's last leader epoch ends. An unknown epoch ends at −1. */
  takeEpochEnd({ leaderEpoch, endOffset }: { readonly leaderEpoch: number; readonly endOffset: number }): void {
    const formerEnd = this.log.endOffset;
    if (this.log.truncateTo(endOffset, leaderEpoch)) this.#reportTruncation(formerEnd);
    else this.phase = "comparing";
  }

  /**
   * Takes the answer to a fetch at {@link fetchOffset}. Returns whether that has brought the copy forward.
   * @param sentMs the wall-clock time before the fetch
   */
  takeFetched({ records, highWatermark, logStartOffset }: Fetched, sentMs: number): boolean {
    const { phase, log, log: { endOffset } } = this;
    this.problem = null;
    this.sourceRange = { startOffset: logStartOffset, endOffset: highWatermark };
    this.#goal ??= { offset: highWatermark, asOfMs: sentMs };
    if (records !== null) this.#takeBatches(records);
    log.trimTo(logStartOffset);
    const isAtGoal = this.phase === "copying" && this.problem === null && log.endOffset >= (this.#goal?.offset ?? NaN);
    if (isAtGoal) this.#reachGoal();
    return isAtGoal || this.phase !== phase || log.endOffset !== endOffset;
  }

  #takeBatches(bytes: Uint8Array): void {
    const { log, options: { clock, config, producerIds } } = this;
    const { compacts, deleteRetentionMs } = config();
    const mayMissTombstones = compacts && log.last !== undefined &&
      clock.wallMs() - this.completeAsOfMs > deleteRetentionMs;
    for (let at = 0;; at += sizeInBytes(bytes, at)) {
      const check = checkBatch(bytes, at);
      // A response may end inside a batch.
      if (check === "incomplete") return;
      if (check === "corrupt") return this.#refuseBatch(magic(bytes, at));
      const producer = producerId(bytes, at);
      setProducerId(bytes, at, producerIds.imported(producer));
      if (this.phase === "comparing") {
        if (!this.#compareLastBatch(bytes, at, compacts)) return;
        if (baseOffset(bytes, at) < log.endOffset) continue;
      }
      const isInOrder = baseOffset(bytes, at) >= log.endOffset || log.last === undefined;
      // The CRC does not cover the offset. Only compaction leaves gaps, and no batch lies past the high watermark.
      if (!isInOrder || nextOffset(bytes, at) > this.sourceRange!.endOffset) return this.#refuseBatch(MAGIC);
      if (nextOffset(bytes, at) <= log.endOffset) continue;
      const hasGap = baseOffset(bytes, at) > log.endOffset || recordsCount(bytes, at) <= lastOffsetDelta(bytes, at);
      this.#isInDoubt ||= mayMissTombstones && hasGap;
      if (!isControl(bytes, at) && this.producers.size < MAX_NAMED_PRODUCERS) this.producers.add(producer);
      log.append(bytes, at);
      if (this.#previousPass !== null) this.#compareWithPreviousPass(this.#previousPass);
    }
  }

  /** Returns whether the first batch of a fetch at the copy's last offset agrees with the copy. */
  #compareLastBatch(bytes: Uint8Array, at: number, compacts: boolean): boolean {
    const { log, log: { endOffset } } = this;
    const endsAlike = nextOffset(bytes, at) === endOffset;
    // Compaction may have rewritten or removed the batch since.
    const agrees = compacts
      ? endsAlike || baseOffset(bytes, at) >= endOffset
      : endsAlike && crc(bytes, at) === log.last!.lastCrc;
    if (agrees) this.phase = "copying";
    else if (log.truncateTo(endOffset - 1)) this.#reportTruncation(endOffset);
    return agrees;
  }

  #compareWithPreviousPass({ endOffset, bytes }: { readonly endOffset: number; readonly bytes: number }): void {
    if (this.log.endOffset < endOffset) return;
    if (this.log.endOffset === endOffset && this.log.bytes === bytes) this.#isInDoubt = false;
    this.#previousPass = null;
  }

  #reachGoal(): void {
    const { log } = this;
    if (!this.#isInDoubt) {
      this.completeAsOfMs = this.#goal!.asOfMs;
      this.#goal = null;
      this.#passes = 1;
      this.#passBytes ??= log.bytes;
      this.hasReachedGoal = true;
    } else if (this.#passes < MAX_PASSES) {
      this.#note("compaction at the source may have removed tombstones before they were copied; copying again");
      this.#passes++;
      this.#previousPass = { endOffset: log.endOffset, bytes: log.bytes };
      log.truncateTo(-1);
      this.#locateAgain();
    } else {
      const text = "the source compacts faster than the copy reads; raise delete.retention.ms of the topic there";
      this.problem = new SourceProblem(`${partitionKey(this)}: ${text}`, false);
    }
  }

  #refuseBatch(format: number): void {
    const what = format === 0 || format === 1
      ? "has messages in a format from before Kafka 0.11"
      : "has a damaged batch";
    this.problem = new SourceProblem(`${partitionKey(this)}: the source ${what} at offset ${this.fetchOffset}`, false);
  }

  #reportTruncation(formerEnd: number): void {
    const cause = `the source no longer has the records that were copied up to offset ${formerEnd - 1}`;
    this.#note(`${cause}, as after an unclean election; copying again from offset ${this.log.endOffset}`);
    this.#afterTruncation();
  }

  /** The records that are fetched again may be of any age. */
  #afterTruncation(): void {
    this.completeAsOfMs = 0;
    this.#locateAgain();
  }

  #locateAgain(): void {
    this.phase = "locating";
    this.setNewGoal();
  }

  #note(text: string): void {
    this.options.note(`${partitionKey(this)}: ${text}.`);
  }
}
