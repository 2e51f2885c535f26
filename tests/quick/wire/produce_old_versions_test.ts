/** Message sets that clients before Kafka 0.11 produce, written without any of our own code. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { fetchRequest } from "../../../lib/protocol/messages/fetch.ts";
import { produceRequest, produceResponse } from "../../../lib/protocol/messages/produce.ts";
import { checkBatch, Compression, compressionOf, magic } from "../../../lib/protocol/records/batch.ts";
import { batchesOf, batchOf, fetchedRecords, WireBroker } from "../../support/brokers/wire_broker.ts";
import { messageSet, messagesIn } from "../../support/clients/message_sets.ts";

const now = Date.now();
const sent = [
  { key: "k", value: "a", timestamp: now - 2000 },
  { key: null, value: "b", timestamp: now - 1000 },
  { key: "", value: null, timestamp: now },
  { key: "k", value: "", timestamp: now - 500 },
];
const decoder = new TextDecoder();

function asText(bytes: Uint8Array | null): string | null {
  return bytes === null ? null : decoder.decode(bytes);
}

for (const format of [0, 1] as const) {
  for (const gzip of [false, true]) {
    const name = `${gzip ? "compressed " : ""}messages of magic ${format}`;

    Deno.test(`Produce before version 3 takes ${name}, and every Fetch version gives them back`, async () => {
      await using broker = await WireBroker.start();
      await broker.createTopic("t");
      await broker.append("t", batchOf(["before"], { timestamp: now }));
      const { baseOffset, errorCode } = await broker.produce("t", messageSet(format, sent, { gzip }), {
        version: format === 0 ? 0 : 2,
      });
      assert.deepEqual([errorCode, baseOffset], [0, 1]);

      const times = sent.map(({ timestamp }) => format === 0 ? -1 : timestamp);
      for (let version = 0; version <= fetchRequest.maxVersion; version++) {
        const { records, highWatermark } = await broker.fetch("t", 1, { version });
        assert.equal(highWatermark, 5);
        const found = version < 4
          ? messagesIn(version < 2 ? 0 : 1, records!)
          : fetchedRecords(records).map((record) => ({
            ...record,
            key: asText(record.key),
            value: asText(record.value),
          }));
        assert.deepEqual(found.map(({ offset }) => offset), [1, 2, 3, 4], `offsets in version ${version}`);
        assert.deepEqual(
          found.map(({ key, value }) => ({ key, value })),
          sent.map(({ key, value }) => ({ key, value })),
        );
        assert.deepEqual(found.map(({ timestamp }) => timestamp), version < 2 ? [null, null, null, null] : times);
      }
      const [batch] = batchesOf((await broker.fetch("t", 1)).records);
      assert.equal(magic(batch), 2);
      assert.equal(checkBatch(batch, 0), "whole");
      assert.equal(compressionOf(batch), gzip ? Compression.gzip : Compression.none);
    });
  }
}

Deno.test("Produce v0-v2 stamps messages with LogAppendTime, and only v2 returns that time", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t", { "message.timestamp.type": "LogAppendTime" });
  for (const version of [0, 1, 2]) {
    const before = Date.now();
    const reply = await broker.produce("t", messageSet(version < 2 ? 0 : 1, sent), { version });
    assert.deepEqual([reply.errorCode, reply.baseOffset, reply.logStartOffset], [0, version * 4, -1]);
    if (version < 2) assert.equal(reply.logAppendTimeMs, -1);
    else assert.ok(reply.logAppendTimeMs >= before, "version 2 tells the append time");
  }
  const stamped = fetchedRecords((await broker.fetch("t", 0)).records).map(({ timestamp }) => timestamp);
  assert.ok(stamped.every((timestamp) => timestamp >= now), "also messages without times get the append time");
});

Deno.test("Produce v0-v2 returns CORRUPT_MESSAGE for a damaged message set, and appends to other partitions", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t", {}, 2);
  const client = await broker.connect();
  for (const version of [0, 1, 2]) {
    const damaged = messageSet(version < 2 ? 0 : 1, sent);
    damaged[damaged.length - 5] ^= 0xff;
    const input = broker.produceInput("t", { 0: damaged, 1: messageSet(version < 2 ? 0 : 1, sent) });
    const { responses } = await client.call(produceRequest, produceResponse, version, input);
    assert.deepEqual(
      responses[0].partitionResponses.map(({ errorCode, baseOffset }) => [errorCode, baseOffset]),
      [[ErrorCode.CORRUPT_MESSAGE, -1], [ErrorCode.NONE, version * 4]],
    );
  }
  assert.equal((await broker.fetch("t", 0)).highWatermark, 0);
});

Deno.test("Produce v0-v2 enforces a topic's limits on size, null keys and timestamps", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("small", { "max.message.bytes": "200" });
  await broker.createTopic("compacted", { "cleanup.policy": "compact" });
  await broker.createTopic("recent", { "message.timestamp.before.max.ms": "500" });
  const large = messageSet(1, [{ value: "x".repeat(300), timestamp: now }]);
  assert.equal((await broker.produce("small", large, { version: 2 })).errorCode, ErrorCode.MESSAGE_TOO_LARGE);
  const keyless = messageSet(1, sent);
  assert.equal((await broker.produce("compacted", keyless, { version: 2 })).errorCode, ErrorCode.INVALID_RECORD);
  const old = messageSet(1, [{ value: "x", timestamp: now - 3_600_000 }]);
  assert.equal((await broker.produce("recent", old, { version: 2 })).errorCode, ErrorCode.INVALID_TIMESTAMP);
  const timeless = messageSet(0, [{ value: "x" }]);
  assert.equal((await broker.produce("recent", timeless, { version: 0 })).errorCode, ErrorCode.NONE);
});

Deno.test("compression.type also applies to up-converted message sets", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t", { "compression.type": "lz4" });
  await broker.append("t", messageSet(1, sent), { version: 2 });
  const [batch] = batchesOf((await broker.fetch("t", 0)).records);
  assert.equal(compressionOf(batch), Compression.lz4);
  assert.deepEqual(fetchedRecords(batch).map(({ key }) => asText(key)), sent.map(({ key }) => key));
});

Deno.test("Produce v3 returns INVALID_RECORD for message sets of magic 0 and 1", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  for (const format of [0, 1] as const) {
    const { errorCode } = await broker.produce("t", messageSet(format, sent), { version: 3 });
    assert.equal(errorCode, ErrorCode.INVALID_RECORD);
  }
  assert.equal((await broker.fetch("t", 0)).highWatermark, 0);
});
