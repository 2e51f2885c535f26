/**
 * Reads records over the Kafka protocol.
 *
 *     const leaders = new Leaders(brokers, clock);
 *     const reader = new RecordReader(leaders, "read_committed");
 *     await reader.assign(await leaders.partitionsOf("orders"), { last: 10 }, "end");
 *     while (!reader.isDone) for (const record of await reader.poll()) show(record);
 *
 * Memory is bounded by one response from each broker and one decompressed batch.
 */

import { ErrorCode } from "../../base/errors.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { partitionKey } from "../../partition_state.ts";
import { fetchRequest, fetchResponse } from "../../protocol/messages/fetch.ts";
import {
  checkBatch,
  isControl,
  isTransactional,
  nextOffset,
  producerId,
  sizeInBytes,
} from "../../protocol/records/batch.ts";
import { readEndTransactionMarker } from "../../protocol/records/control.ts";
import { RecordsFault } from "../../protocol/records/fault.ts";
import { type BatchRecord, openRecords } from "../../protocol/records/record.ts";
import type { ValueOf } from "../../protocol/schema.ts";
import { BrokerRefusal } from "./broker_refusal.ts";
import { keysOf, type Leaders } from "./leaders.ts";
import { EARLIEST, LATEST, offsetsAt } from "./offsets.ts";

/** A position in a partition. `last` counts offsets back from the end, `timeMs` is in ms since 1970. */
export type Position =
  | "start"
  | "end"
  | { readonly offset: number }
  | { readonly last: number }
  | { readonly timeMs: number };

/** `read_committed` hides the records of open and aborted transactions. */
export type Isolation = "read_committed" | "read_uncommitted";

/** A record and where it is from. Its bytes are views into the response. */
export interface ReadRecord extends BatchRecord, TopicPartition {
  readonly producerId?: number;
}

/** What is left to read of a partition. */
export interface Range extends TopicPartition {
  offset: number;
  /** Exclusive; `Infinity` when following. */
  readonly endOffset: number;
  /** How many offsets that were asked for cannot be read until an open transaction ends. */
  heldBack?: number;
}

type Fetched = ValueOf<typeof fetchResponse>["responses"][number]["partitions"][number];

/** A poll waits for all brokers, so an idle one delays the records of the others by this much at most. */
const IDLE_WAIT_MS = 200;
const PARTITION_BYTES = 1024 * 1024;
const RESPONSE_BYTES = 4 * PARTITION_BYTES;

/** Reads some partitions, each in order. Its methods throw what {@link Leaders.ask} throws. */
export class RecordReader {
  readonly #isolationLevel: number;
  /** Fetch order. A partition that was just served moves to the back, so that no partition starves. */
  readonly #ranges = new Set<Range>();
  #isIdle = false;
  /** Whether damaged records are asked for again until the timeout, since a backup may heal them. */
  awaitsHealing = true;

  /**
   * @param partitionBytes how much one poll fetches of each partition
   * @param maxHeaders further headers of a record are left out. A small compressed batch can hold millions
   */
  constructor(
    private readonly leaders: Leaders,
    isolation: Isolation,
    private readonly partitionBytes = PARTITION_BYTES,
    private readonly maxHeaders = Infinity,
  ) {
    this.#isolationLevel = isolation === "read_committed" ? 1 : 0;
  }

