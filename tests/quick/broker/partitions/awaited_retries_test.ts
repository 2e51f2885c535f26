import assert from "node:assert/strict";
import { AwaitedRetries, originOf } from "../../../../lib/broker/partitions/awaited_retries.ts";
import { buildBatch } from "../../../../lib/protocol/records/record.ts";
import { ProducerTable } from "../../../../lib/storage/side_files/producer_table.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";

const destination = { topic: "t", index: 0 };
const strange = { producer: () => undefined };

function logUpTo(lastSequence: number, producerEpoch = 0) {
  const row = new ProducerTable().add(7, producerEpoch);
  row.remember(0, lastSequence, 0);
  return { producer: () => row };
}

function batch(baseSequence: number, { producerId = 7, producerEpoch = 0 } = {}): Uint8Array {
  return buildBatch({ producerId, producerEpoch, baseSequence, records: [{ value: "v" }] });
}

Deno.test("AwaitedRetries holds back a producer's later batches until the rejected one is retried", () => {
  const awaitedRetries = new AwaitedRetries(new SimulatedClock());
  for (const sequence of [3, 4]) awaitedRetries.record(destination, originOf(batch(sequence)));
  assert.ok(awaitedRetries.mustWait(destination, batch(4), strange));
  assert.ok(awaitedRetries.mustWait(destination, batch(5), strange));
  assert.ok(!awaitedRetries.mustWait(destination, batch(5, { producerId: 8 }), strange), "another producer");
  assert.ok(!awaitedRetries.mustWait({ ...destination, index: 1 }, batch(5), strange), "another partition");
  assert.ok(!awaitedRetries.mustWait(destination, batch(3), strange));
  assert.ok(!awaitedRetries.mustWait(destination, batch(4), strange));
});

Deno.test("AwaitedRetries stops waiting on a new producer epoch, a timeout, or if the log has the batch", () => {
  const clock = new SimulatedClock();
  const awaitedRetries = new AwaitedRetries(clock);
  awaitedRetries.record(destination, originOf(batch(0)));
  assert.ok(!awaitedRetries.mustWait(destination, batch(1, { producerEpoch: 1 }), strange));
  awaitedRetries.record(destination, originOf(batch(0)));
  clock.advance(120_000);
  assert.ok(!awaitedRetries.mustWait(destination, batch(1), strange));
  awaitedRetries.record(destination, originOf(batch(0)));
  assert.ok(!awaitedRetries.mustWait(destination, batch(1), logUpTo(0)));
});

Deno.test("AwaitedRetries holds back a known producer's batch only if it would leave a sequence gap", () => {
  const mustWait = (log: ReturnType<typeof logUpTo>) => {
    const awaitedRetries = new AwaitedRetries(new SimulatedClock());
    awaitedRetries.record(destination, originOf(batch(3)));
    return awaitedRetries.mustWait(destination, batch(4), log);
  };
  assert.ok(mustWait(logUpTo(2)));
  assert.ok(!mustWait(logUpTo(3)), "the next batch");
  assert.ok(!mustWait(logUpTo(4)), "a duplicate");
  assert.ok(!mustWait(logUpTo(2, 1)), "a fenced producer");
});

Deno.test("AwaitedRetries ignores non-idempotent and malformed batches", () => {
  const awaitedRetries = new AwaitedRetries(new SimulatedClock());
  for (const bytes of [null, new Uint8Array(3), new Uint8Array(200), buildBatch({ records: [{ value: "v" }] })]) {
    awaitedRetries.record(destination, originOf(bytes));
  }
  assert.ok(!awaitedRetries.mustWait(destination, batch(1), strange));
});

Deno.test("AwaitedRetries never holds back a batch for a later sequence, also when sequences wrap", () => {
  for (const [earlier, later] of [[3, 4], [2 ** 31 - 1, 0]]) {
    const awaitedRetries = new AwaitedRetries(new SimulatedClock());
    awaitedRetries.record(destination, originOf(batch(later)));
    assert.ok(!awaitedRetries.mustWait(destination, batch(earlier), strange));
    for (const sequence of [later, earlier]) awaitedRetries.record(destination, originOf(batch(sequence)));
    assert.ok(awaitedRetries.mustWait(destination, batch(later), strange));
    assert.ok(!awaitedRetries.mustWait(destination, batch(earlier), strange));
  }
});
