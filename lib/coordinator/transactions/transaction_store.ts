/** How transactions are stored in the journal: one entry per transactional id. */

import { MalformedFrame } from "../../protocol/malformed_frame.ts";
import { array, bool, int32, int64, int8, string, struct, uuid, ZERO_UUID } from "../../protocol/schema.ts";
import { entryType } from "../../storage/journal/entry_type.ts";
import type { JournalEntry } from "../../storage/journal/journal.ts";
import { Transaction, type TransactionState, transactionStates } from "./transaction.ts";

const transactionType = entryType(
  0,
  "Transaction",
  { transactionalId: string() },
  {
    state: int8(),
    producerId: int64(),
    producerEpoch: int32(),
    previousProducerId: int64(),
    nextProducerId: int64(),
    lastProducerEpoch: int32(),
    timeoutMs: int32(),
    startedAtMs: int64(),
    updatedAtMs: int64(),
    topics: array(
      struct({ topic: string(), partitions: array(int32()), topicId: uuid().default(ZERO_UUID).tagged(0, 0) }),
    ),
    endBumpedEpoch: bool(),
    markerRetries: int32(),
  },
);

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
  const topics = Array.from(transaction.partitions, ([topic, partitions]) => ({
    topic,
    partitions: [...partitions],
    topicId: transaction.topicIds.get(topic) ?? ZERO_UUID,
  }));
  return transactionType.encode(transaction, { ...transaction, state: stateNumbers[transaction.state], topics });
}

export function transactionRemoval(transactionalId: string): JournalEntry {
  return transactionType.encode({ transactionalId }, null);
}

export function transactionKey(transactionalId: string): Uint8Array {
  return transactionRemoval(transactionalId).key;
}

/** Decodes an entry. Returns null for an unknown type or version. @throws {MalformedFrame} */
export function readTransaction(entry: JournalEntry): Transaction | null {
  const stored = transactionType.decode(entry);
  if (stored === null) return null;
  const { topics, ...fields } = stored.value;
  const state = transactionStates.find((name) => stateNumbers[name] === fields.state);
  if (state === undefined) throw new MalformedFrame(`unknown transaction state ${fields.state}`, 0);
  const transaction = Object.assign(new Transaction(stored.key.transactionalId), { ...fields, state });
  for (const { topic, partitions, topicId } of topics) {
    transaction.partitions.set(topic, new Set(partitions));
    if (topicId !== ZERO_UUID) transaction.topicIds.set(topic, topicId);
  }
  return transaction;
}
