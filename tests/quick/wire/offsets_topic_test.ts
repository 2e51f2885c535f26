/** `__consumer_offsets` as a log. Real readers check its record formats in `tests/clients/coordinator/offsets_topic_test.ts`. */

import assert from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import { ErrorCode } from "../../../lib/base/errors.ts";
import type { Int64 } from "../../../lib/base/int64.ts";
import { groupShardOf } from "../../../lib/cluster/membership/shard_layout.ts";
import { OFFSETS_TOPIC } from "../../../lib/cluster/topics/topic_name.ts";
import { offsetCommitRequest, offsetCommitResponse } from "../../../lib/protocol/messages/offset_commit.ts";
import { fetchedRecords, type FetchTerms, WireBroker } from "../../support/brokers/wire_broker.ts";
import { TransactionalClient } from "../../support/clients/transactional_client.ts";
import { commitOf } from "../../support/groups/group_requests.ts";
import { until } from "../../support/processes/broker_process.ts";

/** A group in partition 0. */
const GROUP = Array.from({ length: 100 }, (_, at) => `g${at}`).find((groupId) => groupShardOf(groupId) === 0)!;

async function commit(wire: WireBroker, offset: number, metadata = ""): Promise<void> {
  const request = commitOf(GROUP, "t", { 0: { offset, metadata } });
  const { topics } = await wire.client.call(offsetCommitRequest, offsetCommitResponse, 8, request);
  assert.equal(topics[0].partitions[0].errorCode, ErrorCode.NONE);
}

/** Reads to the end. Returns the committed offsets, and null for each deletion. */
async function commitsFrom(wire: WireBroker, offset: number, terms: FetchTerms = {}): Promise<(number | null)[]> {
  const commits: (number | null)[] = [];
  for (const end = await wire.listOffset(OFFSETS_TOPIC, -1); offset !== end.offset;) {
    const records = fetchedRecords((await wire.fetch(OFFSETS_TOPIC, offset, terms)).records);
    for (const { key, value } of records) {
      if (key![1] === 1) commits.push(value && Number(new DataView(value.buffer, value.byteOffset).getBigInt64(2)));
    }
    offset = records.at(-1)!.offset + 1;
  }
  return commits;
}

async function start(): Promise<WireBroker> {
  const wire = await WireBroker.start();
  await wire.createTopic("t");
  await loaded(wire);
  return wire;
}

async function loaded(wire: WireBroker): Promise<void> {
  await until(async () => (await wire.listOffset(OFFSETS_TOPIC, -1)).errorCode === ErrorCode.NONE, "the shard");
}

Deno.test("Fetch of __consumer_offsets wakes on a commit, and returns commits and tombstones after a restart", async () => {
  await using wire = await start();
  const waiting = wire.fetch(OFFSETS_TOPIC, 0, { client: await wire.connect(), minBytes: 1, maxWaitMs: 600_000 });
  await commit(wire, 5);
  assert.equal(fetchedRecords((await waiting).records).length, 1);
  await commit(wire, 6);
  const { offset, leaderEpoch } = await wire.listOffset(OFFSETS_TOPIC, -1);
  await wire.deleteTopic("t");
  await wire.restart();
  await loaded(wire);
  assert.deepEqual(await commitsFrom(wire, offset, { lastFetchedEpoch: leaderEpoch }), [null]);
  assert.deepEqual(await commitsFrom(wire, 0, { partitionMaxBytes: 1 }), [5, 6, null]);
  assert.equal((await wire.fetch(OFFSETS_TOPIC, 99)).errorCode, ErrorCode.OFFSET_OUT_OF_RANGE);
  assert.equal((await wire.fetch(OFFSETS_TOPIC, 0, { partition: 6 })).errorCode, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
});

Deno.test("A large backlog of __consumer_offsets can be fetched completely, and searched by timestamp", async () => {
  await using wire = await start();
  const offsets = Array.from({ length: 80 }, (_, at) => at);
  for (const offset of offsets) await commit(wire, offset, "m".repeat(4000));
  assert.deepEqual(await commitsFrom(wire, 0), offsets);
  const newest = await wire.listOffset(OFFSETS_TOPIC, -3);
  const found = async (timestamp: Int64) => (await wire.listOffset(OFFSETS_TOPIC, timestamp)).offset;
  assert.ok(newest.offset > 0);
  assert.deepEqual([await found(1), await found(newest.timestamp), await found(2 ** 50)], [0, newest.offset, -1]);
});

Deno.test("Transactional offsets appear in __consumer_offsets only on commit, and its end stays reachable", async () => {
  await using wire = await start();
  const servers = { clock: systemClock, at: () => wire.client, topicIdOf: (name: string) => wire.topicId(name) };
  const producer = new TransactionalClient(servers, "x", 2);
  await until(async () => await producer.init() === ErrorCode.NONE, "the transaction coordinator");
  for (const offset of [1, 2]) {
    await until(async () => await producer.commitOffset(GROUP, "t", 0, offset) === ErrorCode.NONE, "a transaction");
    assert.deepEqual(await commitsFrom(wire, 0), []);
    await producer.end(offset === 2);
  }
  await until(async () => (await commitsFrom(wire, 0)).length > 0, "the marker");
  assert.deepEqual(await commitsFrom(wire, 0, { isolationLevel: 1 }), [2]);
});
