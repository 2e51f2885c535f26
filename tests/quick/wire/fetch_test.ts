/** Fetch as it travels: limits, waiting, epochs, old formats. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { fetchRequest, fetchResponse } from "../../../lib/protocol/messages/fetch.ts";
import { metadataRequest, metadataResponse } from "../../../lib/protocol/messages/metadata.ts";
import {
  offsetForLeaderEpochRequest,
  offsetForLeaderEpochResponse,
} from "../../../lib/protocol/messages/offset_for_leader_epoch.ts";
import { Compression } from "../../../lib/protocol/records/batch.ts";
import { DiskError } from "../../../lib/volume/disk/disk.ts";
import { batchesOf, fetchedValues, type WireBroker, withWireBroker } from "../../support/brokers/wire_broker.ts";
import { HookedDisk } from "../storage/support.ts";

const record = (value: string) => ({ records: [{ value }] });

async function leaderEpochOf(wire: WireBroker, name: string): Promise<number> {
  const { topics } = await wire.client.call(metadataRequest, metadataResponse, 12, {
    topics: [{ name, topicId: "00000000-0000-0000-0000-000000000000" }],
    allowAutoTopicCreation: false,
    includeTopicAuthorizedOperations: false,
  });
  return topics[0].partitions[0].leaderEpoch;
}

Deno.test("Every Fetch version returns the records, and the offset fields of that version", async () => {
  await withWireBroker(async (wire) => {
    const topicId = await wire.createTopic("t");
    for (const value of ["a", "b", "c"]) await wire.append("t", record(value));
    for (let version = 0; version <= 18; version++) {
      const fetched = await wire.fetch(version >= 13 ? topicId : "t", 1, { version });
      assert.equal(fetched.errorCode, ErrorCode.NONE, `version ${version}`);
      assert.equal(fetched.highWatermark, 3);
      assert.equal(fetched.lastStableOffset, version >= 4 ? 3 : -1);
      assert.equal(fetched.logStartOffset, version >= 5 ? 0 : -1);
      assert.equal(fetched.preferredReadReplica, -1);
      assert.ok(fetched.records !== null && fetched.records.length > 0);
      if (version >= 4) assert.deepEqual(fetchedValues(fetched.records), ["b", "c"]);
    }
  });
});

Deno.test("Fetch of a zstd topic returns UNSUPPORTED_COMPRESSION_TYPE in v9, and the records in v10", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t", { "compression.type": "zstd" });
    await wire.append("t", { ...record("a"), compression: Compression.zstd });
    assert.equal((await wire.fetch("t", 0, { version: 9 })).errorCode, ErrorCode.UNSUPPORTED_COMPRESSION_TYPE);
    assert.deepEqual(fetchedValues((await wire.fetch("t", 0, { version: 10 })).records), ["a"]);
  });
});

Deno.test("Fetch always returns the first batch whole, and further ones only within its byte limits", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    for (const value of ["a", "b", "c"]) await wire.append("t", record(value.repeat(1000)));
    const one = await wire.fetch("t", 0, { partitionMaxBytes: 10 });
    assert.equal(batchesOf(one.records).length, 1);
    const few = await wire.fetch("t", 0, { partitionMaxBytes: 2500 });
    assert.equal(batchesOf(few.records).length, 2);
    const byResponse = await wire.fetch("t", 0, { maxBytes: 10 });
    assert.equal(batchesOf(byResponse.records).length, 1);
  });
});

Deno.test("Fetch returns no records for later partitions once max_bytes is reached", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("one");
    await wire.createTopic("two");
    for (const topic of ["one", "two"]) await wire.append(topic, record("x".repeat(1000)));
    const request = wire.fetchInput("one", { 0: 0 }, { maxBytes: 500 });
    const both = { ...request, topics: [...request.topics, ...wire.fetchInput("two", { 0: 0 }).topics] };
    const { responses } = await wire.client.call(fetchRequest, fetchResponse, 12, both);
    assert.deepEqual(responses.map(({ partitions }) => batchesOf(partitions[0].records).length), [1, 0]);
  });
});

Deno.test("Fetch returns OFFSET_OUT_OF_RANGE outside the log, but not at the log end offset", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    await wire.append("t", record("a"));
    assert.equal((await wire.fetch("t", 1)).errorCode, ErrorCode.NONE);
    assert.equal((await wire.fetch("t", 2)).errorCode, ErrorCode.OFFSET_OUT_OF_RANGE);
    assert.equal((await wire.fetch("t", -1)).errorCode, ErrorCode.OFFSET_OUT_OF_RANGE);
  });
});

Deno.test("A fetch waits until min_bytes have come, over several appends", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    using consumer = await wire.connect();
    let answered = false;
    const waiting = wire.fetch("t", 0, { client: consumer, maxWaitMs: 60_000, minBytes: 3000 })
      .finally(() => answered = true);
    await wire.append("t", record("a".repeat(1000)));
    await wire.append("t", record("b".repeat(1000)));
    assert.equal(answered, false, "there is not enough yet");
    await wire.append("t", record("c".repeat(1000)));
    assert.equal(batchesOf((await waiting).records).length, 3);
  });
});

Deno.test("Fetch of an empty partition returns no records and no error when max_wait_ms expires", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    const fetched = await wire.fetch("t", 0, { maxWaitMs: 50, minBytes: 1 });
    assert.deepEqual([fetched.errorCode, fetched.records?.length], [ErrorCode.NONE, 0]);
  });
});

Deno.test("A delayed Fetch returns UNKNOWN_TOPIC_OR_PARTITION when its topic is deleted", async () => {
  await withWireBroker(async (wire) => {
    const topicId = await wire.createTopic("t");
    using byName = await wire.connect();
    using byId = await wire.connect();
    // Otherwise the deletion could be done before the connection is accepted.
    await wire.fetch("other", 0, { client: byId });
    const waiting = [
      wire.fetch("t", 0, { client: byName, maxWaitMs: 60_000, minBytes: 1 }),
      wire.fetch(topicId, 0, { client: byId, version: 16, maxWaitMs: 60_000, minBytes: 1 }),
    ];
    await wire.deleteTopic("t");
    const codes = (await Promise.all(waiting)).map(({ errorCode }) => errorCode);
    assert.deepEqual(codes, [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]);
  });
});

Deno.test("Fetch returns UNKNOWN_TOPIC_OR_PARTITION if its topic is deleted during the disk read", async () => {
  const disk = new HookedDisk();
  await withWireBroker(
    async (wire) => {
      await wire.createTopic("t");
      await wire.append("t", record("a"));
      await wire.restart();
      await wire.opened("t");
      const reading = Promise.withResolvers<void>();
      const deleted = Promise.withResolvers<void>();
      disk.hook = async (operation, path) => {
        if (operation !== "read" || !path.includes("/t/0/")) return;
        reading.resolve();
        await deleted.promise;
        throw new DiskError("not-found", operation, path);
      };
      const fetched = wire.fetch("t", 0, { client: await wire.connect() });
      await reading.promise;
      await wire.deleteTopic("t").finally(deleted.resolve);
      assert.equal((await fetched).errorCode, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
    },
    {},
    { disk },
  );
});

Deno.test("Fetch returns UNKNOWN_TOPIC_OR_PARTITION for an unknown name, UNKNOWN_TOPIC_ID for an unknown ID", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    assert.equal((await wire.fetch("nowhere", 0)).errorCode, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
    const unknownId = "00000000-0000-4000-8000-000000000001";
    assert.equal((await wire.fetch(unknownId, 0, { version: 13 })).errorCode, ErrorCode.UNKNOWN_TOPIC_ID);
  });
});

Deno.test("Fetch and ListOffsets return UNKNOWN_LEADER_EPOCH for an epoch newer than the leader's", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    await wire.append("t", record("a"));
    await wire.restart();
    await wire.opened("t");
    const epoch = await leaderEpochOf(wire, "t");
    const ask = async (currentLeaderEpoch: number) => (await wire.fetch("t", 0, { currentLeaderEpoch })).errorCode;
    assert.equal(await ask(epoch), ErrorCode.NONE);
    assert.equal(await ask(epoch + 1), ErrorCode.UNKNOWN_LEADER_EPOCH);
    assert.equal(await ask(epoch - 1), ErrorCode.FENCED_LEADER_EPOCH);
    const [listed] = await Promise.all([wire.listOffset("t", -1, { currentLeaderEpoch: epoch + 1 })]);
    assert.equal(listed.errorCode, ErrorCode.UNKNOWN_LEADER_EPOCH);
  });
});

Deno.test("OffsetForLeaderEpoch and Fetch's DivergingEpoch return the log end offset for the current epoch", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    await wire.append("t", record("a"));
    const epoch = await leaderEpochOf(wire, "t");
    const endOf = async (leaderEpoch: number) => {
      const { topics } = await wire.client.call(offsetForLeaderEpochRequest, offsetForLeaderEpochResponse, 4, {
        replicaId: -1,
        topics: [{ topic: "t", partitions: [{ partition: 0, currentLeaderEpoch: -1, leaderEpoch }] }],
      });
      const { errorCode, leaderEpoch: found, endOffset } = topics[0].partitions[0];
      return { errorCode, found, endOffset };
    };
    assert.deepEqual(await endOf(epoch), { errorCode: ErrorCode.NONE, found: epoch, endOffset: 1 });
    assert.deepEqual(await endOf(epoch + 5), { errorCode: ErrorCode.NONE, found: -1, endOffset: -1 });
    const diverging = await wire.fetch("t", 5, { lastFetchedEpoch: epoch });
    assert.deepEqual(diverging.divergingEpoch, { epoch, endOffset: 1 });
  });
});
