/**
 * One share group in one partition, at its leader: joins the window to the log, the clock and the volume.
 *
 * The window changes at once, and is then saved as a whole, so all acknowledgements during one sync share the next.
 * Nothing is rolled back: a failed save stalls the log, and the next leader starts from the volume.
 *
 * An instance exists only while its group uses the partition. Of an idle group, only the stored state remains.
 */

import { CoalescedTask } from "../../base/async/coalesced_task.ts";
import { Mutex } from "../../base/async/mutex.ts";
import { Backoff } from "../../base/async/retry.ts";
import { type Clock, repeat, sleep, type Timer } from "../../base/clock.ts";
import { ErrorCode, type Refusal, refuse } from "../../base/errors.ts";
import { errorText, type Logger } from "../../base/observability/logger.ts";
import { StateMemory } from "../../coordinator/state_memory.ts";
import { AcknowledgeType } from "../../protocol/messages/share_fetch.ts";
import {
  baseOffset,
  isControl,
  isTransactional,
  nextOffset,
  producerId,
  recordsCount,
  sizeInBytes,
} from "../../protocol/records/batch.ts";
import type { ReadLimit } from "../../storage/log/log_reader.ts";
import { PartitionLog } from "../../storage/partition_log.ts";
import type { AbortedRange } from "../../storage/segment/aborted_transactions.ts";
import type { Partition } from "../partitions/partition.ts";
import { DeadLetters } from "./dead_letters.ts";
import type { ShareRules } from "./share_rules.ts";
import {
  type Acknowledgement,
  type AcquireRequest,
  awaitsDeadLetter,
  type FetchedRange,
  isNearDeliveryLimit,
  type OffsetRun,
  type OffsetSpan,
  ShareWindow,
} from "./share_window.ts";

/** Records since the broker's start, by what became of their delivery. */
export type DeliveryCounts = Record<keyof typeof AcknowledgeType | "expire", number>;

/** What the groups of one partition have in common. */
export interface SharePartitionContext {
  readonly partition: Partition;
  readonly log: PartitionLog;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly memory: StateMemory;
  readonly counts: DeliveryCounts;
  readonly deadLetters: Pick<DeadLetters, "write">;
  rulesOf(groupId: string): ShareRules;
  /** Called when a group's instance has closed because the stored state is all that it had. */
  onIdle(groupId: string): void;
}

/** What a member asks for, and the limits of its read. */
export interface ShareRead extends AcquireRequest {
  readonly maxBytes: number;
  /** Checked after the read: a member that has gone must not be given locks. */
  isWanted(): boolean;
}

/** Locked runs, and whole batches that include them. `records` must not be used after `release`. */
export interface Delivery {
  readonly runs: readonly OffsetRun[];
  readonly records: Uint8Array;
  /** Whether the records have failed so often that no others may go with them. */
  readonly isNearDeliveryLimit: boolean;
  release(): void;
}

/** A fetch that waits for records. */
export interface ShareWaiter {
  /** Ends the wait and returns true, unless there are still too few records. */
  offer(): boolean;
}

const TYPE_NAMES = Object.keys(AcknowledgeType) as (keyof typeof AcknowledgeType)[];
/** Approximate memory, with the stored copies. */
export const SHARE_PARTITION_BYTES = 2048;
const RUN_BYTES = 256;
const MIN_READ_BYTES = 16 * 1024;
/** A longer backlog is not read to find the lag: its markers hardly matter, and they do not all fit into one read. */
const MAX_INSPECTED_OFFSETS = 200;
const REMOTE_WAIT_MS = 500;
/** The time between two checks for idleness. */
const IDLE_MS = 10_000;

export class SharePartition {
  /** The waiting fetches, in order of arrival. Only one is woken at a time, and passes on what it leaves. */
  readonly waiters = new Set<ShareWaiter>();
  readonly #reads = new Mutex();
  readonly #saves = new CoalescedTask(() => this.#write());
  #saving = Promise.resolve();
  #unfinishedSaves = 0;
  /** Whether a member has asked for the partition since the last check for idleness. */
  #isUsed = false;
  readonly #idleChecks: Timer;
  #timer: Timer | null = null;
  #timerDueMs = Infinity;
  #isClosed = false;
  #isWritingDeadLetters = false;
  /** Sizes from the last read. They limit the next, since clients ask for 50 MB and take 500 records. */
  #bytesPerOffset = 0;
  #batchBytes = 0;
  /** Offsets in which a read has found nothing, and which must not wake a waiter again. */
  #emptyRange: OffsetSpan | null = null;

