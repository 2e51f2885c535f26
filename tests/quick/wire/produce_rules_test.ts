/** What a topic and the broker ask of a batch, and what a Produce request comes to in each version. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { apiVersionsRequest, apiVersionsResponse } from "../../../lib/protocol/messages/api_versions.ts";
import {
  incrementalAlterConfigsRequest,
  incrementalAlterConfigsResponse,
} from "../../../lib/protocol/messages/incremental_alter_configs.ts";
import { produceRequest, produceResponse } from "../../../lib/protocol/messages/produce.ts";
import {
  checkBatch,
  Compression,
  compressionOf,
  maxTimestamp,
  sealCrc,
  timestampTypeOf,
} from "../../../lib/protocol/records/batch.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { batchesOf, batchOf, fetchedRecords, fetchedValues, WireBroker } from "../../support/brokers/wire_broker.ts";
import { joined } from "../../support/clients/raw_client.ts";
import { until } from "../../support/processes/broker_process.ts";

const noSoftware = { clientSoftwareName: "", clientSoftwareVersion: "" };
const versions = Array.from({ length: produceRequest.maxVersion + 1 }, (_, version) => version);
const recordBatchVersions = versions.slice(3);

/** A batch that no reader would take: one of its values is changed and its CRC is not. */
function corrupt(batch: Uint8Array): Uint8Array {
  const changed = batch.slice();
  changed[changed.length - 2] ^= 0xff;
  return changed;
}

Deno.test("Produce assigns offsets itself, whatever base offset and leader epoch a batch claims", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  const offsets = [];
  for (const values of [["a", "b"], ["c"], ["d", "e", "f"]]) {
    offsets.push(await broker.append("t", batchOf(values, { baseOffset: 0x1234_5678_9abc, leaderEpoch: 77 })));
  }
  assert.deepEqual(offsets, [0, 2, 3]);
  const { records, highWatermark } = await broker.fetch("t", 0);
  assert.equal(highWatermark, 6);
  assert.deepEqual(fetchedRecords(records).map(({ offset }) => offset), [0, 1, 2, 3, 4, 5]);
  for (const batch of batchesOf(records)) {
    assert.equal(checkBatch(batch, 0), "whole", "stored batches have a right CRC");
  }
});

Deno.test("A partly failed acks=0 Produce stores its valid batches, and disconnects after earlier responses", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t", {}, 2);
  const client = await broker.connect();
  await client.send(apiVersionsRequest, 0, noSoftware);
  const batches = { 0: batchOf(["kept"]), 1: corrupt(batchOf(["lost"])) };
  await client.send(produceRequest, 9, broker.produceInput("t", batches, { acks: 0 }));
  assert.equal((await client.receive(apiVersionsResponse, 0)).body.errorCode, 0);
  assert.equal(await client.receiveFrame(), null);
  await until(async () => (await broker.fetch("t", 0)).highWatermark === 1, "the good partition's record");
  assert.equal((await broker.fetch("t", 0, { partition: 1 })).highWatermark, 0);
});

Deno.test("Produce with a timeout of 0 or below still stores and acknowledges its batch", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  let stored = 0;
  for (const acks of [1, -1]) {
    for (const timeoutMs of [0, -1, 1]) {
      const { errorCode, baseOffset } = await broker.produce("t", batchOf(["a"]), { acks, timeoutMs });
      assert.deepEqual([errorCode, baseOffset], [ErrorCode.NONE, stored++]);
      assert.equal((await broker.fetch("t", 0)).highWatermark, stored);
    }
  }
});

Deno.test("Produce rejects an unknown topic or partition, in every version", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  for (const version of versions) {
    const unknownTopic = await broker.produce("nowhere", batchOf(["a"]), { version });
    const byId = version >= 13;
    assert.equal(unknownTopic.errorCode, byId ? ErrorCode.UNKNOWN_TOPIC_ID : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
    for (const partition of [1, -1]) {
      const { errorCode, baseOffset } = await broker.produce("t", batchOf(["a"]), { version, partition });
      assert.deepEqual([errorCode, baseOffset], [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, -1]);
    }
  }
  assert.equal((await broker.fetch("t", 0)).highWatermark, 0);
});

