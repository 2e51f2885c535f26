/** Where a Fetch may read: offsets, topics by name and id, leader epochs, and the limits over several partitions. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { fetchRequest, fetchResponse } from "../../../lib/protocol/messages/fetch.ts";
import { leaderEpoch } from "../../../lib/protocol/records/batch.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { batchesOf, batchOf, fetchedRecords, fetchedValues, WireBroker } from "../../support/brokers/wire_broker.ts";

const versions = Array.from({ length: fetchRequest.maxVersion + 1 }, (_, version) => version);
/** Longer than any test may take: who waits this long waits for ever. */
const FOR_EVER_MS = 0x7fff_ffff;
const noLeader = { leaderId: -1, leaderEpoch: -1 };

/** Leader epoch under which the newest record of partition 0 was written. */
async function epochOf(broker: WireBroker, topic: string, offset: number): Promise<number> {
  return leaderEpoch(batchesOf((await broker.fetch(topic, offset)).records)[0]);
}

Deno.test("Fetch returns AbortedTransactions as a list with read_committed, and as null otherwise", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  await broker.append("t", batchOf(["a"]));
  for (const version of versions.slice(4)) {
    const committed = await broker.fetch("t", 0, { version, isolationLevel: 1 });
    assert.deepEqual([committed.abortedTransactions, committed.lastStableOffset], [[], 1]);
    assert.deepEqual(fetchedValues(committed.records), ["a"]);
    const uncommitted = await broker.fetch("t", 0, { version, isolationLevel: 0 });
    assert.equal(uncommitted.abortedTransactions, null);
  }
});

Deno.test("A fetch from the middle of a batch gets the batch whole, one from the end gets nothing", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  await broker.append("t", batchOf(["a", "b", "c"]));
  assert.deepEqual(fetchedRecords((await broker.fetch("t", 2)).records).map(({ offset }) => offset), [0, 1, 2]);
  const atEnd = await broker.fetch("t", 3);
  assert.deepEqual([atEnd.errorCode, atEnd.highWatermark, atEnd.records?.length], [0, 3, 0]);
});

Deno.test("Only the first partition with records may exceed a Fetch request's byte limits", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t", {}, 4);
  const bytes = batchOf(["1"]).length;
  for (const partition of [1, 2, 3]) await broker.append("t", batchOf([`${partition}`]), { partition });
  const client = await broker.connect();
  const read = async (options: Parameters<WireBroker["fetchInput"]>[2]) => {
    const input = broker.fetchInput("t", { 0: 0, 1: 0, 2: 0, 3: 0 }, options);
    const { responses } = await client.call(fetchRequest, fetchResponse, fetchRequest.maxVersion, input);
    return responses[0].partitions.map(({ records }) => fetchedValues(records));
  };
  assert.deepEqual(await read({ partitionMaxBytes: 1 }), [[], ["1"], [], []]);
  assert.deepEqual(await read({ maxBytes: 1 }), [[], ["1"], [], []]);
  assert.deepEqual(await read({ maxBytes: bytes * 2 }), [[], ["1"], ["2"], []]);
  assert.deepEqual(await read({ maxBytes: bytes * 3 }), [[], ["1"], ["2"], ["3"]]);
});

Deno.test("fetch.max.bytes bounds what one reply holds", async () => {
  await using broker = await WireBroker.start({ "fetch.max.bytes": 1024 });
  await broker.createTopic("t");
  for (let count = 0; count < 4; count++) await broker.append("t", batchOf(["x".repeat(400)]));
  assert.equal(batchesOf((await broker.fetch("t", 0)).records).length, 2);
});

Deno.test("Fetch returns OFFSET_OUT_OF_RANGE at once for an offset outside the log, in every version", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  for (const value of ["a", "b", "c"]) await broker.append("t", batchOf([value]));
  await broker.deleteRecords("t", 2);
  for (const version of versions) {
    for (const offset of [-1, 0, 1, 4, Number.MAX_SAFE_INTEGER]) {
      const reply = await broker.fetch("t", offset, { version, maxWaitMs: FOR_EVER_MS });
      assert.equal(reply.errorCode, ErrorCode.OFFSET_OUT_OF_RANGE, `offset ${offset} in version ${version}`);
      assert.equal(reply.records?.length, 0);
    }
    for (const offset of [2, 3]) assert.equal((await broker.fetch("t", offset, { version })).errorCode, 0);
  }
});