  constructor(
    readonly groupId: string,
    private readonly window: ShareWindow,
    private readonly context: SharePartitionContext,
  ) {
    this.#idleChecks = repeat(context.clock, () => IDLE_MS, () => {
      this.closeIfIdle();
      this.#isUsed = false;
    });
    this.#changed();
  }

  /** Keeps the instance open for a member's request. */
  use(): this {
    this.#isUsed = true;
    return this;
  }

  /** Closes the instance unless it is in use, or has locks, delays, dead letters or unsaved changes. */
  closeIfIdle(): void {
    const isInUse = this.#isUsed || this.waiters.size > 0 || !this.#reads.isIdle;
    const hasWork = this.window.dueMs < Infinity || this.#isWritingDeadLetters || this.#unfinishedSaves > 0;
    if (this.#isClosed || isInUse || hasWork) return;
    this.close();
    this.context.onIdle(this.groupId);
  }

  /** Whether requests have to look the group up again: it was reset or idle, or the log takes no more writes. */
  get isClosed(): boolean {
    return this.#isClosed || this.context.log.refusal !== null;
  }

  /** Whether the window takes far more memory than the instance. */
  get isFragmented(): boolean {
    return RUN_BYTES * this.window.runs.length > 8 * SHARE_PARTITION_BYTES;
  }

  /** An estimate of the bytes that could be acquired now; 0 only if there are none. */
  get readyBytes(): number {
    const ready = this.#ready(1);
    return ready === null ? 0 : Math.max(1, (this.#limit() - ready.first) * this.#offsetBytes());
  }

  /** Resolves when all changes so far are durable. @throws {KafkaError} */
  get saved(): Promise<void> {
    return this.#saving;
  }

  /** Returns the start offset, the lag (KIP-1226), and what part of the lag is not available. */
  async status() {
    const { window, context: { log } } = this;
    this.#changed();
    const locks = new Map<string, number>();
    for (const { memberId, first, end } of window.runs) {
      if (memberId !== "") locks.set(memberId, (locks.get(memberId) ?? 0) + end - first);
    }
    const status = {
      startOffset: window.startOffset,
      lag: Math.max(0, log.highWatermark - window.startOffset - window.count("done")),
      locks: Array.from(locks, ([memberId, count]) => ({ memberId, count })),
      delayed: window.count("delayed"),
      deadLetters: window.count("rejected") + window.count("exhausted"),
    };
    return { ...status, lag: status.lag - await this.#unseenHoles() };
  }

  /** Returns for how many ms a member has held its oldest lock; Infinity if it holds none. */
  heldMs(memberId: string): number {
    const run = this.window.runs.find((run) => run.memberId === memberId);
    return run === undefined ? Infinity : this.context.clock.monotonicMs() - run.dueMs + this.#rules().lockMs;
  }

  /** Reads and locks the next records. Resolves to null if there are none, or to the error of the read. */
  acquire(request: ShareRead): Promise<Delivery | ErrorCode | null> {
    return this.#reads.run(() => this.#acquire(request));
  }

  /** Applies all acknowledgements or none. They may be confirmed once they are {@link saved}. */
  acknowledge(memberId: string, all: readonly Acknowledgement[]): Refusal | null {
    const rules = this.#rules();
    const { startOffset } = this.window;
    if (this.isClosed) {
      return refuse(
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        "The record locks were released, because the partition was closed on this broker.",
      );
    }
    if (
      !rules.allowsRenewal &&
      all.some(({ type, end }) => type === AcknowledgeType.renew && end > startOffset)
    ) {
      return refuse(ErrorCode.INVALID_RECORD_STATE, "share.renew.acknowledge.enable is false for this group.");
    }
    const refusal = this.window.acknowledge(memberId, all, rules, this.context.clock.monotonicMs());
    if (refusal !== null) return refusal;
    for (const { type, first, end } of all) {
      this.context.counts[TYPE_NAMES[type]] += Math.max(0, end - Math.max(first, startOffset));
    }
    this.#changed();
    return null;
  }

  /** Releases the locks of a member whose session has ended. */
  release(memberId: string): void {
    this.window.release(memberId, this.#rules(), this.context.clock.monotonicMs());
    this.#changed();
  }

  /** Wakes one waiting fetch if there are records, or all of them once this instance is closed. */
  wake(): void {
    if (this.waiters.size === 0 || (!this.isClosed && this.#ready(1) === null)) return;
    for (const waiter of this.waiters) if (waiter.offer() && !this.isClosed) return;
  }

  /** Drops the locks, and starts no further save. */
  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#idleChecks.cancel();
    this.wake();
  }

  async #acquire(request: ShareRead): Promise<Delivery | ErrorCode | null> {
    const { log, clock } = this.context;
    this.window.follow(log.logStartOffset);
    const ready = request.isWanted() ? this.#ready(request.maxRecords) : null;
    if (ready === null) return null;
    const offset = ready.first;
    const limit = this.#limit();
    const isRemote = log.isRemoteAt(ready.first);
    const bytes = Math.ceil(1.25 * (ready.end - offset) * this.#offsetBytes() + 2 * this.#batchBytes);
    const read = await log.read({
      offset,
      maxBytes: Math.min(request.maxBytes, Math.max(bytes, MIN_READ_BYTES)),
      minOneBatch: request.isFirst,
      limit: this.#readLimit(),
      remoteWaitMs: isRemote ? REMOTE_WAIT_MS : undefined,
    });
    // Retention has overtaken the read. The next one follows the log's start.
    if (read.kind === "refused") return read.errorCode === ErrorCode.OFFSET_OUT_OF_RANGE ? null : read.errorCode;
    let runs: OffsetRun[] = [];
    if (read.bytes.length === 0) {
      if (request.isFirst && !isRemote) this.#emptyRange = { first: offset, end: limit };
    } else if (!this.isClosed && request.isWanted()) {
      const fetched = stretchOf(offset, read.bytes, read.abortedTransactions);
      this.#bytesPerOffset = read.bytes.length / (fetched.end - baseOffset(read.bytes));
      this.#batchBytes = sizeInBytes(read.bytes);
      runs = this.window.acquire(fetched, request, this.#rules(), clock.monotonicMs());
      this.#changed();
    }
    if (runs.length === 0) {
      read.release();
      return null;
    }
    const records = batchesAround(read.bytes, runs[0].first, runs.at(-1)!.end);
    this.context.partition.fetchedBytes += records.length;
    const hasFailed = runs.some(({ deliveryCount }) =>
      isNearDeliveryLimit(deliveryCount - 1, this.#rules().deliveryLimit)
    );
    return { runs, records, isNearDeliveryLimit: hasFailed, release: read.release };
  }

  /**
   * Counts the offsets after the window that will never be delivered, such as markers, as far as one small read shows.
   * A fetch skips them, but a group whose members have left would keep them as lag for ever.
   */
  async #unseenHoles(): Promise<number> {
    const { window: { endOffset: offset }, context: { log } } = this;
    const limit = this.#limit();
    if (offset >= limit || limit - offset > MAX_INSPECTED_OFFSETS || log.isRemoteAt(offset)) return 0;
    let holes = 0;
    // A read ends with its segment, and a marker often follows its records in the next one.
    for (let first = offset, maxBytes = MIN_READ_BYTES; first < limit;) {
      const read = await log.read({ offset: first, maxBytes, minOneBatch: false, limit: this.#readLimit() });
      if (read.kind === "refused") break;
      const { end, batches } = stretchOf(first, read.bytes, read.abortedTransactions);
      maxBytes -= read.bytes.length;
      read.release();
      if (end === first) break;
      const countOf = (span: OffsetSpan) => Math.max(0, Math.min(span.end, limit) - Math.max(span.first, first));
      holes += batches.reduce((left, batch) => left - countOf(batch), countOf({ first, end }));
      first = end;
    }
    return holes;
  }

  /** Returns the offsets to read next; null if there are none. */
  #ready(maxRecords: number): OffsetSpan | null {
    const wanted = this.window.wanted(maxRecords, this.#rules());
    const limit = this.#limit();
    if (wanted === null || wanted.first >= limit) return null;
    return wanted.first === this.#emptyRange?.first && limit === this.#emptyRange.end ? null : wanted;
  }

  #readLimit(): ReadLimit {
    return this.#rules().readsCommitted ? "lastStableOffset" : "highWatermark";
  }

  #limit(): number {
    return this.context.log[this.#readLimit()];
  }

  #offsetBytes(): number {
    const { log } = this.context;
    return this.#bytesPerOffset ||
      (log.sizeBytes + log.remoteBytes) / Math.max(1, log.logEndOffset - log.logStartOffset);
  }

  #rules(): ShareRules {
    return this.context.rulesOf(this.groupId);
  }

  /** Starts all that a change of the window calls for. */
  #changed(): void {
    const { window, context: { log, memory } } = this;
    if (this.#isClosed) return;
    window.follow(log.logStartOffset);
    if (window.isDirty) {
      window.isDirty = false;
      this.#saving = this.#saves.run("");
      this.#unfinishedSaves++;
      this.#saving.then(() => this.#unfinishedSaves--, () => this.close());
    }
    memory.set(this.groupId, SHARE_PARTITION_BYTES + 4 * this.groupId.length + RUN_BYTES * window.runs.length);
    this.#arm();
    if (!this.#isWritingDeadLetters && window.runs.some(awaitsDeadLetter)) void this.#writeDeadLetters();
    this.wake();
  }

  #write(): Promise<void> {
    const { groupId, context: { log, clock } } = this;
    return log.shares.save(groupId, this.window.stored(groupId, clock.wallMs() - clock.monotonicMs()));
  }

  #arm(): void {
    const { window, window: { dueMs }, context: { clock, counts } } = this;
    if (dueMs >= this.#timerDueMs) return;
    this.#timer?.cancel();
    this.#timerDueMs = dueMs;
    this.#timer = clock.schedule(Math.ceil(dueMs - clock.monotonicMs()), () => {
      this.#timerDueMs = Infinity;
      counts.expire += window.expire(this.#rules(), clock.monotonicMs());
      this.#changed();
    });
  }

  /** Writes dead letters until none is left. Their records stay in the window meanwhile, however long that takes. */
  async #writeDeadLetters(): Promise<void> {
    const { groupId, window, context, context: { partition: { topic, index } } } = this;
    const fields = { group: groupId, topic, partition: index };
    const backoff = new Backoff({ minMs: 100, maxMs: 5000 });
    this.#isWritingDeadLetters = true;
    for (let dead; !this.isClosed && (dead = window.runs.filter(awaitsDeadLetter)).length > 0;) {
      try {
        // Otherwise a record could be delivered again after its dead letter.
        await this.#saving;
        const rules = this.#rules();
        const isDropped = rules.deadLetterTopic === "";
        if (isDropped) context.logger.warn("dead letters dropped: the group no longer has a topic for them", fields);
        window.archive(isDropped ? dead : await context.deadLetters.write(context, groupId, dead, rules));
        backoff.reset();
        this.#changed();
      } catch (failure) {
        if (this.isClosed) break;
        const error = errorText(failure, { forPeople: true });
        context.logger.warn("cannot write dead letters; retrying", { ...fields, error });
        await sleep(context.clock, backoff.nextMs());
      }
    }
    this.#isWritingDeadLetters = false;
  }
}

/**
 * Lists the batches of a read from `first`, without markers and the records of aborted transactions. Kafka locks markers
 * too, but librdkafka does not acknowledge one that arrives alone, which would then use up its deliveries.
 */
function stretchOf(first: number, bytes: Uint8Array, aborted: readonly AbortedRange[]): FetchedRange {
  const coming = aborted.toSorted((a, b) => b.firstOffset - a.firstOffset);
  const aborting = new Set<number>();
  const batches: OffsetSpan[] = [];
  let end = first;
  for (let at = 0; at < bytes.length; at += sizeInBytes(bytes, at)) {
    end = nextOffset(bytes, at);
    while (coming.length > 0 && coming.at(-1)!.firstOffset < end) aborting.add(coming.pop()!.producerId);
    const isAborted = isTransactional(bytes, at) && aborting.has(producerId(bytes, at));
    if (isControl(bytes, at)) aborting.delete(producerId(bytes, at));
    else if (!isAborted && recordsCount(bytes, at) > 0) batches.push({ first: baseOffset(bytes, at), end });
  }
  return { first, end, batches };
}

function batchesAround(bytes: Uint8Array, firstOffset: number, endOffset: number): Uint8Array {
  let start = 0;
  while (nextOffset(bytes, start) <= firstOffset) start += sizeInBytes(bytes, start);
  let end = start;
  while (end < bytes.length && baseOffset(bytes, end) < endOffset) end += sizeInBytes(bytes, end);
  return bytes.subarray(start, end);
}
