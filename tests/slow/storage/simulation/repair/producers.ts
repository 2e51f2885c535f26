/** The producers of a schedule, and the transaction coordinator, which repeats a marker until it is acknowledged. */

import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { buildEndTransactionMarker, type TransactionResult } from "../../../../../lib/protocol/records/control.ts";
import { buildBatch } from "../../../../../lib/protocol/records/record.ts";
import type { PartitionLog } from "../../../../../lib/storage/partition_log.ts";
import type { Sent, Transaction } from "./model.ts";
import type { World } from "./world.ts";

interface TransactionalProducer {
  readonly producerId: number;
  /** Rises with each transaction (KIP-890). */
  producerEpoch: number;
  sequence: number;
  transaction: Transaction | null;
  /** The marker that is due. A transaction whose produce request has failed can only abort. */
  marker: TransactionResult | null;
}

export interface ProducersOptions {
  /** The probability that a batch belongs to a transaction. */
  readonly transactional: number;
  readonly keys: number;
  /** The probability that a record is a tombstone. */
  readonly tombstones: number;
  /** With 1, most batches have the same size, so that a position in one file begins a batch in another. */
  readonly maxRecords: number;
  readonly usesWal: boolean;
}

const utf8 = new TextEncoder();

export class Producers {
  readonly #all: TransactionalProducer[] = [1, 2].map((producerId) => (
    { producerId, producerEpoch: 0, sequence: 0, transaction: null, marker: null }
  ));

  constructor(private readonly world: World, private readonly options: ProducersOptions) {}

  /** Sends some requests, each after the response to the last. */
  async produce(requests: number): Promise<void> {
    for (let sent = 0; sent < requests; sent++) await this.send(this.world.random.pick([1, 1, 2, 3]));
  }

  /** Sends `count` batches at once. Resolves when each has its response, or the broker has been killed. */
  async send(count: number): Promise<void> {
    const { world, world: { random }, options } = this;
    const log = await world.log();
    if (log === null) return;
    if (!options.usesWal) world.broker!.avoidWal();
    const idle = [...this.#all];
    const sending = Array.from({ length: count }, (_, at) => {
      const [producer] = random.chance(options.transactional) ? idle.splice(random.below(idle.length), 1) : [];
      if (producer?.transaction && random.chance(0.4)) producer.marker ??= random.pick(["commit", "abort"] as const);
      return producer?.marker ? this.#end(log, producer, at === 0) : this.#produce(log, producer, at === 0);
    });
    await world.run(Promise.all(sending));
  }

  /** Ends the open transactions, and aborts what an unfinished write may have left open. Resolves to its success. */
  async endAll(): Promise<boolean> {
    const hasForgotten = this.world.model.sent.some(({ transaction }) => transaction?.outcome === "forgotten");
    for (const producer of this.#all) {
      if (hasForgotten) producer.transaction ??= { outcome: "open" };
      const log = producer.transaction && await this.world.log();
      if (log === null) continue;
      producer.marker ??= "abort";
      await this.world.run(this.#end(log, producer, true));
    }
    return this.#all.every(({ transaction }) => transaction === null);
  }

  /** Whether the coordinator has decided a commit whose marker is not acknowledged yet. */
  get isCommitting(): boolean {
    return this.#all.some(({ transaction }) => transaction?.outcome === "commit");
  }

  /** A copy of the topic has taken its place, in which kaas has aborted the open transactions. */
  topicReplaced(): void {
    for (const producer of this.#all) {
      if (producer.transaction?.outcome === "open") producer.transaction.outcome = "abort";
      Object.assign(producer, {
        producerEpoch: producer.producerEpoch + 2,
        sequence: 0,
        transaction: null,
        marker: null,
      });
    }
  }

  async #produce(log: PartitionLog, producer: TransactionalProducer | undefined, beginsWrite: boolean): Promise<void> {
    const { random } = this.world;
    const transaction = producer ? producer.transaction ??= { outcome: "open" } : null;
    const sent = Array.from({ length: random.between(1, this.options.maxRecords) }, (_, at) => {
      const key = `k${10 + random.below(this.options.keys)}`;
      const isTombstone = random.chance(this.options.tombstones);
      return this.#note(log, { key, isTombstone, transaction, beginsWrite: beginsWrite && at === 0 });
    });
    const records = sent.map(({ id, key, isTombstone }) => {
      const value = utf8.encode(String(id).padStart(4, "0"));
      return isTombstone ? { key, value: null, headers: [{ key: "id", value }] } : { key, value };
    });
    const timestamp = sent[0].timestampMs;
    if (producer === undefined) return void await this.#append(log, buildBatch({ records, timestamp }), sent);
    const { producerId, producerEpoch, sequence: baseSequence } = producer;
    const batch = buildBatch({ records, timestamp, producerId, producerEpoch, baseSequence, isTransactional: true });
    producer.sequence += records.length;
    producer.marker = "abort";
    if (await this.#append(log, batch, sent)) producer.marker = null;
  }

  async #end(log: PartitionLog, producer: TransactionalProducer, beginsWrite: boolean): Promise<void> {
    const { producerId, producerEpoch, transaction } = producer;
    const result = producer.marker!;
    if (transaction!.outcome === "open") transaction!.outcome = result;
    const sent = this.#note(log, { key: null, isTombstone: false, transaction, beginsWrite });
    const marker = { result, producerId, producerEpoch: producerEpoch + 1, coordinatorEpoch: sent.id };
    if (!await this.#append(log, buildEndTransactionMarker(marker, sent.timestampMs), [sent])) return;
    Object.assign(producer, { producerEpoch: producerEpoch + 1, sequence: 0, transaction: null, marker: null });
  }

  #note(
    { leaderEpoch }: PartitionLog,
    fields: Pick<Sent, "key" | "isTombstone" | "transaction" | "beginsWrite">,
  ): Sent {
    return this.world.model.send({ ...fields, leaderEpoch, timestampMs: this.world.clock.wallMs() });
  }

  /** Resolves to whether the batch is acknowledged. */
  async #append(log: PartitionLog, batch: Uint8Array, sent: readonly Sent[]): Promise<boolean> {
    const { clock, model, trace } = this.world;
    const outcome = log.append(batch, clock.wallMs());
    if (outcome.kind === "refused") return false;
    const [{ key, transaction }] = sent;
    const kind = key === null ? `${transaction!.outcome} marker` : transaction ? "transactional batch" : "batch";
    const producer = this.#all.find((one) => transaction !== null && one.transaction === transaction);
    trace.push(`    ${outcome.baseOffset}-${outcome.lastOffset}: ${kind} ${producer?.producerId ?? ""}`);
    if (await log.durable(outcome.ticket) !== ErrorCode.NONE) return false;
    sent.forEach((one, at) => model.acknowledged(one, outcome.baseOffset + at));
    return true;
  }
}
