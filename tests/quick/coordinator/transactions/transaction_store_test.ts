import assert from "node:assert/strict";
import { Transaction, transactionStates } from "../../../../lib/coordinator/transactions/transaction.ts";
import {
  readTransaction,
  transactionEntry,
  transactionRemoval,
} from "../../../../lib/coordinator/transactions/transaction_store.ts";
import { MalformedFrame } from "../../../../lib/protocol/malformed_frame.ts";

function example(): Transaction {
  const transaction = new Transaction("id with ünïcode");
  Object.assign(transaction, {
    state: "PrepareCommit",
    producerId: 2 ** 40 + 5,
    producerEpoch: 32767,
    previousProducerId: 2 ** 41,
    nextProducerId: 2 ** 42,
    lastProducerEpoch: 32766,
    timeoutMs: 900_000,
    startedAtMs: 1e12,
    updatedAtMs: 2e12,
    endBumpedEpoch: true,
    markerRetries: 3,
  });
  transaction.partitions.set("a", new Set([0, 7]));
  transaction.partitions.set("b", new Set([2 ** 31 - 1]));
  return transaction;
}

Deno.test("A transaction is read back as it was saved, in every state", () => {
  for (const state of transactionStates) {
    const transaction = example();
    transaction.state = state;
    assert.deepEqual(readTransaction(transactionEntry(transaction)), transaction);
  }
  const empty = new Transaction("empty");
  assert.deepEqual(readTransaction(transactionEntry(empty)), empty);
});

Deno.test("A transaction's tombstone has the key of its journal entry", () => {
  const removal = transactionRemoval("id with ünïcode");
  assert.deepEqual(removal.key, transactionEntry(example()).key);
  assert.equal(removal.value, null);
});

Deno.test("Transaction journal entries of an unknown version or type are skipped", () => {
  const { key, value } = transactionEntry(example());
  assert.equal(readTransaction({ key, value: Uint8Array.of(2, ...value!.slice(1)) }), null);
  assert.equal(readTransaction({ key: Uint8Array.of(2, ...key.slice(1)), value }), null);
  assert.equal(readTransaction({ key: Uint8Array.of(1, 9, ...key.slice(2)), value }), null);
});

Deno.test("Reading a transaction entry that is truncated or has an unknown state throws MalformedFrame", () => {
  const { key, value } = transactionEntry(example());
  for (let end = 1; end < value!.length; end++) {
    assert.throws(() => readTransaction({ key, value: value!.slice(0, end) }), MalformedFrame);
  }
  assert.throws(() => readTransaction({ key, value: Uint8Array.of(0, 0, 6, ...value!.slice(3)) }), MalformedFrame);
});

Deno.test("A transaction's journal entry has the expected bytes", () => {
  const { key, value } = transactionEntry(Object.assign(new Transaction("x"), { producerId: 3, producerEpoch: 1 }));
  const hex = (bytes: Uint8Array) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
  assert.equal(hex(key), "0000000178");
  assert.equal(
    hex(value!),
    "0000" + "00" + "0000000000000003" + "00000001" + "ffffffffffffffff" + "ffffffffffffffff" + "ffffffff" +
      "00000000" + "ffffffffffffffff" + "0000000000000000" + "01" + "00" + "00000000" + "00",
  );
});
