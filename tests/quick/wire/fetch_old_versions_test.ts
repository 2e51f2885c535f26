/** What clients before Kafka 0.11 are given, read without any of our own code. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { fetchRequest, fetchResponse } from "../../../lib/protocol/messages/fetch.ts";
import { writeTxnMarkersRequest, writeTxnMarkersResponse } from "../../../lib/protocol/messages/write_txn_markers.ts";
import { Compression, compressionOf } from "../../../lib/protocol/records/batch.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { batchesOf, batchOf, fetchedValues, WireBroker } from "../../support/brokers/wire_broker.ts";
import { messagesIn } from "../../support/clients/message_sets.ts";

const oldVersions = [0, 1, 2, 3];

function magicOf(version: number): 0 | 1 {
  return version < 2 ? 0 : 1;
}

Deno.test("Fetch v0-v3 returns one message set that starts at the fetch offset, without record headers", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  const timestamp = Date.now();
  const headers = [{ key: "h", value: "x" }];
  await broker.append("t", buildBatch({ timestamp, records: [{ value: "a" }, { key: "k", value: "b", headers }] }));
  await broker.append("t", batchOf(["c", "d"], { timestamp, compression: Compression.gzip }));
  for (const version of oldVersions) {
    const { records, lastStableOffset, logStartOffset } = await broker.fetch("t", 1, { version });
    assert.deepEqual([lastStableOffset, logStartOffset], [-1, -1], "fields of later versions");
    assert.deepEqual(
      messagesIn(magicOf(version), records!),
      [["k", "b"], [null, "c"], [null, "d"]].map(([key, value], index) => ({
        offset: index + 1,
        timestamp: version < 2 ? null : timestamp,
        key,
        value,
      })),
    );
    const inside = messagesIn(magicOf(version), (await broker.fetch("t", 3, { version })).records!);
    assert.deepEqual(inside.map(({ offset, value }) => [offset, value]), [[3, "d"]]);
  }
});

Deno.test("Fetch v2 and v3 keep LogAppendTime timestamps and their attribute", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t", { "message.timestamp.type": "LogAppendTime" });
  for (const compression of [Compression.none, Compression.gzip]) {
    const { baseOffset, logAppendTimeMs } = await broker.produce("t", batchOf(["a"], { timestamp: 5, compression }));
    for (const version of [2, 3]) {
      const { records } = await broker.fetch("t", baseOffset, { version });
      assert.equal(messagesIn(1, records!)[0].timestamp, logAppendTimeMs);
      assert.equal(records![17] & 8, 8, "the attribute that says so");
    }
  }
});

Deno.test("Fetch v0-v3 returns an oversized first batch whole, and v3 applies max_bytes across partitions", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t", {}, 2);
  for (const partition of [0, 1]) await broker.append("t", batchOf(["x".repeat(1000)]), { partition });
  const client = await broker.connect();
  for (const version of oldVersions) {
    const { records } = await broker.fetch("t", 0, { version, partitionMaxBytes: 10 });
    assert.equal(messagesIn(magicOf(version), records!)[0].value?.length, 1000);
    const input = broker.fetchInput("t", { 0: 0, 1: 0 }, { maxBytes: 10 });
    const { responses } = await client.call(fetchRequest, fetchResponse, version, input);
    const counts = responses[0].partitions.map(({ records }) => messagesIn(magicOf(version), records!).length);
    assert.deepEqual(counts, version < 3 ? [1, 1] : [1, 0], `version ${version}`);
  }
});

Deno.test("A producer's zstd batch gets UNSUPPORTED_COMPRESSION_TYPE in Fetch v0-v3, and is served from v4 on", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  await broker.append("t", batchOf(["a"], { compression: Compression.zstd }));
  for (const version of oldVersions) {
    const { errorCode, records } = await broker.fetch("t", 0, { version, maxWaitMs: 0x7fff_ffff });
    assert.deepEqual([errorCode, records?.length], [ErrorCode.UNSUPPORTED_COMPRESSION_TYPE, 0]);
  }
  for (const version of [4, 9, 10]) {
    const [batch] = batchesOf((await broker.fetch("t", 0, { version })).records);
    assert.equal(compressionOf(batch), Compression.zstd);
  }
});

Deno.test("Every Fetch version before 10 gets UNSUPPORTED_COMPRESSION_TYPE with compression.type=zstd", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t", { "compression.type": "zstd" });
  await broker.append("t", batchOf(["a"]));
  for (let version = 0; version <= 11; version++) {
    const { errorCode, records } = await broker.fetch("t", 0, { version });
    if (version >= 10) assert.deepEqual([errorCode, fetchedValues(records)], [0, ["a"]]);
    else assert.deepEqual([errorCode, records?.length], [ErrorCode.UNSUPPORTED_COMPRESSION_TYPE, 0]);
  }
});

Deno.test("A delayed Fetch v0-v3 returns down-converted records", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  const client = await broker.connect();
  for (const [offset, version] of oldVersions.entries()) {
    await client.send(fetchRequest, version, broker.fetchInput("t", { 0: offset }, { maxWaitMs: 0x7fff_ffff }));
    await broker.append("t", batchOf([`${version}`]));
    const { body } = await client.receive(fetchResponse, version);
    const [message] = messagesIn(magicOf(version), body.responses[0].partitions[0].records!);
    assert.deepEqual([message.offset, message.value], [offset, `${version}`]);
  }
});

Deno.test("Fetch v0-v3 skips transaction markers, even with a tiny byte limit and across segments", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t");
  const mark = async (producerId: number) => {
    const { markers } = await wire.client.call(writeTxnMarkersRequest, writeTxnMarkersResponse, 1, {
      markers: [{
        producerId,
        producerEpoch: 0,
        transactionResult: true,
        topics: [{ name: "t", partitionIndexes: [0] }],
        coordinatorEpoch: 0,
      }],
    });
    assert.equal(markers[0].topics[0].partitions[0].errorCode, ErrorCode.NONE);
  };
  await mark(5);
  await mark(6);
  await wire.append("t", batchOf(["a"]));
  await mark(7);
  // The next record is in another segment, which no read of this one reaches into.
  await wire.restart();
  await wire.opened("t");
  for (const version of oldVersions) {
    const nothing = await wire.fetch("t", 3, { version });
    assert.deepEqual([nothing.errorCode, nothing.records?.length, nothing.highWatermark], [0, 0, 4]);
  }
  await wire.append("t", batchOf(["b"]));
  for (const version of oldVersions) {
    for (const [offset, expected] of [[0, [2, "a"]], [1, [2, "a"]], [3, [4, "b"]]] as const) {
      const { records } = await wire.fetch("t", offset, { version, partitionMaxBytes: 1 });
      const found = messagesIn(magicOf(version), records!).map((message) => [message.offset, message.value]);
      assert.deepEqual(found, [expected], `from ${offset} in version ${version}`);
    }
  }
});