Deno.test("Produce v13 finds topics by ID and echoes the ID, also with UNKNOWN_TOPIC_ID", async () => {
  await using broker = await WireBroker.start();
  const topicId = await broker.createTopic("t");
  const client = await broker.connect();
  const unknownId = "00000000-0000-4000-8000-000000000001";
  const [known] = broker.produceInput("t", { 0: batchOf(["a"]) }).topicData;
  const input = { acks: -1, timeoutMs: 30_000, topicData: [{ ...known, topicId: unknownId }, known] };
  const { responses } = await client.call(produceRequest, produceResponse, 13, input);
  assert.deepEqual(
    responses.map(({ topicId, partitionResponses }) => [topicId, partitionResponses[0].errorCode]),
    [[unknownId, ErrorCode.UNKNOWN_TOPIC_ID], [topicId, ErrorCode.NONE]],
  );
});

Deno.test("Produce with a deleted topic's ID gets UNKNOWN_TOPIC_ID, and does not write to the recreated topic", async () => {
  await using broker = await WireBroker.start();
  const oldId = await broker.createTopic("t");
  await broker.deleteTopic("t");
  const newId = await broker.createTopic("t");
  assert.notEqual(newId, oldId);
  const client = await broker.connect();
  const [known] = broker.produceInput("t", { 0: batchOf(["a"]) }).topicData;
  const input = { acks: -1, timeoutMs: 30_000, topicData: [{ ...known, topicId: oldId }] };
  const { responses } = await client.call(produceRequest, produceResponse, 13, input);
  assert.equal(responses[0].partitionResponses[0].errorCode, ErrorCode.UNKNOWN_TOPIC_ID);
  assert.equal((await broker.fetch("t", 0)).highWatermark, 0);
});

Deno.test("Produce appends both batches, in order, for a partition that it lists twice", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  const client = await broker.connect();
  const [topic] = broker.produceInput("t", {}).topicData;
  const partitionData = ["a", "b"].map((value) => ({ index: 0, records: batchOf([value]) }));
  const input = { acks: -1, timeoutMs: 30_000, topicData: [{ ...topic, partitionData }] };
  const { responses } = await client.call(produceRequest, produceResponse, 12, input);
  assert.deepEqual(responses[0].partitionResponses.map(({ baseOffset }) => baseOffset), [0, 1]);
  assert.deepEqual(fetchedValues((await broker.fetch("t", 0)).records), ["a", "b"]);
});

Deno.test("Produce returns INVALID_RECORD for two batches or none, and drops bytes after a batch", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  const two = joined([batchOf(["a"]), batchOf(["b"])]);
  for (const records of [two, new Uint8Array(0), null]) {
    const { errorCode, errorMessage } = await broker.produce("t", records);
    assert.equal(errorCode, ErrorCode.INVALID_RECORD);
    assert.ok(errorMessage !== null && errorMessage !== "", "from version 8 on the reply says why");
  }
  assert.equal((await broker.fetch("t", 0)).highWatermark, 0);
  const batch = batchOf(["c"]);
  await broker.append("t", joined([batch, new Uint8Array(7)]));
  assert.equal((await broker.fetch("t", 0)).records?.length, batch.length);
});

Deno.test("max.message.bytes is inclusive, overrides the broker's and counts compressed bytes", async () => {
  const batch = batchOf(["x".repeat(500)]);
  await using broker = await WireBroker.start({ "message.max.bytes": batch.length });
  await broker.createTopic("fits");
  await broker.createTopic("small", { "max.message.bytes": `${batch.length - 1}` });
  assert.equal((await broker.produce("fits", batch)).errorCode, 0);
  const refused = await broker.produce("small", batch);
  assert.equal(refused.errorCode, ErrorCode.MESSAGE_TOO_LARGE);
  assert.match(refused.errorMessage ?? "", new RegExp(`${batch.length} bytes.*${batch.length - 1}`));
  assert.equal(
    (await broker.produce("small", batchOf(["x".repeat(500)], { compression: Compression.gzip }))).errorCode,
    0,
  );
});

