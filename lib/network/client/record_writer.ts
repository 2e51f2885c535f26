/**
 * Writes records over the Kafka protocol, as an idempotent producer with `acks=all`: a retry never duplicates or reorders
 * records, and they are durable when `write` resolves.
 */

import type { Random } from "../../base/clock.ts";
import { ErrorCode } from "../../base/errors.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { initProducerIdRequest, initProducerIdResponse } from "../../protocol/messages/init_producer_id.ts";
import { produceRequest, produceResponse } from "../../protocol/messages/produce.ts";
import { Compression, incrementSequence } from "../../protocol/records/batch.ts";
import type { ByteSink } from "../../protocol/records/byte_sink.ts";
import { type RecordInput, type RecordsWriter, wrapInBatch } from "../../protocol/records/record.ts";
import { Backlog } from "./backlog.ts";
import { keysOf, type Leaders } from "./leaders.ts";
import { partitionOfKey } from "./partitioner.ts";

/** A record to write. The timestamp defaults to now. */
export interface NewRecord extends Omit<RecordInput, "offsetDelta"> {
  /** By default, the key decides. Records without a key go to a random partition, and stay with it for a while. */
  partition?: number | undefined;
}

/** Where a record was stored. */
export interface RecordMetadata {
  readonly partition: number;
  readonly offset: number;
}

interface Producer {
  readonly producerId: number;
  readonly producerEpoch: number;
  /** The next sequence number, by partition. */
  readonly sequences: number[];
}

interface Batch extends TopicPartition {
  readonly records: RecordsWriter;
  readonly baseSequence: number;
  readonly bytes: Uint8Array;
}

/** Is told where a batch was stored. After a retry, that may not be in the order of the offsets. */
type OnStored = (first: RecordMetadata, count: number) => void;

/** With a second round of requests, the broker works on one while the other is built and sent. */
const MAX_ROUNDS = 2;
/** No more records are taken while this much is not acknowledged. */
const MAX_BACKLOG_BYTES = 4 * 1024 * 1024;
/** Records without a key stay with their partition for this many bytes, unless all were acknowledged before that. */
const STICKY_BYTES = 1024 * 1024;
/** For `max.message.bytes` and for `segment.bytes`. */
const TOO_LARGE: readonly number[] = [ErrorCode.MESSAGE_TOO_LARGE, ErrorCode.RECORD_LIST_TOO_LARGE];

/** Writes to one topic. One `write` or `writeAll` at a time. */
export class RecordWriter {
  /** How many records were acknowledged, including those of a `write` that failed halfway. */
  acknowledged = 0;
  #producer: Producer | null = null;
  /** A batch is closed at this size, before compression. Shrinks if the topic refuses such batches. */
  #batchBytes = 640 * 1024;
  readonly #spares: ByteSink[] = [];

  constructor(
    private readonly leaders: Leaders,
    private readonly random: Random,
    private readonly topic: string,
    private readonly compression: Compression = Compression.none,
  ) {}

  /** Returns where each record was stored. @throws what {@link Leaders.ask} throws; some may have been written */
  async write(records: readonly NewRecord[]): Promise<RecordMetadata[]> {
    const count = await this.leaders.partitionCount(this.topic);
    const keyless = this.#anyOf(count);
    const placed = records.map((record) => ({ ...record, partition: partitionOf(record, count, keyless) }));
    const indexes = Map.groupBy(placed.keys(), (at) => placed[at].partition);
    const written = new Array<RecordMetadata>(records.length);
    const batches: (RecordMetadata & { readonly count: number })[] = [];
    await this.writeAll([placed], (first, count) => batches.push({ ...first, count }));
    for (let { partition, offset, count } of batches.sort((a, b) => a.offset - b.offset)) {
      for (const at of indexes.get(partition)!.splice(0, count)) written[at] = { partition, offset: offset++ };
    }
    return written;
  }

  /**
   * Writes records as they come. Those that come while requests are under way go into the next.
   * @throws what {@link write} throws, at once; or what `source` throws, after its earlier records were written
   */
  async writeAll(
    source: Iterable<readonly NewRecord[]> | AsyncIterable<readonly NewRecord[]>,
    onStored?: OnStored,
  ): Promise<void> {
    const backlog = new Backlog(this.#spares);
    const failure = Promise.withResolvers<never>();
    let sending: Promise<void> | null = null;
    let hasFailed = false;
    const fill = async (): Promise<void> => {
      let keyless = 0;
      let stickyBytes = 0;
      try {
        for await (const records of source) {
          const count = await this.leaders.partitionCount(this.topic);
          if (sending === null || stickyBytes >= STICKY_BYTES) {
            keyless = this.#anyOf(count);
            stickyBytes = 0;
          }
          stickyBytes += this.#add(backlog, records, count, keyless);
          if (sending === null) send();
          else backlog.notify();
          while (backlog.bytes > MAX_BACKLOG_BYTES && !hasFailed) await backlog.changed();
          if (hasFailed) return;
        }
      } finally {
        while (sending !== null) await sending;
      }
    };
    /** After a failure, `sending` stays rejected, so that nothing is sent after a gap. */
    const send = (): void => {
      sending = backlog.queues.size === 0 ? null : this.#sendAll(backlog, onStored).then(send);
      sending?.catch((error) => {
        hasFailed = true;
        failure.reject(error);
        backlog.notify();
      });
    };
    await Promise.race([fill(), failure.promise]);
  }

  #anyOf(count: number): number {
    return Math.floor(this.random.next() * count);
  }

