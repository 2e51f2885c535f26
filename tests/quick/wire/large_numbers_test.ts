/** 64-bit numbers come back as they were given, or are refused. */

import assert from "node:assert/strict";
import { finishesWithin, systemClock } from "../../../lib/base/clock.ts";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { MAX_INT64 } from "../../../lib/base/int64.ts";
import { describeConfigsRequest, describeConfigsResponse } from "../../../lib/protocol/messages/describe_configs.ts";
import { describeLogDirsRequest, describeLogDirsResponse } from "../../../lib/protocol/messages/describe_log_dirs.ts";
import { endTxnRequest, endTxnResponse } from "../../../lib/protocol/messages/end_txn.ts";
import { initProducerIdRequest, initProducerIdResponse } from "../../../lib/protocol/messages/init_producer_id.ts";
import { offsetCommitRequest, offsetCommitResponse } from "../../../lib/protocol/messages/offset_commit.ts";
import { offsetFetchRequest, offsetFetchResponse } from "../../../lib/protocol/messages/offset_fetch.ts";
import { txnOffsetCommitRequest, txnOffsetCommitResponse } from "../../../lib/protocol/messages/txn_offset_commit.ts";
import { writeTxnMarkersRequest, writeTxnMarkersResponse } from "../../../lib/protocol/messages/write_txn_markers.ts";
import { batchOf, WireBroker } from "../../support/brokers/wire_broker.ts";
import { commitOf } from "../../support/groups/group_requests.ts";
import { tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { HookedDisk } from "../storage/support.ts";

const LARGE = 1766000000123456789n;
const values = [LARGE, MAX_INT64, MAX_INT64 - 1n, 2n ** 53n, 2n ** 53n + 1n, Number.MAX_SAFE_INTEGER];

async function committed(wire: WireBroker) {
  const { topics } = await wire.client.call(offsetFetchRequest, offsetFetchResponse, 7, {
    groupId: "g",
    topics: null,
    groups: [],
  });
  return topics[0]?.partitions.map(({ committedOffset }) => committedOffset);
}

async function setting(wire: WireBroker, topic: string, name = "retention.ms") {
  const { results } = await wire.client.call(describeConfigsRequest, describeConfigsResponse, 4, {
    resources: [{ resourceType: 2, resourceName: topic, configurationKeys: [name] }],
  });
  return results[0].configs[0].value;
}

Deno.test("Committed offsets beyond 2^53 stay exact, after a restart and in kaas admin", async () => {
  await using wire = await WireBroker.start();
  const offsets = [...values, -LARGE];
  await wire.createTopic("t", {}, offsets.length);
  await wire.client.call(
    offsetCommitRequest,
    offsetCommitResponse,
    8,
    commitOf("g", "t", offsets.map((offset) => ({ offset }))),
  );
  assert.deepEqual(await committed(wire), offsets);
  await wire.restart();
  for (const command of ["describe g", "describe g --json", "reset-offsets g --all-topics --shift-by 1 --json"]) {
    assert.match((await tryAdmin(`groups ${command}`, wire)).out, / 1766000000123456789\b/);
  }
  assert.deepEqual(await committed(wire), offsets);
});

Deno.test("An offset beyond 2^53 that is committed in a transaction stays exact", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t");
  const { producerId, producerEpoch } = await wire.client.call(initProducerIdRequest, initProducerIdResponse, 5, {
    transactionalId: "x",
    transactionTimeoutMs: 60_000,
  });
  const producer = { transactionalId: "x", producerId, producerEpoch };
  await wire.client.call(txnOffsetCommitRequest, txnOffsetCommitResponse, 5, {
    ...producer,
    groupId: "g",
    topics: [{ name: "t", partitions: [{ partitionIndex: 0, committedOffset: LARGE, committedMetadata: "" }] }],
  });
  await wire.client.call(endTxnRequest, endTxnResponse, 5, { ...producer, committed: true });
  await until(async () => await committed(wire) !== undefined, "the transaction to end");
  assert.deepEqual(await committed(wire), [LARGE]);
});

Deno.test("Topic and broker settings beyond 2^53 stay exact after a restart", async () => {
  await using wire = await WireBroker.start({ "log.retention.bytes": `${LARGE}` });
  for (const value of values) await wire.createTopic(`t${value}`, { "retention.ms": `${value}` });
  await wire.createTopic("plain");
  await tryAdmin(`configs alter --all-brokers --set log.retention.ms=${LARGE}`, wire);
  await wire.restart();
  for (const value of values) assert.equal(await setting(wire, `t${value}`), `${value}`);
  for (const name of ["retention.ms", "retention.bytes"]) assert.equal(await setting(wire, "plain", name), `${LARGE}`);
  const lags = { "min.compaction.lag.ms": `${LARGE + 1n}`, "max.compaction.lag.ms": `${LARGE}` };
  await assert.rejects(wire.createTopic("conflict", lags), /must not be above/);
});

Deno.test("A settings file keeps the exact value of a 64-bit number", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t");
  await Deno.writeTextFile(`${wire.folder}/t/.config.json`, `{"retentionMs": ${MAX_INT64}, "segmentMs": ${LARGE}}`);
  await wire.restart();
  assert.deepEqual([await setting(wire, "t"), await setting(wire, "t", "segment.ms")], [`${MAX_INT64}`, `${LARGE}`]);
});

Deno.test("WriteTxnMarkers returns INVALID_PRODUCER_ID_MAPPING for a producer ID beyond 2^53", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t");
  const topics = [{ name: "t", partitionIndexes: [0] }];
  const { markers: [marker] } = await wire.client.call(writeTxnMarkersRequest, writeTxnMarkersResponse, 1, {
    markers: [{ producerId: LARGE, producerEpoch: 0, transactionResult: false, coordinatorEpoch: 0, topics }],
  });
  assert.equal(marker.producerId, LARGE);
  assert.equal(marker.topics[0].partitions[0].errorCode, ErrorCode.INVALID_PRODUCER_ID_MAPPING);
  assert.equal(await wire.append("t", batchOf(["first"])), 0);
});

Deno.test("DescribeLogDirs caps the size of an 8 EiB volume at the largest int64", async () => {
  const disk = new HookedDisk();
  disk.space = () => Promise.resolve({ totalBytes: 2 ** 63, freeBytes: 2 ** 62 });
  await using wire = await WireBroker.start({}, { disk });
  const { results } = await wire.client.call(describeLogDirsRequest, describeLogDirsResponse, 4, { topics: null });
  assert.deepEqual([results[0].totalBytes, results[0].usableBytes], [MAX_INT64, 2n ** 62n]);
});

Deno.test("A timer whose delay exceeds 32 bits does not fire at once", async () => {
  const soon = new Promise((resolve) => setTimeout(resolve, 30));
  assert.ok(await finishesWithin(systemClock, Number.MAX_SAFE_INTEGER, soon));
});

Deno.test("Timestamps beyond 2^53 are validated by Produce, and found exactly by ListOffsets", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t", { "message.timestamp.after.max.ms": `${LARGE}` });
  for (const timestamp of [LARGE, LARGE + 1n]) await wire.append("t", batchOf(["v"], { timestamp }));
  const { offset, timestamp } = await wire.listOffset("t", LARGE + 1n);
  assert.deepEqual([offset, timestamp], [1, LARGE + 1n]);
  const { errorCode } = await wire.produce("t", batchOf(["v"], { timestamp: 2n * LARGE }));
  assert.equal(errorCode, ErrorCode.INVALID_TIMESTAMP);
});
