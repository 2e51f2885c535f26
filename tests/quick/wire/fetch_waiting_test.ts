/** The long poll of Fetch: what ends it, and what does not. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { fetchRequest, fetchResponse } from "../../../lib/protocol/messages/fetch.ts";
import {
  batchOf,
  fetchedValues,
  type FetchInput,
  WireBroker,
  withWireBroker,
} from "../../support/brokers/wire_broker.ts";
import { type Loose, servedApis } from "../../support/clients/loose_client.ts";

const versions = Array.from({ length: fetchRequest.maxVersion + 1 }, (_, version) => version);
/** Longer than any test may take: who waits this long waits for ever. */
const FOR_EVER_MS = 0x7fff_ffff;

/** Sends a Fetch and gives its reply, and whether that has come. */
async function fetching(broker: WireBroker, input: FetchInput, version = fetchRequest.maxVersion) {
  const client = await broker.connect();
  await client.send(fetchRequest, version, input);
  const fetch = {
    isAnswered: false,
    reply: client.receive(fetchResponse, version).then(({ body }) => {
      fetch.isAnswered = true;
      return body;
    }),
  };
  return fetch;
}

Deno.test("A delayed Fetch counts min_bytes across appends and partitions, and returns all their records", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t", {}, 2);
  const bytes = batchOf(["0"]).length;
  const offsets = { 0: 0, 1: 0 };
  const input = broker.fetchInput("t", offsets, { minBytes: bytes * 3, maxWaitMs: FOR_EVER_MS });
  const fetch = await fetching(broker, input);
  await broker.append("t", batchOf(["0"]));
  await broker.append("t", batchOf(["1"]), { partition: 1 });
  assert.deepEqual(fetchedValues((await broker.fetch("t", 0)).records), ["0"], "others are served meanwhile");
  assert.equal(fetch.isAnswered, false);
  await broker.append("t", batchOf(["2"]));
  const { responses } = await fetch.reply;
  assert.deepEqual(responses[0].partitions.map(({ records }) => fetchedValues(records)), [["0", "2"], ["1"]]);
});

Deno.test("A delayed Fetch that times out returns what is available, even nothing or less than min_bytes", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  for (const version of versions) {
    const { errorCode, records } = await broker.fetch("t", 0, { version, maxWaitMs: 1 });
    assert.deepEqual([errorCode, records?.length], [0, 0]);
  }
  await broker.append("t", batchOf(["a"]));
  const { records } = await broker.fetch("t", 0, { minBytes: 1 << 20, maxWaitMs: 1 });
  assert.deepEqual(fetchedValues(records), ["a"], "too few bytes are answered all the same when the time is over");
});

Deno.test("Fetch does not wait for min_bytes once it has reached max_bytes", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  const bytes = batchOf(["0"]).length;
  await broker.append("t", batchOf(["0"]));
  const limits = { minBytes: 0x7fff_ffff, maxBytes: bytes, maxWaitMs: FOR_EVER_MS };
  assert.deepEqual(fetchedValues((await broker.fetch("t", 0, limits)).records), ["0"]);
});

Deno.test("Fetch with min_bytes 0, or without partitions, returns at once", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  const patient = { maxWaitMs: FOR_EVER_MS };
  assert.equal((await broker.fetch("t", 0, { ...patient, minBytes: 0 })).errorCode, 0);
  const { reply } = await fetching(broker, broker.fetchInput("t", {}, patient));
  assert.deepEqual((await reply).responses, []);
});

Deno.test("Fetch returns at once if one of its partitions gets OFFSET_OUT_OF_RANGE", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t", {}, 2);
  for (const version of versions) {
    const input = broker.fetchInput("t", { 0: 0, 1: 5 }, { maxWaitMs: FOR_EVER_MS });
    const { responses } = await (await fetching(broker, input, version)).reply;
    assert.deepEqual(
      responses[0].partitions.map(({ errorCode }) => errorCode),
      [ErrorCode.NONE, ErrorCode.OFFSET_OUT_OF_RANGE],
    );
  }
});

Deno.test("A request pipelined after a delayed Fetch is answered after it", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  const client = await broker.connect();
  const polling = await client.send(fetchRequest, 12, broker.fetchInput("t", { 0: 0 }, { maxWaitMs: FOR_EVER_MS }));
  const behind = await client.send(fetchRequest, 12, broker.fetchInput("t", { 0: 0 }));
  await broker.append("t", batchOf(["a"]));
  for (const expected of [polling, behind]) {
    const { correlationId, body } = await client.receive(fetchResponse, 12);
    assert.equal(correlationId, expected);
    assert.deepEqual(fetchedValues(body.responses[0].partitions[0].records), ["a"]);
  }
});

Deno.test("Requests that are pipelined after a delayed Fetch see the records that the Fetch returns", async () => {
  await using broker = await WireBroker.start();
  await broker.createTopic("t");
  const partitions = [{
    partition: 0,
    partitionIndex: 0,
    currentLeaderEpoch: -1,
    leaderEpoch: 0,
    timestamp: -1,
    offset: -1,
  }];
  const input = {
    replicaId: -1,
    isolationLevel: 0,
    timeoutMs: 10_000,
    topics: [{ name: "t", topic: "t", partitions }],
  };
  let endOffset = 0;
  for (const api of ["ListOffsets", "OffsetForLeaderEpoch", "DeleteRecords"]) {
    const client = await broker.connect();
    const { request, response } = servedApis.get(api)!;
    await client.send(fetchRequest, 12, broker.fetchInput("t", { 0: endOffset }, { maxWaitMs: FOR_EVER_MS }));
    await client.send(request, request.maxVersion, input);
    await broker.listOffset("t", -1);
    await broker.append("t", batchOf(["a"]));
    await client.receive(fetchResponse, 12);
    const body: Loose = (await client.receive(response, request.maxVersion)).body;
    const [answer] = body.topics[0].partitions;
    assert.equal(answer.offset ?? answer.endOffset ?? answer.lowWatermark, ++endOffset, api);
  }
});

Deno.test("A fetch does not wait for minBytes if its read was cut short by a segment's end or its limit", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("rolled", { "segment.bytes": "100" });
    await wire.createTopic("plain");
    for (const [topic, minBytes] of [["rolled", 10_000], ["plain", 100]] as const) {
      for (const value of "ab") await wire.append(topic, { records: [{ value }] });
      const { records } = await wire.fetch(topic, 0, { minBytes, partitionMaxBytes: 100, maxWaitMs: FOR_EVER_MS });
      assert.deepEqual(fetchedValues(records), ["a"]);
    }
  });
});