Deno.test("Fetch of an unknown or deleted topic gets UNKNOWN_TOPIC_OR_PARTITION, or UNKNOWN_TOPIC_ID from v13", async () => {
  await using broker = await WireBroker.start();
  const oldId = await broker.createTopic("t");
  await broker.deleteTopic("t");
  await broker.createTopic("t");
  for (const version of versions) {
    const { errorCode } = await broker.fetch("nowhere", 0, { version });
    const byId = version >= 13;
    assert.equal(errorCode, byId ? ErrorCode.UNKNOWN_TOPIC_ID : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
  }
  const client = await broker.connect();
  const input = broker.fetchInput("t", { 0: 0 });
  const topics = [{ ...input.topics[0], topicId: oldId }, ...input.topics];
  const { responses } = await client.call(fetchRequest, fetchResponse, 13, { ...input, topics });
  assert.deepEqual(
    responses.map(({ topicId, partitions }) => [topicId, partitions[0].errorCode]),
    [[oldId, ErrorCode.UNKNOWN_TOPIC_ID], [broker.topicId("t"), ErrorCode.NONE]],
  );
});

Deno.test("Fetch rejects a wrong leader epoch, and from v16 on adds the current leader to FENCED_LEADER_EPOCH", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  await broker.restart();
  await broker.append("t", batchOf(["a"]));
  const epoch = await epochOf(broker, "t", 0);
  const client = await broker.connect();
  const ask = async (version: number, currentLeaderEpoch: number) => {
    const input = broker.fetchInput("t", { 0: 0 }, { currentLeaderEpoch, maxWaitMs: FOR_EVER_MS });
    const reply = await client.call(fetchRequest, fetchResponse, version, input);
    return { partition: reply.responses[0].partitions[0], nodeEndpoints: reply.nodeEndpoints };
  };
  for (const version of versions.slice(9)) {
    for (const right of [epoch, -1]) assert.equal((await ask(version, right)).partition.errorCode, 0);
    const unknown = await ask(version, epoch + 1);
    assert.equal(unknown.partition.errorCode, ErrorCode.UNKNOWN_LEADER_EPOCH);
    assert.deepEqual(unknown.nodeEndpoints, []);
    const fenced = await ask(version, epoch - 1);
    assert.equal(fenced.partition.errorCode, ErrorCode.FENCED_LEADER_EPOCH);
    const leader = version < 16 ? noLeader : { leaderId: broker.broker.nodeId, leaderEpoch: epoch };
    assert.deepEqual(fenced.partition.currentLeader, leader);
    const endpoints = fenced.nodeEndpoints.map(({ nodeId, port }) => ({ nodeId, port }));
    assert.deepEqual(endpoints, version < 16 ? [] : [{ nodeId: broker.broker.nodeId, port: broker.port }]);
  }
});

Deno.test("Fetch from v12 on returns DivergingEpoch if LastFetchedEpoch ended before the fetch offset", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  await broker.append("t", batchOf(["a", "b", "c"]));
  const first = await epochOf(broker, "t", 0);
  await broker.restart();
  await broker.append("t", batchOf(["d", "e"]));
  const second = await epochOf(broker, "t", 3);
  assert.ok(second > first, "a restart raises the epoch");
  for (const version of versions.slice(12)) {
    const diverging = await broker.fetch("t", 4, {
      version,
      lastFetchedEpoch: first,
      maxWaitMs: FOR_EVER_MS,
    });
    assert.deepEqual([diverging.errorCode, diverging.divergingEpoch], [0, { epoch: first, endOffset: 3 }]);
    assert.deepEqual([diverging.records?.length, diverging.highWatermark], [0, 5]);
    for (const [offset, lastFetchedEpoch] of [[3, first], [4, second], [0, -1]]) {
      const { divergingEpoch, records } = await broker.fetch("t", offset, { version, lastFetchedEpoch });
      assert.deepEqual(divergingEpoch, { epoch: -1, endOffset: -1 });
      assert.ok(records!.length > 0);
    }
  }
});

Deno.test("Fetch with a replica ID is served like a consumer's", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  await broker.append("t", batchOf(["a"]));
  const asReplica = { replicaId: 3, replicaState: { replicaId: 3, replicaEpoch: 1 } };
  for (const version of [1, 4, 12, 15, fetchRequest.maxVersion]) {
    const { errorCode, records } = await broker.fetch("t", 0, { version, ...asReplica });
    assert.equal(errorCode, 0);
    assert.ok(records!.length > 0);
  }
});

Deno.test("Successive Fetch requests return the records of several segments without a gap", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t", { "segment.bytes": "300" });
  const values = Array.from({ length: 20 }, (_, index) => `${index}`);
  for (const value of values) await broker.append("t", buildBatch({ timestamp: Date.now(), records: [{ value }] }));
  const found: (string | null)[] = [];
  while (found.length < values.length) {
    const next = fetchedValues((await broker.fetch("t", found.length, { maxWaitMs: FOR_EVER_MS })).records);
    assert.ok(next.length > 0);
    found.push(...next);
  }
  assert.deepEqual(found, values);
});
