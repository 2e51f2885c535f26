/** What the broker remembers of an idempotent producer, and for how long. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { produceRequest, produceResponse } from "../../../lib/protocol/messages/produce.ts";
import { batchOf, fetchedValues, WireBroker } from "../../support/brokers/wire_broker.ts";

const VERSION = 9;

/** A batch of an idempotent producer; one record for each value. */
function batch(baseSequence: number, values: readonly string[], { producerId = 7, producerEpoch = 0 } = {}) {
  return batchOf(values, { producerId, producerEpoch, baseSequence });
}

async function withTopic(test: (broker: WireBroker) => Promise<void>): Promise<void> {
  await using broker = await WireBroker.start();
  await broker.createTopic("t", {}, 2);
  await test(broker);
}

/** All values in partition 0; a reply holds those of one segment at most. */
async function stored(broker: WireBroker): Promise<(string | null)[]> {
  const values: (string | null)[] = [];
  for (;;) {
    const found = fetchedValues((await broker.fetch("t", values.length)).records);
    if (found.length === 0) return values;
    values.push(...found);
  }
}

Deno.test("After a restart, Produce detects a duplicate batch and accepts the next sequence", () =>
  withTopic(async (broker) => {
    await broker.append("t", batch(0, ["a", "b"]));
    await broker.append("t", batch(2, ["c"]));
    await broker.restart();
    assert.equal(await broker.append("t", batch(2, ["c"])), 2);
    assert.equal(await broker.append("t", batch(0, ["a", "b"])), 0);
    assert.equal(await broker.append("t", batch(3, ["d"])), 3);
    assert.deepEqual(await stored(broker), ["a", "b", "c", "d"]);
  }));

Deno.test("A batch older than the last five, a gap and an overlap get OUT_OF_ORDER_SEQUENCE_NUMBER", () =>
  withTopic(async (broker) => {
    for (let sequence = 0; sequence < 6; sequence++) await broker.append("t", batch(sequence, [`${sequence}`]));
    const wrong = { "too old": batch(0, ["0"]), gap: batch(7, ["7"]), overlap: batch(5, ["5", "6"]) };
    for (const [name, records] of Object.entries(wrong)) {
      const { errorCode, baseOffset } = await broker.produce("t", records);
      assert.deepEqual([errorCode, baseOffset], [ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, -1], name);
    }
    assert.equal(await broker.append("t", batch(6, ["6"])), 6);
    assert.deepEqual(await stored(broker), ["0", "1", "2", "3", "4", "5", "6"]);
  }));

Deno.test("After a producer's corrupt first batch, its second is accepted, and the first's retry is out of order", () =>
  withTopic(async (broker) => {
    const client = await broker.connect();
    const damaged = batch(0, ["a"]);
    damaged[damaged.length - 1] ^= 0xff;
    for (const records of [damaged, batch(1, ["b"]), batch(0, ["a"]), batch(1, ["b"])]) {
      await client.send(produceRequest, VERSION, broker.produceInput("t", { 0: records }));
    }
    const codes = [];
    for (let count = 0; count < 4; count++) {
      const { body } = await client.receive(produceResponse, VERSION);
      codes.push(body.responses[0].partitionResponses[0].errorCode);
    }
    // The second one is the first that this partition hears of its producer, and so it begins with any sequence.
    assert.deepEqual(codes, [
      ErrorCode.CORRUPT_MESSAGE,
      ErrorCode.NONE,
      ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
      ErrorCode.NONE,
    ]);
    assert.deepEqual(await stored(broker), ["b"]);
  }));

Deno.test("Sequence numbers are tracked per partition and producer, and wrap to 0", () =>
  withTopic(async (broker) => {
    assert.equal(await broker.append("t", batch(0, ["a"])), 0);
    assert.equal(await broker.append("t", batch(0, ["b"]), { partition: 1 }), 0);
    assert.equal(await broker.append("t", batch(0x7fff_ffff, ["c"], { producerId: 8 })), 1);
    assert.equal(await broker.append("t", batch(0, ["d"], { producerId: 8 })), 2);
    assert.equal(await broker.append("t", batch(1, ["e"])), 3);
    assert.deepEqual(await stored(broker), ["a", "c", "d", "e"]);
  }));

Deno.test("Produce rejects an idempotent batch with a negative producer ID, epoch or sequence", () =>
  withTopic(async (broker) => {
    assert.equal((await broker.produce("t", batch(0, ["a"], { producerId: -2 }))).errorCode, ErrorCode.INVALID_RECORD);
    const { errorCode } = await broker.produce("t", batch(0, ["a"], { producerEpoch: -2 }));
    assert.equal(errorCode, ErrorCode.INVALID_PRODUCER_EPOCH);
    assert.equal((await broker.produce("t", batch(-1, ["a"]))).errorCode, ErrorCode.INVALID_RECORD);
    assert.deepEqual(await stored(broker), []);
  }));

Deno.test("A duplicate is answered with the log append time of the original", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t", { "message.timestamp.type": "LogAppendTime" });
  const original = await broker.produce("t", batch(0, ["a"]));
  await broker.produce("t", batch(1, ["b"]));
  assert.notEqual(original.logAppendTimeMs, -1);
  assert.deepEqual(await broker.produce("t", batch(0, ["a"])), original);
});

Deno.test("A duplicate batch is not stored again with acks=0, or after DeleteRecords removed the original", () =>
  withTopic(async (broker) => {
    await broker.append("t", batch(0, ["a", "b"]));
    const client = await broker.connect();
    await client.send(produceRequest, VERSION, broker.produceInput("t", { 0: batch(0, ["a", "b"]) }, { acks: 0 }));
    await broker.produce("t", batch(0, ["a", "b"]), { client, version: VERSION });
    await broker.deleteRecords("t", -1);
    assert.equal(await broker.append("t", batch(0, ["a", "b"])), 0);
    const { highWatermark, logStartOffset } = await broker.fetch("t", 2);
    assert.deepEqual([logStartOffset, highWatermark], [2, 2]);
  }));
