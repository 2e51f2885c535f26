import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import {
  LAST_EPOCH,
  type ProducerIdentity,
  Transaction,
  type TransactionProtocol,
  type TransitionOutcome,
} from "../../../../lib/coordinator/transactions/transaction.ts";

const ID = 1000;
const TIMEOUT_MS = 60_000;
const participants = [{ topic: "t", partition: 0 }];

function ready(epoch = 0): Transaction {
  const transaction = new Transaction("x");
  assert.equal(init(transaction, null, ID).kind, "changed");
  transaction.producerEpoch = epoch;
  return transaction;
}

function ongoing(epoch = 0): Transaction {
  const transaction = ready(epoch);
  assert.equal(transaction.add(transaction.identity, participants, 5).kind, "changed");
  return transaction;
}

function init(
  transaction: Transaction,
  expected: ProducerIdentity | null,
  freshId: number | null = null,
): TransitionOutcome {
  return transaction.init({ expected, timeoutMs: TIMEOUT_MS }, freshId, 1);
}

function end(
  transaction: Transaction,
  producerEpoch: number,
  commits: boolean,
  protocol: TransactionProtocol,
  { freshId = null as number | null, producerId = ID } = {},
): TransitionOutcome {
  return transaction.end({ producerId, producerEpoch, commits, protocol }, freshId, 9);
}

function code(outcome: TransitionOutcome): ErrorCode | string {
  return outcome.kind === "refused" ? outcome.errorCode : outcome.kind;
}

Deno.test("InitProducerId gives a new transactional ID a new producer ID and epoch 0, whatever it is sent", () => {
  for (const expected of [null, { producerId: 5, producerEpoch: 3 }]) {
    const transaction = new Transaction("x");
    assert.equal(init(transaction, expected).kind, "needs-producer-id");
    assert.equal(init(transaction, expected, ID).kind, "changed");
    assert.deepEqual(transaction.identity, { producerId: ID, producerEpoch: 0 });
    assert.equal(transaction.state, "Empty");
    assert.equal(transaction.timeoutMs, TIMEOUT_MS);
  }
});

Deno.test("InitProducerId for a known transactional ID bumps the epoch and keeps the producer ID", () => {
  const transaction = ready();
  assert.equal(init(transaction, null).kind, "changed");
  assert.deepEqual(transaction.identity, { producerId: ID, producerEpoch: 1 });
});

Deno.test("InitProducerId bumps the current epoch, takes the previous one as a retry, and fences any other", () => {
  const transaction = ready(4);
  const as = (producerEpoch: number, producerId = ID) => init(transaction, { producerId, producerEpoch });
  assert.equal(code(as(4)), "changed");
  assert.equal(transaction.producerEpoch, 5);
  assert.equal(code(as(4)), "changed");
  assert.equal(transaction.producerEpoch, 5);
  for (const epoch of [3, 6]) assert.equal(code(as(epoch)), ErrorCode.PRODUCER_FENCED);
  assert.equal(code(as(5, ID + 1)), ErrorCode.PRODUCER_FENCED);
  assert.equal(code(init(transaction, null)), "changed");
  assert.equal(code(as(5)), ErrorCode.PRODUCER_FENCED, "a new producer came between");
  assert.equal(transaction.producerEpoch, 6);
});

Deno.test("InitProducerId at the maximum epoch returns a new producer ID with epoch 0, and accepts a retry", () => {
  const transaction = ready(LAST_EPOCH);
  const own = { producerId: ID, producerEpoch: LAST_EPOCH };
  assert.equal(init(transaction, own).kind, "needs-producer-id");
  assert.equal(init(transaction, own, 2000).kind, "changed");
  assert.deepEqual(transaction.identity, { producerId: 2000, producerEpoch: 0 });
  assert.equal(init(transaction, own).kind, "changed");
  assert.equal(code(init(transaction, { producerId: ID, producerEpoch: 5 })), ErrorCode.PRODUCER_FENCED);
  const other = ready(LAST_EPOCH);
  init(other, null, 2000);
  assert.equal(code(init(other, own)), ErrorCode.PRODUCER_FENCED);
});

