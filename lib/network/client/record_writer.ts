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
import { ByteSink } from "../../protocol/records/byte_sink.ts";
import {
  type BatchRecord,
  type RecordInput,
  recordsOf,
  RecordsWriter,
  wrapInBatch,
} from "../../protocol/records/record.ts";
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
  readonly bytes: Uint8Array;
}

/** Is told where a batch was stored. */
type OnStored = (first: RecordMetadata, count: number) => void;

/** No more records are taken while this much is not acknowledged. */
const MAX_BACKLOG_BYTES = 4 * 1024 * 1024;
/** A buffer that is kept has at most 1 MiB. */
const MAX_SPARES = 64;
/** Records without a key stay with their partition for this many bytes, unless all were acknowledged before that. */
const STICKY_BYTES = 1024 * 1024;
/** For `max.message.bytes` and for `segment.bytes`. */
const TOO_LARGE: readonly number[] = [ErrorCode.MESSAGE_TOO_LARGE, ErrorCode.RECORD_LIST_TOO_LARGE];

/** Encoded records that wait to be sent. They hold no object each, so the garbage collector has nothing to copy. */
class Backlog {
  /** The size of the records, which includes those that are being sent. */
  bytes = 0;
  /** The batches of each partition, in order. No list is empty. */
  readonly queues = new Map<number, RecordsWriter[]>();

  /** @param spares memory of former batches */
  constructor(private readonly spares: ByteSink[]) {}

  add(partition: number, record: RecordInput, nowMs: number, batchBytes: number): void {
    let queue = this.queues.get(partition);
    if (queue === undefined) this.queues.set(partition, queue = [this.#newBatch()]);
    else if (queue[queue.length - 1].length >= batchBytes) queue.push(this.#newBatch());
    const batch = queue[queue.length - 1];
    const before = batch.length;
    batch.add(record, record.timestamp ?? nowMs);
    this.bytes += batch.length - before;
  }

  /** Removes the first batch of a partition, so that it gets no more records. */
  take(partition: number): RecordsWriter {
    const queue = this.queues.get(partition)!;
    if (queue.length === 1) this.queues.delete(partition);
    return queue.shift()!;
  }

  /** Puts back a batch that was taken, and cuts the partition's records into smaller batches. */
  split(partition: number, taken: RecordsWriter, batchBytes: number): void {
    const batches = [taken, ...this.queues.get(partition) ?? []];
    this.queues.delete(partition);
    for (const batch of batches) {
      const records = recordsOf(wrapInBatch(batch), Infinity) as BatchRecord[];
      this.release(batch);
      for (const record of records) this.add(partition, record, 0, batchBytes);
    }
  }

  /** Forgets a batch that was taken. Its memory is used again. */
  release(batch: RecordsWriter): void {
    this.bytes -= batch.length;
    if (this.spares.length < MAX_SPARES) this.spares.push(batch.sink);
  }

  #newBatch(): RecordsWriter {
    return new RecordsWriter(null, this.spares.pop());
  }
}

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
    await this.writeAll([placed], ({ partition, offset }, count) => {
      for (const at of indexes.get(partition)!.splice(0, count)) written[at] = { partition, offset: offset++ };
    });
    return written;
  }

  /**
   * Writes records as they come. Those that come while a request is under way go into the next.
   * @throws what {@link write} throws, at once; or what `source` throws, after its earlier records were written
   */
  async writeAll(
    source: Iterable<readonly NewRecord[]> | AsyncIterable<readonly NewRecord[]>,
    onStored?: OnStored,
  ): Promise<void> {
    const backlog = new Backlog(this.#spares);
    const failure = Promise.withResolvers<never>();
    /** A round that has failed stays here, so that nothing is sent after a gap. */
    let round: Promise<void> | null = null;
    const send = (): void => {
      round = backlog.queues.size === 0 ? null : this.#sendRound(backlog, onStored).then(send);
      round?.catch(failure.reject);
    };
    const fill = async (): Promise<void> => {
      let keyless = 0;
      let stickyBytes = 0;
      try {
        for await (const records of source) {
          const count = await this.leaders.partitionCount(this.topic);
          if (round === null || stickyBytes >= STICKY_BYTES) {
            keyless = this.#anyOf(count);
            stickyBytes = 0;
          }
          stickyBytes += this.#add(backlog, records, count, keyless);
          if (round === null) send();
          while (backlog.bytes > MAX_BACKLOG_BYTES) await round;
        }
      } finally {
        while (round !== null) await round;
      }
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

  /** Sends the first batch of each partition. One that is too large returns to the backlog. */
  async #sendRound(backlog: Backlog, onStored?: OnStored): Promise<void> {
    const { topic, compression, leaders: { brokers } } = this;
    const producer = this.#producer ?? await this.#register({ topic, partition: [...backlog.queues.keys()][0] });
    // After a failure the sequence numbers are unknown, and the next write needs a new producer id.
    this.#producer = null;
    const { sequences, producerId, producerEpoch } = producer;
    const batches = [...backlog.queues.keys()].map((partition): Batch => {
      const records = backlog.take(partition);
      const header = { producerId, producerEpoch, compression, baseSequence: sequences[partition] ?? 0 };
      return { topic, partition, records, bytes: wrapInBatch(records, header) };
    });
    const stored = ({ partition, records }: Batch, offset: number): void => {
      sequences[partition] = incrementSequence(sequences[partition] ?? 0, records.count);
      this.acknowledged += records.count;
      onStored?.({ partition, offset }, records.count);
      backlog.release(records);
    };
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
        else if (TOO_LARGE.includes(errorCode) && key.records.count > 1) {
          backlog.split(key.partition, key.records, this.#batchBytes = halfBytes);
        } else return [{ key, errorCode, errorMessage: recordErrors[0]?.batchIndexErrorMessage ?? errorMessage }];
        return [];
      });
    }, "Write");
    this.#producer = producer;
  }
}

function partitionOf({ key = null, partition }: NewRecord, count: number, keyless: number): number {
  return partition ?? (key === null || count === 1 ? keyless : partitionOfKey(key, count));
}
