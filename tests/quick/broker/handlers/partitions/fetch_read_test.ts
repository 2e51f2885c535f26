import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import {
  type FetchParams,
  type FetchResult,
  readPartitions,
} from "../../../../../lib/broker/handlers/partitions/fetch_read.ts";
import type { Broker } from "../../../../../lib/broker/handlers/shared/served_broker.ts";
import { createTopic } from "../../../../../lib/broker/handlers/shared/topic_creation.ts";
import type { FetchPartition } from "../../../../../lib/broker/partitions/fetch/fetch_session.ts";
import { Compression } from "../../../../../lib/protocol/records/batch.ts";
import { ZERO_UUID } from "../../../../../lib/protocol/schema.ts";
import { appendRecords, withAdminBroker } from "../../../../support/brokers/admin_broker.ts";
import { failing, HookedDisk } from "../../../storage/support.ts";

const { signal } = new AbortController();
const terms: FetchParams = {
  mayRead: () => true,
  apiVersion: 12,
  maxBytes: 1 << 20,
  isolation: "readUncommitted",
  signal,
};

function wanted(topic: string, overrides: Partial<FetchPartition> = {}): FetchPartition {
  return {
    topic,
    topicId: ZERO_UUID,
    partition: 0,
    fetchOffset: 0,
    maxBytes: 1 << 20,
    currentLeaderEpoch: -1,
    lastFetchedEpoch: -1,
    logStartOffset: -1,
    sentHighWatermark: -1,
    sentLogStartOffset: -1,
    rank: 0,
    watched: null,
    ...overrides,
  };
}

async function topicsWith(broker: Broker, names: readonly string[], configs = {}): Promise<void> {
  for (const name of names) {
    const topic = await createTopic(broker, {
      name,
      numPartitions: 1,
      replicationFactor: 1,
      assignments: [],
      configs: Object.entries(configs).map(([name, value]) => ({ name, value: String(value) })),
    });
    assert.ok("topicId" in topic);
  }
}

function read(
  broker: Broker,
  parts: FetchPartition[],
  changes: Partial<FetchParams> = {},
): FetchResult | Promise<FetchResult> {
  return readPartitions(broker as unknown as Broker, { ...terms, ...changes }, parts);
}

Deno.test("Fetch reads recent records of open partitions synchronously, in request order", async () => {
  await withAdminBroker(async (broker) => {
    await topicsWith(broker, ["a", "b"]);
    await appendRecords(broker, "a", 2);
    await appendRecords(broker, "b", 3);
    const reading = read(broker, [wanted("b"), wanted("a"), wanted("a", { fetchOffset: 2 })]);
    assert.ok(!(reading instanceof Promise));
    assert.deepEqual(reading.parts.map(({ highWatermark }) => highWatermark), [3, 2, 2]);
    assert.deepEqual(reading.parts.map(({ records }) => records.length > 0), [true, true, false]);
    assert.equal(reading.bytes, reading.parts.reduce((sum, { records }) => sum + records.length, 0));
    assert.equal(reading.urgent, false);
    reading.release();
  });
});

Deno.test("Fetch exceeds its byte limits only for the first batch of the first non-empty partition", async () => {
  await withAdminBroker(async (broker) => {
    await topicsWith(broker, ["empty", "a", "b"]);
    for (const name of ["a", "b"]) for (let i = 0; i < 3; i++) await appendRecords(broker, name, 1);
    const sizes = async (maxBytes: number, ownMaxBytes = 1 << 20) => {
      const parts = ["empty", "a", "b"].map((name) => wanted(name, { maxBytes: ownMaxBytes }));
      const reading = await read(broker, parts, { maxBytes });
      reading.release();
      return reading.parts.map(({ records }) => records.length);
    };
    const [, three] = await sizes(1 << 20);
    const one = three / 3;
    assert.deepEqual(await sizes(1), [0, one, 0]);
    assert.deepEqual(await sizes(two(one)), [0, two(one), 0]);
    assert.deepEqual(await sizes(three + one), [0, three, one]);
    assert.deepEqual(
      await sizes(1 << 20, 1),
      [0, one, 0],
      "only the first batch of all may be above its partition's limit",
    );
    assert.deepEqual(await sizes(1 << 20, two(one)), [0, two(one), two(one)]);
  });

  function two(one: number): number {
    return 2 * one;
  }
});

Deno.test("A Fetch error affects only its partition, and ends the wait unless the partition is unknown", async () => {
  await withAdminBroker(async (first, restart) => {
    await topicsWith(first, ["t"]);
    const broker = await restart();
    await appendRecords(broker, "t", 2);
    const epoch = broker.partitions.get("t", 0)!.leaderEpoch;
    const codes = async (...parts: FetchPartition[]) => {
      const reading = await read(broker, [...parts, wanted("t")]);
      assert.equal(reading.parts.at(-1)!.errorCode, ErrorCode.NONE);
      assert.equal(
        reading.urgent,
        reading.parts.filter(({ errorCode }) => errorCode !== ErrorCode.NONE).length > reading.unknown,
      );
      reading.release();
      return reading.parts.slice(0, -1).map(({ errorCode }) => errorCode);
    };
    assert.deepEqual(await codes(wanted("none"), wanted("t", { partition: 1 }), wanted("t", { partition: -1 })), [
      ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
      ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
      ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ]);
    assert.deepEqual(await codes(wanted("t", { fetchOffset: 3 }), wanted("t", { fetchOffset: -1 })), [
      ErrorCode.OFFSET_OUT_OF_RANGE,
      ErrorCode.OFFSET_OUT_OF_RANGE,
    ]);
    const behind = epoch - 1;
    const ahead = epoch + 1;
    assert.deepEqual(await codes(wanted("t", { currentLeaderEpoch: ahead })), [ErrorCode.UNKNOWN_LEADER_EPOCH]);
    assert.deepEqual(await codes(wanted("t", { currentLeaderEpoch: behind })), [ErrorCode.FENCED_LEADER_EPOCH]);
  });
});

