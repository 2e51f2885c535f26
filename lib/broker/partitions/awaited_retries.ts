/**
 * Remembers batches of idempotent producers that got a retriable error: the partition was not yet open or led here, the
 * topic was not yet known, or the log was closed before they were durable.
 *
 * A producer has several batches in flight. A later one may find the partition open, and a log accepts any first
 * sequence number from an unknown producer. The rejected batch could then never be appended. So later batches are
 * rejected too, until it has been retried.
 *
 * A log that knows the producer would answer OUT_OF_ORDER_SEQUENCE_NUMBER. librdkafka then begins a new epoch, in which
 * it sends its unanswered batches of all partitions again, and those are no longer recognized as duplicates.
 *
 * librdkafka can also send a later batch first when another leader has refused the earlier one, or when that was lost
 * with a connection. This broker cannot know of the earlier batch then. So any gap of librdkafka gets a retriable error
 * at first, after which it starts over from its oldest unacknowledged batch. Only a gap that it repeats is real.
 */
import { FairCache } from "../../base/client.ts";
import type { Clock } from "../../base/clock.ts";
import { MAX_TOPIC_NAME_LENGTH } from "../../cluster/topics/topic_name.ts";
import type { ClientLibrary } from "../../network/server/client_library.ts";
import { baseSequence, HEADER_BYTES, magic, producerEpoch, producerId } from "../../protocol/records/batch.ts";
import type { PartitionLog } from "../../storage/partition_log.ts";
import { expectedSequence } from "../../storage/side_files/producer_state.ts";
import type { ProducerRow } from "../../storage/side_files/producer_table.ts";

/** The producers' default delivery timeout. After it, a producer gives up on the batch and continues. */
const MEMORY_MS = 120_000;
/** Maximum number of (partition, producer) entries. */
const KEPT = 10_000;
const ID_CLASSES = 1024;
/** How often librdkafka must repeat a batch that leaves a gap. It backs off for about 100 ms each time. */
const GAP_RETRIES = 3;

/** Identifies a batch by producer and sequence number. */
export interface BatchOrigin {
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly baseSequence: number;
}

interface RefusedBatch extends BatchOrigin {
  readonly untilMs: number;
  /** How often the batch was refused for the gap before it. */
  readonly gapRefusals: number;
}

/** A batch's target partition. */
export interface BatchTarget {
  /** The name or id that the producer sent. The topic may be unknown here. */
  readonly topic: string;
  readonly index: number;
}

/** Returns a batch's origin; null if it is not from an idempotent producer. */
export function originOf(bytes: Uint8Array | null): BatchOrigin | null {
  if (bytes === null || bytes.length < HEADER_BYTES || magic(bytes) !== 2 || producerId(bytes) < 0) return null;
  return { producerId: producerId(bytes), producerEpoch: producerEpoch(bytes), baseSequence: baseSequence(bytes) };
}

/** The rejected batches that must be retried before their successors are accepted. */
export class AwaitedRetries {
  /** By partition and producer. */
  readonly #refused = new FairCache<RefusedBatch>(KEPT, "the bound on refused first batches");
  /** By the low bits of the producer ID: when the last entry expires. Most batches then need no key and no lookup. */
  readonly #lastUntilMs = new Float64Array(ID_CLASSES);

  constructor(private readonly clock: Pick<Clock, "monotonicMs">) {}

  /** Records a batch that was rejected and will be retried. */
  record(destination: BatchTarget, batch: BatchOrigin | null): void {
    if (batch === null || destination.topic.length > MAX_TOPIC_NAME_LENGTH) return;
    const key = keyOf(destination, batch.producerId);
    const nowMs = this.clock.monotonicMs();
    const before = this.#refused.get(key);
    // Keep the earliest batch, which may fail after its successors if it waited for a sync.
    const isKept = before !== undefined && before.untilMs > nowMs && before.producerEpoch >= batch.producerEpoch;
    if (isKept && !follows(before, batch)) return;
    this.#remember(key, batch, 0);
  }

  #remember(key: string, batch: BatchOrigin, gapRefusals: number): void {
    const untilMs = this.#lastUntilMs[batch.producerId % ID_CLASSES] = this.clock.monotonicMs() + MEMORY_MS;
    this.#refused.set(key, { ...batch, untilMs, gapRefusals });
  }

  /** Returns whether a valid batch must wait for the retry of an earlier one. */
  mustWait(
    destination: BatchTarget,
    bytes: Uint8Array,
    log: Pick<PartitionLog, "producer">,
    library?: ClientLibrary | null,
  ): boolean {
    const mayReorder = library?.name === "librdkafka";
    const lastUntilMs = this.#lastUntilMs[Math.abs(producerId(bytes)) % ID_CLASSES];
    const mayBeAwaited = lastUntilMs > 0 && lastUntilMs > this.clock.monotonicMs();
    const batch = mayReorder || mayBeAwaited ? originOf(bytes) : null;
    if (batch === null) return false;
    const leavesGap = mayLeaveGap(batch, log.producer(batch.producerId));
    if (!leavesGap && !mayBeAwaited) return false;
    const key = keyOf(destination, batch.producerId);
    const first = this.#refused.get(key);
    const nowMs = this.clock.monotonicMs();
    if (leavesGap && first !== undefined && follows(batch, first) && nowMs < first.untilMs) return true;
    const gapRefusals = first?.baseSequence === batch.baseSequence ? first.gapRefusals : 0;
    if (leavesGap && mayReorder && batch.baseSequence > 0 && gapRefusals < GAP_RETRIES) {
      this.#remember(key, batch, gapRefusals + 1);
      return true;
    }
    this.#refused.delete(key);
    return false;
  }
}

/**
 * Returns whether appending `batch` might skip sequence numbers. The log's producer state decides, because the rejected
 * batch may have been appended after all, for example by another leader.
 */
function mayLeaveGap(batch: BatchOrigin, known: Readonly<ProducerRow> | undefined): boolean {
  if (known === undefined) return true;
  return batch.producerEpoch >= known.producerEpoch && isLater(batch.baseSequence, expectedSequence(batch, known));
}

/** Whether a batch comes after another one in the same epoch. */
function follows(batch: BatchOrigin, other: BatchOrigin): boolean {
  return batch.producerEpoch === other.producerEpoch && isLater(batch.baseSequence, other.baseSequence);
}

/** Sequence numbers wrap around at 2^31. */
function isLater(sequence: number, other: number): boolean {
  return (sequence - other) << 1 > 0;
}

function keyOf({ topic, index }: BatchTarget, producerId: number): string {
  return `${topic}/${index}/${producerId}`;
}