Deno.test("Produce returns UNSUPPORTED_COMPRESSION_TYPE for zstd before v7, and for an unknown codec", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  const unknown = batchOf(["a"]);
  unknown[22] |= 5;
  sealCrc(unknown);
  for (const version of recordBatchVersions) {
    const zstd = await broker.produce("t", batchOf(["a"], { compression: Compression.zstd }), { version });
    assert.equal(zstd.errorCode, version < 7 ? ErrorCode.UNSUPPORTED_COMPRESSION_TYPE : ErrorCode.NONE);
  }
  assert.equal((await broker.produce("t", unknown)).errorCode, ErrorCode.UNSUPPORTED_COMPRESSION_TYPE);
});

Deno.test("Produce returns INVALID_TIMESTAMP for records too old or too new, with RecordErrors from v8 on", async () => {
  await using broker = await WireBroker.start();
  const limits = { "message.timestamp.before.max.ms": "60000", "message.timestamp.after.max.ms": "60000" };
  await broker.createTopic("t", limits);
  const now = Date.now();
  const batch = buildBatch({
    records: [now, now - 3_600_000, now, now + 3_600_000].map((timestamp) => ({ timestamp, value: "x" })),
  });
  for (const version of [3, 7, 8, produceRequest.maxVersion]) {
    const { errorCode, recordErrors, errorMessage } = await broker.produce("t", batch, { version });
    assert.equal(errorCode, ErrorCode.INVALID_TIMESTAMP);
    assert.deepEqual(recordErrors.map(({ batchIndex }) => batchIndex), version < 8 ? [] : [1, 3]);
    assert.equal(errorMessage !== null, version >= 8);
    for (const { batchIndexErrorMessage } of recordErrors) assert.match(batchIndexErrorMessage ?? "", /Timestamp/);
  }
  assert.equal((await broker.produce("t", batchOf(["now"]))).errorCode, 0);
  assert.equal((await broker.fetch("t", 0)).highWatermark, 1);
});

Deno.test("A compacted topic refuses a batch with a null key whole, and takes an empty key", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t", { "cleanup.policy": "compact" });
  const timestamp = Date.now();
  const mixed = buildBatch({ timestamp, records: [{ key: "k", value: "a" }, { value: "b" }, { value: "c" }] });
  for (const version of [3, produceRequest.maxVersion]) {
    const { errorCode, recordErrors } = await broker.produce("t", mixed, { version });
    assert.equal(errorCode, ErrorCode.INVALID_RECORD);
    assert.deepEqual(recordErrors.map(({ batchIndex }) => batchIndex), version < 8 ? [] : [1, 2]);
  }
  await broker.append("t", buildBatch({ timestamp, records: [{ key: "", value: "a" }] }));
  const { records, highWatermark } = await broker.fetch("t", 0);
  assert.equal(highWatermark, 1);
  assert.deepEqual(fetchedRecords(records)[0].key, new Uint8Array(0));
});

Deno.test("Null and empty keys, values and header values come back as they were sent, also after a restart", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  const headers = [
    { key: "b", value: null },
    { key: "a", value: "" },
    { key: "b", value: "again" },
    { key: "", value: "x" },
  ];
  const sent = buildBatch({
    timestamp: Date.now(),
    records: [{ key: null, value: "" }, { key: "", value: null }, { key: "k", value: "v", headers }],
  });
  const asSent = fetchedRecords(sent);
  await broker.append("t", sent);
  assert.deepEqual(fetchedRecords((await broker.fetch("t", 0)).records), asSent);
  await broker.restart();
  await broker.opened("t");
  assert.deepEqual(fetchedRecords((await broker.fetch("t", 0)).records), asSent);
});