Deno.test("Fetch v13 finds a topic by its ID, and ignores the name", async () => {
  await withAdminBroker(async (broker) => {
    await topicsWith(broker, ["t"]);
    await appendRecords(broker, "t", 2);
    const { topicId } = broker.topics.get("t")!;
    const reading = await read(broker, [wanted("", { topicId }), wanted("t")], { apiVersion: 13 });
    assert.deepEqual(reading.parts.map(({ errorCode }) => errorCode), [ErrorCode.NONE, ErrorCode.UNKNOWN_TOPIC_ID]);
    reading.release();
  });
});

Deno.test("Fetch returns NOT_LEADER_OR_FOLLOWER and the current leader for another broker's partition", async () => {
  await withAdminBroker(async (broker) => {
    await topicsWith(broker, ["t"]);
    await broker.partitions.drop("t", 0);
    const cluster = Object.assign(Object.create(broker.cluster), {
      leadershipOf: () => ({ nodeId: 7, leaderEpoch: 3 }),
    });
    const reading = await read({ ...broker, cluster }, [wanted("t")]);
    assert.equal(reading.parts[0].errorCode, ErrorCode.NOT_LEADER_OR_FOLLOWER);
    assert.deepEqual(reading.parts[0].currentLeader, { leaderId: 7, leaderEpoch: 3 });
  });
});

Deno.test("Fetch returns DivergingEpoch and no records for an offset past the end of LastFetchedEpoch", async () => {
  await withAdminBroker(async (broker, restart) => {
    await topicsWith(broker, ["t"]);
    await appendRecords(broker, "t", 2);
    const { leaderEpoch } = broker.partitions.get("t", 0)!;
    const later = await restart();
    await appendRecords(later, "t", 3);
    const fetched = async (fetchOffset: number, lastFetchedEpoch: number) => {
      const reading = await read(later, [wanted("t", { fetchOffset, lastFetchedEpoch })]);
      reading.release();
      return reading;
    };
    const diverging = await fetched(4, leaderEpoch);
    assert.deepEqual(diverging.parts[0].divergingEpoch, { epoch: leaderEpoch, endOffset: 2 });
    assert.deepEqual([diverging.parts[0].records.length, diverging.parts[0].highWatermark], [0, 5]);
    assert.equal(diverging.urgent, true);
    const agreeing = await fetched(2, leaderEpoch);
    assert.equal(agreeing.parts[0].divergingEpoch.endOffset, -1);
    assert.ok(agreeing.parts[0].records.length > 0);
  });
});

Deno.test("Fetch down-converts before v4, and returns UNSUPPORTED_COMPRESSION_TYPE for zstd before v10", async () => {
  await withAdminBroker(async (broker) => {
    await topicsWith(broker, ["plain"]);
    await topicsWith(broker, ["zstd"], { "compression.type": "zstd" });
    await appendRecords(broker, "plain", 2, { compression: Compression.gzip });
    const MAGIC_AT = 16;
    for (const [apiVersion, magic] of [[0, 0], [1, 0], [2, 1], [3, 1], [4, 2], [12, 2]]) {
      const reading = await read(broker, [wanted("plain")], { apiVersion });
      assert.equal(reading.parts[0].records[MAGIC_AT], magic, `version ${apiVersion}`);
      reading.release();
    }
    for (const [apiVersion, code] of [[9, ErrorCode.UNSUPPORTED_COMPRESSION_TYPE], [10, ErrorCode.NONE]] as const) {
      const reading = await read(broker, [wanted("zstd")], { apiVersion });
      assert.equal(reading.parts[0].errorCode, code);
      reading.release();
    }
  });
});

Deno.test("Fetch returns KAFKA_STORAGE_ERROR for an unreadable partition, and serves the others", async () => {
  const disk = new HookedDisk();
  await withAdminBroker(async (first, restart) => {
    await topicsWith(first, ["bad", "good"]);
    for (const name of ["bad", "good"]) await appendRecords(first, name, 2);
    const broker = await restart();
    for (const name of ["bad", "good"]) await broker.partitions.get(name, 0)!.opened();
    disk.hook = (operation, path) => {
      if (path.includes("/bad/")) failing("read", /\.log$/)(operation, path);
    };
    const reading = await read(broker, [wanted("bad"), wanted("good")]);
    assert.deepEqual(reading.parts.map(({ errorCode }) => errorCode), [ErrorCode.KAFKA_STORAGE_ERROR, ErrorCode.NONE]);
    assert.ok(reading.parts[1].records.length > 0);
    reading.release();
    disk.hook = () => {};
  }, { disk });
});

Deno.test("Fetch returns a list of aborted transactions only with read_committed", async () => {
  await withAdminBroker(async (broker) => {
    await topicsWith(broker, ["t"]);
    await appendRecords(broker, "t", 1);
    for (const [isolation, told] of [["readUncommitted", null], ["readCommitted", []]] as const) {
      const reading = await read(broker, [wanted("t")], { isolation });
      assert.deepEqual(reading.parts[0].abortedTransactions, told);
      reading.release();
    }
  });
});
