/**
 * Writes records over the Kafka protocol, as an idempotent producer with `acks=all`: a retry never duplicates or reorders
 * records, and they are durable when `write` resolves.
 */

import type { Random } from "../../base/clock.ts";
import { ErrorCode } from "../../base/errors.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { initProducerIdRequest, initProducerIdResponse } from "../../protocol/messages/init_producer_id.ts";
import { produceRequest, produceResponse } from "../../protocol/messages/produce.ts";
import { Compression, incrementSequence, recordsCount } from "../../protocol/records/batch.ts";
import { ByteSink } from "../../protocol/records/byte_sink.ts";
import { type RecordInput, RecordsWriter, wrapInBatch } from "../../protocol/records/record.ts";
import { keysOf, type Leaders } from "./leaders.ts";
import { partitionOfKey } from "./partitioner.ts";

/** A record to write. The timestamp defaults to now. */
export interface NewRecord extends Omit<RecordInput, "offsetDelta"> {
  /** By default, the key decides. Records without a key go to one random partition for each `write`. */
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
  readonly bytes: Uint8Array;
  /** Indexes of the partition's records that are not yet written. The batch holds the first of them. */
  readonly queue: number[];
}

/** For `max.message.bytes` and for `segment.bytes`. */
const TOO_LARGE: readonly number[] = [ErrorCode.MESSAGE_TOO_LARGE, ErrorCode.RECORD_LIST_TOO_LARGE];

/** Writes to one topic. One `write` at a time. */
export class RecordWriter {
  /** How many records were acknowledged, including those of a `write` that failed halfway. */
  acknowledged = 0;
  #producer: Producer | null = null;
  /** A batch is closed at this size, before compression. Shrinks if the topic refuses such batches. */
  #batchBytes = 640 * 1024;
  readonly #sink = new ByteSink();

  constructor(
    private readonly leaders: Leaders,
    private readonly random: Random,
    private readonly topic: string,
    private readonly compression: Compression = Compression.none,
  ) {}

  /** Returns where each record was stored. @throws what {@link Leaders.ask} throws; some may have been written */
  async write(records: readonly NewRecord[]): Promise<RecordMetadata[]> {
    const { topic } = this;
    const partitions = await this.leaders.partitionsOf(topic);
    const keyless = Math.floor(this.random.next() * partitions.length);
    const queues = new Map<number, number[]>();
    for (let at = 0; at < records.length; at++) {
      const { key = null, partition = key === null ? keyless : partitionOfKey(key, partitions.length) } = records[at];
      if (queues.get(partition)?.push(at) === undefined) queues.set(partition, [at]);
    }
    const written = new Array<RecordMetadata>(records.length);
    while (queues.size > 0) {
      const producer = this.#producer ?? await this.#register({ topic, partition: [...queues.keys()][0] });
      // After a failure the sequence numbers are unknown, and the next write needs a new producer id.
      this.#producer = null;
      const batches = Array.from(queues, ([partition, queue]) => (
        { topic, partition, queue, bytes: this.#encode(producer, partition, records, queue) }
      ));
      await this.#send(batches, ({ partition, queue, bytes }, offset) => {
        const count = recordsCount(bytes);
        for (const at of queue.splice(0, count)) written[at] = { partition, offset: offset++ };
        if (queue.length === 0) queues.delete(partition);
        producer.sequences[partition] = incrementSequence(producer.sequences[partition] ?? 0, count);
        this.acknowledged += count;
      });
      this.#producer = producer;
    }
    return written;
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

  /** Builds one batch from the first records of a queue. */
  #encode(
    { sequences, ...identity }: Producer,
    partition: number,
    records: readonly NewRecord[],
    queue: readonly number[],
  ): Uint8Array {
    const nowMs = this.leaders.clock.wallMs();
    const writer = new RecordsWriter(null, this.#sink);
    for (const at of queue) {
      writer.add(records[at], records[at].timestamp ?? nowMs);
      if (writer.length >= this.#batchBytes) break;
    }
    return wrapInBatch(writer, { ...identity, compression: this.compression, baseSequence: sequences[partition] ?? 0 });
  }

  /** Calls `stored` for each batch, except for batches that have to be split. */
  async #send(batches: readonly Batch[], stored: (batch: Batch, baseOffset: number) => void): Promise<void> {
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
        else if (TOO_LARGE.includes(errorCode) && recordsCount(key.bytes) > 1) this.#batchBytes = halfBytes;
        else return [{ key, errorCode, errorMessage: recordErrors[0]?.batchIndexErrorMessage ?? errorMessage }];
        return [];
      });
    }, "Write");
  }
}
