/** Encoded records that wait to be sent. They hold no object each, so the garbage collector has nothing to copy. */

import type { ByteSink } from "../../protocol/records/byte_sink.ts";
import {
  type BatchRecord,
  type RecordInput,
  recordsOf,
  RecordsWriter,
  wrapInBatch,
} from "../../protocol/records/record.ts";

/** A buffer that is kept has at most 1 MiB. */
const MAX_SPARES = 64;

export class Backlog {
  /** The size of the records, which includes those that are being sent. */
  bytes = 0;
  /** The batches of each partition, in order. No list is empty. */
  readonly queues = new Map<number, RecordsWriter[]>();
  #change: PromiseWithResolvers<void> | null = null;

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

  /** Puts back a batch that was taken, and cuts the partition's records into batches anew. */
  putBack(partition: number, taken: RecordsWriter, batchBytes: number): void {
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

  /** Resolves at the next {@link notify}. The sender waits here for records, and their source for room. */
  changed(): Promise<void> {
    return (this.#change ??= Promise.withResolvers()).promise;
  }

  notify(): void {
    this.#change?.resolve();
    this.#change = null;
  }

  #newBatch(): RecordsWriter {
    return new RecordsWriter(null, this.spares.pop());
  }
}
