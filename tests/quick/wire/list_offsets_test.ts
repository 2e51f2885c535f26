/** ListOffsets: special timestamps, and lookups inside batches. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { listOffsetsRequest, listOffsetsResponse } from "../../../lib/protocol/messages/list_offsets.ts";
import { Compression } from "../../../lib/protocol/records/batch.ts";
import { WireBroker, withWireBroker } from "../../support/brokers/wire_broker.ts";
import { failing, HookedDisk } from "../storage/support.ts";

const Place = { latest: -1, earliest: -2, maxTimestamp: -3, earliestLocal: -4, latestTiered: -5 } as const;
const TIME = 1_700_000_000_000;

Deno.test("ListOffsets resolves special and real timestamps, also inside a compressed batch", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    const records = [10, 20, 40, 30].map((ms) => ({ value: String(ms), timestamp: TIME + ms }));
    await wire.append("t", { records, compression: Compression.zstd });
    await wire.append("t", { records: [{ value: "35", timestamp: TIME + 35 }] });
    const find = async (timestamp: number) => {
      const { errorCode, offset, timestamp: time } = await wire.listOffset("t", timestamp);
      assert.equal(errorCode, ErrorCode.NONE);
      return [offset, time < 0 ? time : Number(time) - TIME];
    };
    assert.deepEqual(await find(Place.earliest), [0, -1]);
    assert.deepEqual(await find(Place.earliestLocal), [0, -1]);
    assert.deepEqual(await find(Place.latest), [5, -1]);
    assert.deepEqual(await find(Place.latestTiered), [-1, -1]);
    assert.deepEqual(await find(Place.maxTimestamp), [2, 40]);
    assert.deepEqual(await find(TIME), [0, 10]);
    assert.deepEqual(await find(TIME + 11), [1, 20]);
    assert.deepEqual(await find(TIME + 25), [2, 40]);
    assert.deepEqual(await find(TIME + 40), [2, 40]);
    assert.deepEqual(await find(TIME + 41), [-1, -1]);
  });
});

Deno.test("ListOffsets on an empty log returns 0 for earliest and latest, and -1 for timestamp lookups", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    assert.equal((await wire.listOffset("t", Place.earliest)).offset, 0);
    assert.equal((await wire.listOffset("t", Place.latest)).offset, 0);
    assert.equal((await wire.listOffset("t", Place.maxTimestamp)).offset, -1);
    assert.equal((await wire.listOffset("t", TIME)).offset, -1);
  });
});

Deno.test("ListOffsets v0 returns a list of offsets, newest first", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    for (const value of ["a", "b"]) await wire.append("t", { records: [{ value }] });
    assert.deepEqual((await wire.listOffset("t", Place.latest, { version: 0 })).oldStyleOffsets, [2, 0]);
    assert.deepEqual((await wire.listOffset("t", Place.earliest, { version: 0 })).oldStyleOffsets, [0]);
  });
});

Deno.test("ListOffsets rejects MAX_TIMESTAMP in v6, and an unknown topic", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    const refused = await wire.listOffset("t", Place.maxTimestamp, { version: 6 });
    assert.equal(refused.errorCode, ErrorCode.UNSUPPORTED_VERSION);
    assert.equal((await wire.listOffset("nowhere", -1)).errorCode, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
  });
});

Deno.test("ListOffsets v1-v11 finds the same offset for a timestamp, with its leader epoch from v4 on", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    for (const ms of [1000, 2000]) await wire.append("t", { records: [{ value: "x", timestamp: TIME + ms }] });
    for (let version = 1; version <= 11; version++) {
      const found = await wire.listOffset("t", TIME + 1500, { version });
      assert.deepEqual(found, {
        partitionIndex: 0,
        errorCode: ErrorCode.NONE,
        oldStyleOffsets: [],
        timestamp: TIME + 2000,
        offset: 1,
        leaderEpoch: version >= 4 ? found.leaderEpoch : -1,
      });
      assert.equal(found.leaderEpoch >= 0, version >= 4);
      const nothing = await wire.listOffset("t", TIME + 2001, { version });
      assert.deepEqual([nothing.errorCode, nothing.offset, nothing.timestamp, nothing.leaderEpoch], [0, -1, -1, -1]);
      for (const isolationLevel of [0, 1]) {
        assert.equal((await wire.listOffset("t", Place.latest, { version, isolationLevel })).offset, 2);
      }
    }
  });
});

Deno.test("ListOffsets accepts each special timestamp from its version on, and returns -1 for tiered offsets", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    await wire.append("t", { records: [{ value: "x", timestamp: TIME }] });
    const places = { [-3]: [7, 0, TIME], [-4]: [8, 0, -1], [-5]: [9, -1, -1], [-6]: [11, -1, -1] };
    for (const [place, [since, offset, timestamp]] of Object.entries(places)) {
      for (let version = 1; version <= 11; version++) {
        const found = await wire.listOffset("t", Number(place), { version });
        const expected = version < since ? [ErrorCode.UNSUPPORTED_VERSION, -1, -1] : [0, offset, timestamp];
        assert.deepEqual([found.errorCode, found.offset, found.timestamp], expected, `${place} in version ${version}`);
      }
    }
  });
});

Deno.test("ListOffsets finds timestamps inside batches of every codec, also after a restart", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t", { "segment.bytes": "600" });
  const codecs = Object.entries(Compression);
  for (const [index, [, compression]] of codecs.entries()) {
    const base = TIME + index * 1000;
    const records = [100, 200, 300, 400].map((ms) => ({ value: "x".repeat(50), timestamp: base + ms }));
    await wire.append("t", { records, compression });
  }
  for (const restart of [false, true]) {
    if (restart) await wire.restart();
    await wire.opened("t");
    for (const [index, [codec]] of codecs.entries()) {
      const { offset, timestamp } = await wire.listOffset("t", TIME + index * 1000 + 250);
      assert.deepEqual([offset, timestamp], [index * 4 + 2, TIME + index * 1000 + 300], codec);
    }
  }
});

Deno.test("ListOffsets returns no offset below the log start offset, even if that is inside a batch", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    const times = [500, 100, 200, 300];
    await wire.append("t", { records: times.map((ms) => ({ value: "x", timestamp: TIME + ms })) });
    assert.equal((await wire.listOffset("t", Place.maxTimestamp)).offset, 0);
    await wire.deleteRecords("t", 2);
    const find = async (timestamp: number) => (await wire.listOffset("t", timestamp)).offset;
    assert.deepEqual(
      [await find(Place.earliest), await find(Place.earliestLocal), await find(Place.latest)],
      [2, 2, 4],
    );
    assert.deepEqual([await find(TIME), await find(TIME + 250), await find(TIME + 400)], [2, 3, -1]);
    assert.equal(await find(Place.maxTimestamp), 3);
  });
});

Deno.test("ListOffsets v0 returns segment base offsets, limited by the timestamp and max_num_offsets", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t", { "segment.bytes": "200" });
    for (const ms of [1000, 2000, 3000]) {
      await wire.append("t", { records: [{ value: "x".repeat(100), timestamp: TIME + ms }] });
    }
    const list = async (timestamp: number, maxNumOffsets = 10) => {
      const { topics } = await wire.client.call(listOffsetsRequest, listOffsetsResponse, 0, {
        replicaId: -1,
        isolationLevel: 0,
        topics: [{ name: "t", partitions: [{ partitionIndex: 0, timestamp, maxNumOffsets }] }],
        timeoutMs: 0,
      });
      return topics[0].partitions[0].oldStyleOffsets;
    };
    assert.deepEqual(await list(Place.latest), [3, 2, 1, 0]);
    assert.deepEqual(await list(Place.latest, 1), [3]);
    assert.deepEqual(await list(Place.latest, 2), [3, 2]);
    assert.deepEqual(await list(Place.earliest), [0]);
    assert.deepEqual(await list(TIME + 1500, 1), [1]);
  });
});

Deno.test("ListOffsets returns INVALID_REQUEST for both entries of a duplicate partition, and serves others", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t", {}, 2);
    const partitions = [0, 1, 0].map((partitionIndex) => ({ partitionIndex, timestamp: Place.latest }));
    const { topics } = await wire.client.call(listOffsetsRequest, listOffsetsResponse, 11, {
      replicaId: -1,
      isolationLevel: 0,
      topics: [{ name: "t", partitions }],
      timeoutMs: 0,
    });
    assert.deepEqual(
      topics[0].partitions.map(({ partitionIndex, errorCode }) => [partitionIndex, errorCode]),
      [[0, ErrorCode.INVALID_REQUEST], [1, ErrorCode.NONE], [0, ErrorCode.INVALID_REQUEST]],
    );
  });
});

Deno.test("ListOffsets returns UNKNOWN_TOPIC_OR_PARTITION for unknown topics and partitions, in every version", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    for (let version = 0; version <= 11; version++) {
      const { topics } = await wire.client.call(listOffsetsRequest, listOffsetsResponse, version, {
        replicaId: -1,
        isolationLevel: 0,
        topics: [["nowhere", 0], ["t", 1], ["t", -1]].map(([name, partitionIndex]) => ({
          name: String(name),
          partitions: [{ partitionIndex: Number(partitionIndex), timestamp: Place.latest }],
        })),
        timeoutMs: 0,
      });
      const codes = topics.map(({ partitions: [{ errorCode, offset }] }) => [errorCode, offset]);
      assert.deepEqual(codes, Array.from({ length: 3 }, () => [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, -1]));
    }
  });
});

Deno.test("ListOffsets by timestamp returns KAFKA_STORAGE_ERROR on a read error, and keeps the connection", async () => {
  const disk = new HookedDisk();
  await using wire = await WireBroker.start({}, { disk });
  await wire.createTopic("t");
  await wire.append("t", { records: [{ value: "a", timestamp: TIME }] });
  await wire.restart();
  await wire.opened("t");
  disk.hook = failing("read", /\.log$/);
  assert.equal((await wire.listOffset("t", TIME)).errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
  disk.hook = () => {};
  assert.equal((await wire.listOffset("t", TIME)).offset, 0);
});