Deno.test("InitProducerId returns CONCURRENT_TRANSACTIONS while a transaction is Ongoing or prepared", () => {
  const transaction = ongoing();
  assert.equal(code(init(transaction, null)), ErrorCode.CONCURRENT_TRANSACTIONS);
  assert.equal(code(init(transaction, { producerId: ID, producerEpoch: 7 })), ErrorCode.PRODUCER_FENCED);
  for (const commits of [true, false]) {
    const ended = ongoing();
    end(ended, 0, commits, 1);
    assert.equal(code(init(ended, null)), ErrorCode.CONCURRENT_TRANSACTIONS);
    ended.complete(1);
    assert.equal(code(init(ended, null)), "changed");
  }
});

Deno.test("A producer whose InitProducerId aborts its own transaction gets the bumped epoch on its retry", () => {
  const transaction = ongoing();
  const own = { producerId: ID, producerEpoch: 0 };
  assert.ok(transaction.mayInit({ expected: own, timeoutMs: 1 }));
  transaction.fence(1);
  assert.equal(transaction.state, "PrepareAbort");
  assert.equal(code(init(transaction, own)), ErrorCode.CONCURRENT_TRANSACTIONS);
  transaction.complete(2);
  assert.equal(code(init(transaction, own)), "changed");
  assert.deepEqual(transaction.identity, { producerId: ID, producerEpoch: 1 });
});

Deno.test("A fenced producer can neither write nor commit, and cannot recover once it has a successor", () => {
  const transaction = ongoing();
  const own = transaction.identity;
  transaction.fence(1);
  for (const step of [() => {}, () => transaction.complete(2), () => init(transaction, null)]) {
    step();
    for (const protocol of [1, 2] as const) assert.equal(end(transaction, 0, true, protocol).kind, "refused");
    assert.equal(transaction.add(own, participants, 1).kind, "refused");
    assert.equal(transaction.verify(own, participants), ErrorCode.PRODUCER_FENCED);
  }
  assert.equal(code(end(transaction, 0, false, 2)), ErrorCode.PRODUCER_FENCED);
  assert.equal(code(init(transaction, own)), ErrorCode.PRODUCER_FENCED);
});

Deno.test("A producer that is fenced at the maximum epoch recovers with a new producer ID, also on a retry", () => {
  const own = { producerId: ID, producerEpoch: LAST_EPOCH };
  for (const aborts of [true, false]) {
    const transaction = ongoing(LAST_EPOCH);
    const recover = (freshId: number | null) =>
      code(aborts ? end(transaction, LAST_EPOCH, false, 2, { freshId }) : init(transaction, own, freshId));
    transaction.fence(1);
    transaction.complete(2);
    assert.equal(code(transaction.add(transaction.identity, participants, 3)), ErrorCode.PRODUCER_FENCED);
    assert.deepEqual([null, 7, null].map(recover), ["needs-producer-id", "changed", aborts ? "unchanged" : "changed"]);
    assert.deepEqual(transaction.identity, { producerId: 7, producerEpoch: 0 });
  }
});

Deno.test("AddPartitionsToTxn begins a transaction, and changes it only for new partitions", () => {
  const transaction = ready();
  const own = transaction.identity;
  assert.equal(transaction.startedAtMs, -1);
  assert.equal(code(transaction.add(own, participants, 5)), "changed");
  assert.equal(transaction.state, "Ongoing");
  assert.equal(transaction.startedAtMs, 5);
  assert.equal(code(transaction.add(own, participants, 6)), "unchanged");
  assert.equal(code(transaction.add(own, [{ topic: "t", partition: 1 }], 7)), "changed");
  assert.equal(code(transaction.add(own, [{ topic: "u", partition: 0 }], 8)), "changed");
  assert.equal(transaction.startedAtMs, 5);
  assert.deepEqual(transaction.participants(), [
    { topic: "t", partition: 0 },
    { topic: "t", partition: 1 },
    { topic: "u", partition: 0 },
  ]);
});

