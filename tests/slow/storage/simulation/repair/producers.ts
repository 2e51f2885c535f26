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
  readonly usesWal: boolean;
}

export class Producers {
  readonly #all: TransactionalProducer[] = [1, 2].map((producerId) => (
    { producerId, producerEpoch: 0, sequence: 0, transaction: null, marker: null }
  ));

  constructor(private readonly world: World, private readonly options: ProducersOptions) {}

  /** Sends `count` batches at once. Resolves when each has its response, or the broker has been killed. */
  async send(count: number): Promise<void> {
    const { world, world: { random }, options } = this;
    const log = await world.log();
    if (log === null) return;
    if (options.usesWal) world.broker!.crowdWal();
    const idle = [...this.#all];
    const sending = Array.from({ length: count }, (_, at) => {
      const [producer] = random.chance(options.transactional) ? idle.splice(random.below(idle.length), 1) : [];
      if (producer?.transaction && random.chance(0.4)) producer.marker ??= random.pick(["commit", "abort"] as const);
      return producer?.marker ? this.#end(log, producer, at === 0) : this.#produce(log, producer, at === 0);
    });
    await world.run(Promise.all(sending));
  }

  /** Ends the open transactions, and aborts what an undetectable loss may have left open. Resolves to its success. */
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

  async #produce(log: PartitionLog, producer: TransactionalProducer | undefined, beginsWrite: boolean): Promise<void> {
    const { random } = this.world;
    const transaction = producer ? producer.transaction ??= { outcome: "open" } : null;
    const sent = Array.from({ length: random.between(1, 3) }, (_, at) => {
      const key = `k${random.below(this.options.keys)}`;
      return this.#note(log, { key, transaction, beginsWrite: beginsWrite && at === 0 });
    });
    const records = sent.map(({ id, key }) => ({ key, value: String(id) }));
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
    const sent = this.#note(log, { key: null, transaction, beginsWrite });
    const marker = { result, producerId, producerEpoch: producerEpoch + 1, coordinatorEpoch: sent.id };
    if (!await this.#append(log, buildEndTransactionMarker(marker, sent.timestampMs), [sent])) return;
    Object.assign(producer, { producerEpoch: producerEpoch + 1, sequence: 0, transaction: null, marker: null });
  }

  #note({ leaderEpoch }: PartitionLog, fields: Pick<Sent, "key" | "transaction" | "beginsWrite">): Sent {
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