  /** Returns the size of the records. */
  #add(backlog: Backlog, records: readonly NewRecord[], partitionCount: number, keyless: number): number {
    const nowMs = this.leaders.clock.wallMs();
    const before = backlog.bytes;
    for (const record of records) {
      backlog.add(partitionOf(record, partitionCount, keyless), record, nowMs, this.#batchBytes);
    }
    return backlog.bytes - before;
  }

  /** Gets a producer id. Any broker gives one; this asks the leader of `key`. */
  async #register(key: TopicPartition): Promise<Producer> {
    let producer: Producer;
    await this.leaders.ask([key], async (nodeId) => {
      const request = { transactionalId: null, transactionTimeoutMs: -1 };
      const reply = await this.leaders.brokers.node(nodeId, initProducerIdRequest, initProducerIdResponse, request);
      producer = { producerId: reply.producerId, producerEpoch: reply.producerEpoch, sequences: [] };
      // The broker blames the cluster if the user may write to no topic at all.
      const isDenied = reply.errorCode === ErrorCode.CLUSTER_AUTHORIZATION_FAILED;
      return [{ key, errorCode: isDenied ? ErrorCode.TOPIC_AUTHORIZATION_FAILED : reply.errorCode }];
    }, "Write");
    return producer!;
  }

  /** Sends the backlog in rounds, each with one batch for each partition, until it is empty or a batch has to go back. */
  async #sendAll(backlog: Backlog, onStored?: OnStored): Promise<void> {
    const { topic, compression } = this;
    const producer = this.#producer ?? await this.#register({ topic, partition: [...backlog.queues.keys()][0] });
    // After a failure the sequence numbers are unknown, and the next write needs a new producer id.
    this.#producer = null;
    const { sequences, producerId, producerEpoch } = producer;
    const unstored = new Set<Batch>();
    /** A broker refuses a gap only if it knows the producer. Until that is certain, a batch must follow no other. */
    const unproven = new Set<number>();
    const proven = new Set<number>();
    const failures: unknown[] = [];
    let rounds = 0;
    let ended = Promise.resolve();
    let unstoredBytes = 0;
    let isHalted = false;
    const take = (partition: number): Batch => {
      const records = backlog.take(partition);
      const baseSequence = sequences[partition] ?? 0;
      const bytes = wrapInBatch(records, { producerId, producerEpoch, compression, baseSequence });
      const batch = { topic, partition, records, baseSequence, bytes };
      sequences[partition] = incrementSequence(baseSequence, records.count);
      if (!proven.has(partition)) unproven.add(partition);
      unstored.add(batch);
      unstoredBytes += records.length;
      return batch;
    };
    const stored = (batch: Batch, offset: number): void => {
      const { partition, records } = batch;
      proven.add(partition);
      unproven.delete(partition);
      unstored.delete(batch);
      unstoredBytes -= records.length;
      this.acknowledged += records.count;
      onStored?.({ partition, offset }, records.count);
      backlog.release(records);
    };
    do {
      const isDue = rounds === 0 || (rounds < MAX_ROUNDS && backlog.bytes - unstoredBytes >= this.#batchBytes);
      const batches = isDue && !isHalted
        ? [...backlog.queues.keys()].filter((one) => !unproven.has(one)).map(take)
        : [];
      if (batches.length === 0) {
        if (rounds > 0) await backlog.changed();
        continue;
      }
      const round = this.#send(batches, rounds++ > 0, stored).catch((error) => failures.push(error)).then(() => {
        isHalted ||= batches.some((batch) => unstored.has(batch));
      });
      // Rounds end in order, since a broker recognizes a retry only among a producer's last five batches.
      ended = ended.then(() => round).then(() => {
        rounds--;
        backlog.notify();
      });
    } while (rounds > 0 || (!isHalted && backlog.queues.size > 0));
    if (failures.length > 0) throw failures[0];
    for (const { partition, records, baseSequence } of [...unstored].reverse()) {
      backlog.putBack(partition, records, this.#batchBytes);
      sequences[partition] = baseSequence;
    }
    this.#producer = producer;
  }

  /**
   * Calls `stored` for each batch, except for those that are too large, and those that have overtaken another.
   * @param isFollowing whether earlier batches are still under way
   */
  async #send(
    batches: readonly Batch[],
    isFollowing: boolean,
    stored: (batch: Batch, baseOffset: number) => void,
  ): Promise<void> {
    const { brokers } = this.leaders;
    const halfBytes = this.#batchBytes / 2;
    await this.leaders.ask(batches, async (nodeId, led) => {
      const { responses: [reply] } = await brokers.node(nodeId, produceRequest, produceResponse, {
        acks: -1,
        timeoutMs: brokers.timeoutMs,
        topicData: led.map(({ name, topicId, keys }) => (
          { name, topicId, partitionData: Array.from(keys, ([index, { bytes }]) => ({ index, records: bytes })) }
        )),
      });
      return reply.partitionResponses.flatMap(({ index, errorCode, errorMessage, recordErrors, baseOffset }) => {
        const key = keysOf(led, this.topic).get(index)!;
        if (errorCode === ErrorCode.NONE) stored(key, baseOffset);
        else if (TOO_LARGE.includes(errorCode) && key.records.count > 1) this.#batchBytes = halfBytes;
        else if (!isFollowing || errorCode !== ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER) {
          return [{ key, errorCode, errorMessage: recordErrors[0]?.batchIndexErrorMessage ?? errorMessage }];
        }
        return [];
      });
    }, "Write");
  }
}

function partitionOf({ key = null, partition }: NewRecord, count: number, keyless: number): number {
  return partition ?? (key === null || count === 1 ? keyless : partitionOfKey(key, count));
}