Deno.test("AddPartitionsToTxn is rejected for a wrong producer ID or epoch, and in PrepareCommit", () => {
  const transaction = ongoing(3);
  const as = (producerId: number, producerEpoch: number) =>
    code(transaction.add({ producerId, producerEpoch }, participants, 1));
  assert.equal(as(ID + 1, 3), ErrorCode.INVALID_PRODUCER_ID_MAPPING);
  assert.equal(as(ID, 2), ErrorCode.PRODUCER_FENCED);
  assert.equal(as(ID, 4), ErrorCode.PRODUCER_FENCED);
  end(transaction, 3, true, 1);
  assert.equal(as(ID, 3), ErrorCode.CONCURRENT_TRANSACTIONS);
  transaction.complete(1);
  assert.deepEqual(transaction.participants(), []);
  assert.equal(as(ID, 3), "changed");
});

Deno.test("Transaction verification passes only for added partitions, and only until EndTxn", () => {
  const transaction = ongoing();
  const own = transaction.identity;
  assert.equal(transaction.verify(own, participants), ErrorCode.NONE);
  const other = [{ topic: "t", partition: 1 }];
  assert.equal(transaction.verify(own, other), ErrorCode.TRANSACTION_ABORTABLE);
  assert.equal(transaction.verify(own, [...participants, ...other]), ErrorCode.TRANSACTION_ABORTABLE);
  assert.equal(transaction.verify({ ...own, producerId: 1 }, participants), ErrorCode.INVALID_PRODUCER_ID_MAPPING);
  end(transaction, 0, true, 1);
  assert.equal(transaction.verify(own, participants), ErrorCode.CONCURRENT_TRANSACTIONS);
  transaction.complete(1);
  assert.equal(transaction.verify(own, participants), ErrorCode.TRANSACTION_ABORTABLE);
});

for (const commits of [true, false]) {
  const word = commits ? "commit" : "abort";
  Deno.test(`Transaction version 1: a completed ${word} can be retried but not reversed, and keeps the epoch`, () => {
    const transaction = ongoing();
    assert.equal(code(end(transaction, 0, commits, 1)), "changed");
    assert.equal(transaction.state, commits ? "PrepareCommit" : "PrepareAbort");
    assert.equal(code(end(transaction, 0, commits, 1)), ErrorCode.CONCURRENT_TRANSACTIONS);
    assert.equal(code(end(transaction, 0, !commits, 1)), ErrorCode.CONCURRENT_TRANSACTIONS);
    transaction.complete(1);
    assert.equal(transaction.state, commits ? "CompleteCommit" : "CompleteAbort");
    assert.equal(code(end(transaction, 0, commits, 1)), "unchanged");
    assert.equal(code(end(transaction, 0, !commits, 1)), ErrorCode.INVALID_TXN_STATE);
    assert.equal(transaction.producerEpoch, 0);
  });

  Deno.test(`Transaction version 2: EndTxn (${word}) bumps the epoch, and accepts a retry with the old one`, () => {
    const transaction = ongoing(6);
    assert.equal(code(end(transaction, 6, commits, 2)), "changed");
    assert.deepEqual(transaction.identity, { producerId: ID, producerEpoch: 7 });
    assert.equal(code(end(transaction, 6, commits, 2)), ErrorCode.CONCURRENT_TRANSACTIONS);
    assert.equal(code(end(transaction, 6, !commits, 2)), ErrorCode.CONCURRENT_TRANSACTIONS);
    assert.equal(code(end(transaction, 5, commits, 2)), ErrorCode.CONCURRENT_TRANSACTIONS);
    transaction.complete(1);
    assert.equal(code(end(transaction, 6, commits, 2)), "unchanged");
    const refusal = commits ? ErrorCode.INVALID_TXN_STATE : ErrorCode.PRODUCER_FENCED;
    assert.equal(code(end(transaction, 6, !commits, 2)), refusal);
    assert.equal(code(end(transaction, 5, commits, 2)), ErrorCode.PRODUCER_FENCED);
    assert.deepEqual(transaction.identity, { producerId: ID, producerEpoch: 7 });
  });

  Deno.test(`Transaction version 2: EndTxn (${word}) at the maximum epoch returns a new producer ID`, () => {
    const transaction = ongoing(LAST_EPOCH);
    assert.equal(code(end(transaction, LAST_EPOCH, commits, 2)), "needs-producer-id");
    assert.equal(transaction.state, "Ongoing");
    assert.equal(code(end(transaction, LAST_EPOCH, commits, 2, { freshId: 2000 })), "changed");
    assert.deepEqual(transaction.identity, { producerId: 2000, producerEpoch: 0 });
    assert.equal(transaction.producerEpoch, LAST_EPOCH + 1, "its markers are written with the last epoch of all");
    assert.equal(transaction.producerId, ID);
    const next = { producerId: 2000, producerEpoch: 0 };
    assert.equal(code(transaction.add(next, participants, 1)), ErrorCode.CONCURRENT_TRANSACTIONS);
    transaction.complete(1);
    assert.equal(transaction.producerId, 2000);
    assert.equal(code(end(transaction, LAST_EPOCH, commits, 2)), "unchanged");
    assert.equal(code(transaction.add(next, participants, 1)), "changed");
  });
}

