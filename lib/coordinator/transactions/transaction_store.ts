/**
 * How transactions are stored in the journal: one entry per transactional id. Every key and value starts with a layout
 * version, so that the format can evolve.
 */

import { FieldReader, FieldWriter } from "../../storage/journal/fields.ts";
import type { JournalEntry } from "../../storage/journal/journal.ts";
import { MAX_PRODUCER_EPOCH } from "../../protocol/records/control.ts";
import { Transaction, type TransactionState, transactionStates } from "./transaction.ts";

const LAYOUT = 1;
/** The only entry kind so far. */
const TRANSACTION = 1;

/** On-disk state numbers. They must never change. */
const stateNumbers: Readonly<Record<TransactionState, number>> = {
  Empty: 0,
  Ongoing: 1,
  PrepareCommit: 2,
  PrepareAbort: 3,
  CompleteCommit: 4,
  CompleteAbort: 5,
};

export function transactionEntry(transaction: Transaction): JournalEntry {
  const value = new FieldWriter().int8(LAYOUT).int8(stateNumbers[transaction.state])
    .int64(transaction.producerId).int32(transaction.producerEpoch)
    .int64(transaction.previousProducerId).int64(transaction.nextProducerId).int32(transaction.lastProducerEpoch)
    .int32(transaction.timeoutMs).int64(transaction.startedAtMs).int64(transaction.updatedAtMs);
  value.int32(transaction.partitions.size);
  for (const [topic, partitions] of transaction.partitions) {
    value.string(topic).int32(partitions.size);
    for (const partition of partitions) value.int32(partition);
  }
  value.int8(transaction.endBumpedEpoch ? 1 : 0).int32(transaction.markerRetries);
  return { key: keyOf(transaction.transactionalId), value: value.finish() };
}

export function transactionRemoval(transactionalId: string): JournalEntry {
  return { key: keyOf(transactionalId), value: null };
}

/**
 * Decodes an entry. Returns null for an unknown layout or kind.
 * @throws {RangeError} for truncated fields or an unknown state
 */
export function readTransaction({ key, value }: JournalEntry): Transaction | null {
  const keys = new FieldReader(key);
  const values = new FieldReader(value ?? new Uint8Array(0));
  if (keys.int8() !== LAYOUT || values.int8() !== LAYOUT || keys.int8() !== TRANSACTION) return null;
  const transaction = new Transaction(keys.string() ?? "");
  const number = values.int8();
  const state = transactionStates.find((name) => stateNumbers[name] === number);
  if (state === undefined) throw new RangeError(`unknown transaction state ${number}`);
  transaction.state = state;
  transaction.producerId = values.int64();
  // Earlier versions let the epoch overflow.
  transaction.producerEpoch = Math.min(values.int32(), MAX_PRODUCER_EPOCH);
  transaction.previousProducerId = values.int64();
  transaction.nextProducerId = values.int64();
  transaction.lastProducerEpoch = values.int32();
  transaction.timeoutMs = values.int32();
  transaction.startedAtMs = values.int64();
  transaction.updatedAtMs = values.int64();
  for (let topics = values.int32(); topics > 0; topics--) {
    const topic = values.string() ?? "";
    const partitions = new Set<number>();
    for (let count = values.int32(); count > 0; count--) partitions.add(values.int32());
    transaction.partitions.set(topic, partitions);
  }
  // Entries of earlier versions end here.
  if (values.isAtEnd) return transaction;
  transaction.endBumpedEpoch = values.int8() !== 0;
  transaction.markerRetries = values.int32();
  return transaction;
}

function keyOf(transactionalId: string): Uint8Array {
  return new FieldWriter().int8(LAYOUT).int8(TRANSACTION).string(transactionalId).finish();
}