Deno.test("With LogAppendTime, fetched records have the timestamp of the Produce response", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t", { "message.timestamp.type": "LogAppendTime" });
  const before = Date.now();
  const { logAppendTimeMs } = await broker.produce("t", batchOf(["a", "b"], { timestamp: 5 }));
  assert.ok(logAppendTimeMs >= before && logAppendTimeMs <= Date.now());
  const { records } = await broker.fetch("t", 0);
  const [batch] = batchesOf(records);
  assert.equal(timestampTypeOf(batch), "logAppendTime");
  assert.equal(maxTimestamp(batch), logAppendTimeMs);
  assert.deepEqual(fetchedRecords(records).map(({ timestamp }) => timestamp), [logAppendTimeMs, logAppendTimeMs]);
});

Deno.test("A batch flagged as LogAppendTime is stored as CreateTime in a CreateTime topic", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  const timestamp = Date.now() - 1000;
  const reply = await broker.produce("t", batchOf(["a"], { timestamp, timestampType: "logAppendTime" }));
  assert.deepEqual([reply.errorCode, reply.logAppendTimeMs], [0, -1]);
  const [batch] = batchesOf((await broker.fetch("t", 0)).records);
  assert.equal(timestampTypeOf(batch), "createTime");
  assert.equal(checkBatch(batch, 0), "whole");
});

Deno.test("A batch larger than segment.bytes is refused with RECORD_LIST_TOO_LARGE", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t", { "segment.bytes": "1000" });
  assert.equal((await broker.produce("t", batchOf(["x".repeat(2000)]))).errorCode, ErrorCode.RECORD_LIST_TOO_LARGE);
  assert.equal((await broker.produce("t", batchOf(["x".repeat(500)]))).errorCode, 0);
});

Deno.test("Produce requests of one connection are appended in the order they were sent", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  const client = await broker.connect();
  const values = Array.from({ length: 50 }, (_, index) => `${index}`);
  for (const value of values) {
    await client.send(produceRequest, 9, broker.produceInput("t", { 0: batchOf([value]) }));
  }
  for (const index of values.keys()) {
    const { body } = await client.receive(produceResponse, 9);
    assert.equal(body.responses[0].partitionResponses[0].baseOffset, index);
  }
  assert.deepEqual(fetchedValues((await broker.fetch("t", 0)).records), values);
});

Deno.test("A topic's altered settings apply to the next produced batch", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  const alter = async (name: string, value: string | null) => {
    const configs = [{ name, configOperation: value === null ? 1 : 0, value }];
    const { responses } = await broker.client.call(incrementalAlterConfigsRequest, incrementalAlterConfigsResponse, 1, {
      resources: [{ resourceType: 2, resourceName: "t", configs }],
      validateOnly: false,
    });
    assert.equal(responses[0].errorCode, 0);
  };
  const batch = () => batchOf(["x".repeat(500)]);
  const produce = async () => {
    const { errorCode, logAppendTimeMs } = await broker.produce("t", batch());
    return { errorCode, isStamped: logAppendTimeMs > 0 };
  };
  assert.deepEqual(await produce(), { errorCode: ErrorCode.NONE, isStamped: false });
  await alter("max.message.bytes", "300");
  assert.equal((await produce()).errorCode, ErrorCode.MESSAGE_TOO_LARGE);
  await alter("compression.type", "gzip");
  assert.equal((await produce()).errorCode, ErrorCode.MESSAGE_TOO_LARGE, "what is sent is measured too");
  await alter("max.message.bytes", null);
  await alter("message.timestamp.type", "LogAppendTime");
  assert.deepEqual(await produce(), { errorCode: ErrorCode.NONE, isStamped: true });
  const stored = batchesOf((await broker.fetch("t", 0)).records).map((batch) => compressionOf(batch));
  assert.deepEqual(stored, [Compression.none, Compression.gzip]);
});