Deno.test("EndTxn without a transaction gets INVALID_TXN_STATE, except an abort in transaction version 2", () => {
  const empty = ready();
  assert.equal(code(end(empty, 0, true, 1)), ErrorCode.INVALID_TXN_STATE);
  assert.equal(code(end(empty, 0, false, 1)), ErrorCode.INVALID_TXN_STATE);
  assert.equal(code(end(empty, 0, true, 2)), ErrorCode.INVALID_TXN_STATE);
  assert.equal(code(end(empty, 0, false, 2)), "changed");
  assert.equal(empty.state, "CompleteAbort");
  assert.equal(empty.producerEpoch, 1);
  for (const commits of [true, false]) {
    const transaction = ongoing(6);
    end(transaction, 6, commits, 2);
    transaction.complete(1);
    assert.equal(code(end(transaction, 7, true, 2)), ErrorCode.INVALID_TXN_STATE);
    assert.equal(code(end(transaction, 7, false, 2)), "changed");
    assert.deepEqual(transaction.identity, { producerId: ID, producerEpoch: 8 });
    assert.equal(code(end(transaction, 7, false, 2)), "unchanged");
  }
});

Deno.test("An abort without a transaction at the maximum epoch returns a new producer ID", () => {
  const transaction = ready(LAST_EPOCH);
  assert.equal(code(end(transaction, LAST_EPOCH, false, 2)), "needs-producer-id");
  assert.equal(code(end(transaction, LAST_EPOCH, false, 2, { freshId: 2000 })), "changed");
  assert.deepEqual(transaction.identity, { producerId: 2000, producerEpoch: 0 });
  assert.equal(code(end(transaction, LAST_EPOCH, false, 2)), "unchanged");
});

Deno.test("EndTxn with a wrong producer ID gets INVALID_PRODUCER_ID_MAPPING", () => {
  assert.equal(code(end(ongoing(), 0, true, 1, { producerId: 7 })), ErrorCode.INVALID_PRODUCER_ID_MAPPING);
  assert.equal(code(end(ongoing(), 0, true, 2, { producerId: 7 })), ErrorCode.INVALID_PRODUCER_ID_MAPPING);
});

Deno.test("A late retry of EndTxn gets PRODUCER_FENCED, and does not end the next transaction", () => {
  const transaction = ongoing(6);
  end(transaction, 6, true, 2);
  transaction.complete(1);
  transaction.add({ producerId: ID, producerEpoch: 7 }, participants, 1);
  assert.equal(code(end(transaction, 6, true, 2)), ErrorCode.PRODUCER_FENCED);
  assert.equal(transaction.state, "Ongoing");
});