  /** The assigned partitions, each with the offset after the last record that was taken. */
  get ranges(): readonly Readonly<Range>[] {
    return [...this.#ranges];
  }

  /** How many offsets are left to read. */
  get remaining(): number {
    return this.ranges.reduce((sum, { offset, endOffset }) => sum + Math.max(0, endOffset - offset), 0);
  }

  get isDone(): boolean {
    return this.remaining === 0;
  }

  /**
   * Adds partitions, to be read up to but not including `until`, or for ever if that is null. A partition's own `offset`
   * takes precedence over `from`. Positions outside the log are moved to its nearer end.
   */
  async assign(
    keys: readonly (TopicPartition & { readonly offset?: number | undefined })[],
    from: Position,
    until: Position | null,
  ): Promise<void> {
    const starts = await this.#offsetsAt(keys, EARLIEST);
    // The high watermarks come first, or records that arrive in between would seem to wait for a transaction.
    const watermarks = await offsetsAt(this.leaders, keys, LATEST);
    const ends = this.#isolationLevel === 0 ? watermarks : await this.#offsetsAt(keys, LATEST);
    // An offset behind an open transaction is in the log, and must not be moved back.
    const logEnds = ends.map((end, at) => Math.max(end, watermarks[at]));
    const resolve = async (position: Position, atEnd: number[]): Promise<number[]> => {
      if (typeof position === "string") return position === "start" ? starts : atEnd;
      if ("offset" in position) return keys.map(() => position.offset);
      if ("last" in position) return ends.map((end) => end - position.last);
      const found = await this.#offsetsAt(keys, Math.max(0, position.timeMs));
      return found.map((offset, at) => offset < 0 ? atEnd[at] : offset);
    };
    const firsts = await resolve(from, ends);
    const lasts = await resolve(until ?? "end", logEnds);
    keys.forEach(({ topic, partition, offset }, at) => {
      const inLog = (wanted: number) => Math.max(starts[at], Math.min(wanted, logEnds[at]));
      const first = inLog(offset ?? firsts[at]);
      const last = inLog(lasts[at]);
      const endOffset = until === null ? Infinity : inLog(Math.min(last, ends[at]));
      const heldBack = Math.max(0, last - Math.max(first, ends[at]));
      this.#ranges.add({ topic, partition, offset: first, endOffset, heldBack });
    });
  }

  /** Adds a partition whose offsets are already known. */
  add(range: Range): void {
    this.#ranges.add(range);
  }

  /** Stops reading one of {@link ranges}. */
  unassign(range: Readonly<Range>): void {
    this.#ranges.delete(range);
  }

  /**
   * Fetches once, and waits briefly if there is nothing. Records are decoded as they are taken; records that are not
   * taken come again with the next poll. Records that retention deletes before they are read are skipped.
   */
  async poll(): Promise<Iterable<ReadRecord>> {
    const fetched = new Map<Range, Fetched>();
    const overtaken: Range[] = [];
    const damaged: Range[] = [];
    const open = [...this.#ranges].filter(({ offset, endOffset }) => offset < endOffset);
    await this.leaders.ask(open, async (nodeId, led) => {
      const { brokers } = this.leaders;
      const reply = await brokers.node(nodeId, fetchRequest, fetchResponse, {
        maxWaitMs: this.#isIdle ? IDLE_WAIT_MS : 0,
        minBytes: 1,
        maxBytes: RESPONSE_BYTES,
        isolationLevel: this.#isolationLevel,
        topics: led.map(({ name, topicId, keys }) => ({
          topic: name,
          topicId,
          partitions: Array.from(keys.values(), ({ partition, offset }) => (
            { partition, fetchOffset: offset, partitionMaxBytes: this.partitionBytes }
          )),
        })),
        forgottenTopicsData: [],
      });
      if (reply.errorCode) throw new BrokerRefusal(`broker ${nodeId}`, reply.errorCode);
      return reply.responses.flatMap(({ topic, topicId, partitions }) =>
        partitions.flatMap((one) => {
          const key = keysOf(led, topic, topicId).get(one.partitionIndex)!;
          if (one.errorCode === ErrorCode.OFFSET_OUT_OF_RANGE) overtaken.push(key);
          else if (one.errorCode === ErrorCode.CORRUPT_MESSAGE && !this.awaitsHealing) damaged.push(key);
          else if (one.errorCode !== ErrorCode.NONE) return [{ key, errorCode: one.errorCode }];
          else if (one.records?.length) fetched.set(key, one);
          if (key.endOffset === Infinity && this.#isolationLevel === 1 && one.errorCode === ErrorCode.NONE) {
            key.heldBack = Math.max(0, one.highWatermark - Math.max(key.offset, one.lastStableOffset));
          }
          return [];
        })
      );
    }, "Read");
    if (damaged.length > 0) {
      throw new BrokerRefusal(`${partitionKey(damaged[0])} at offset ${damaged[0].offset}`, ErrorCode.CORRUPT_MESSAGE);
    }
    await this.#skipDeleted(overtaken);
    this.#isIdle = fetched.size === 0;
    return this.#recordsOf(open.filter((range) => fetched.has(range)), fetched);
  }

  *#recordsOf(served: readonly Range[], fetched: ReadonlyMap<Range, Fetched>): Generator<ReadRecord> {
    for (const range of served) {
      // Move a range back only when it is read, so that unread ranges come first in the next poll.
      if (this.#ranges.delete(range)) this.#ranges.add(range);
      yield* recordsIn(range, fetched.get(range)!, this.maxHeaders);
    }
  }

  async #skipDeleted(ranges: readonly Range[]): Promise<void> {
    for (const [at, start] of (await this.#offsetsAt(ranges, EARLIEST)).entries()) {
      if (start <= ranges[at].offset) throw new BrokerRefusal(partitionKey(ranges[at]), ErrorCode.OFFSET_OUT_OF_RANGE);
      ranges[at].offset = start;
    }
  }

  #offsetsAt(keys: readonly TopicPartition[], timestamp: number): Promise<number[]> {
    return offsetsAt(this.leaders, keys, timestamp, this.#isolationLevel);
  }
}

/** Yields the visible records within `range`, and advances it. @throws {KafkaError} at a damaged batch */
export function* recordsIn(
  range: Range,
  { records, abortedTransactions }: Pick<Fetched, "records" | "abortedTransactions">,
  maxHeaders = Infinity,
): Generator<ReadRecord> {
  const bytes = records!;
  const { topic, partition, endOffset } = range;
  const damage = (why: string) =>
    new BrokerRefusal(`${partitionKey(range)} at offset ${range.offset}`, ErrorCode.CORRUPT_MESSAGE, why);
  const upcoming = (abortedTransactions ?? []).toSorted((a, b) => b.firstOffset - a.firstOffset);
  const aborting = new Set<number>();
  for (let at = 0; range.offset < endOffset; at += sizeInBytes(bytes, at)) {
    const check = checkBatch(bytes, at);
    if (check === "incomplete") return;
    if (check === "corrupt") throw damage("the batch is damaged");
    const next = nextOffset(bytes, at);
    while (upcoming.length > 0 && upcoming.at(-1)!.firstOffset < next) aborting.add(upcoming.pop()!.producerId);
    if (isControl(bytes, at)) {
      if (readEndTransactionMarker(bytes, at)?.result === "abort") aborting.delete(producerId(bytes, at));
    } else if (!isTransactional(bytes, at) || !aborting.has(producerId(bytes, at))) {
      const cursor = openRecords(bytes, at);
      if (cursor instanceof RecordsFault) throw damage(cursor.message);
      const id = producerId(bytes, at);
      while (cursor.next() && cursor.offset < endOffset) {
        const { offset, timestamp } = cursor;
        if (offset < range.offset) continue;
        range.offset = offset + 1;
        const headers = cursor.headers(maxHeaders);
        yield {
          topic,
          partition,
          offset,
          timestamp,
          key: cursor.key(),
          value: cursor.value(),
          headers,
          producerId: id,
        };
      }
      if (cursor.fault !== null) throw damage(cursor.fault.message);
    }
    range.offset = Math.min(Math.max(range.offset, next), endOffset);
  }
}
