/** The record reader and writer, when responses are lost or the log changes under them. */

import assert from "node:assert/strict";
import { Mutex } from "../../../../lib/base/async/mutex.ts";
import { systemClock, systemRandom } from "../../../../lib/base/clock.ts";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { type Brokers, Leaders } from "../../../../lib/network/client/leaders.ts";
import { type ReadRecord, RecordReader } from "../../../../lib/network/client/record_reader.ts";
import { type NewRecord, RecordWriter } from "../../../../lib/network/client/record_writer.ts";
import {
  createPartitionsRequest,
  createPartitionsResponse,
} from "../../../../lib/protocol/messages/create_partitions.ts";
import { metadataRequest, metadataResponse } from "../../../../lib/protocol/messages/metadata.ts";
import { ZERO_UUID } from "../../../../lib/protocol/schema.ts";
import { WireBroker } from "../../../support/brokers/wire_broker.ts";
import { ManualClock } from "../../storage/support.ts";

/** Loses the first response of each API. */
function lossy({ client }: WireBroker): Brokers {
  const lost = new Set<number>();
  // The test's client takes one call at a time.
  const mutex = new Mutex();
  return {
    timeoutMs: 30_000,
    metadata: (names) =>
      mutex.run(() =>
        client.call(metadataRequest, metadataResponse, 12, {
          topics: names.map((name) => ({ name, topicId: ZERO_UUID })),
          allowAutoTopicCreation: false,
          includeTopicAuthorizedOperations: false,
        })
      ),
    async node(_, request, response, value) {
      const reply = await mutex.run(() => client.call(request, response, request.maxVersion, value));
      if (lost.has(request.apiKey)) return reply;
      lost.add(request.apiKey);
      throw new Error("connection lost");
    },
  };
}

Deno.test("RecordWriter retries without duplicates; RecordReader skips deleted records and detects a recreated topic", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t");
  const leaders = new Leaders(lossy(wire), systemClock);
  const written = await new RecordWriter(leaders, systemRandom, "t").write([..."abcd"].map((value) => ({ value })));
  assert.deepEqual(written.map(({ offset }) => offset), [0, 1, 2, 3]);

  const reader = new RecordReader(leaders, "read_committed");
  await reader.assign(await leaders.partitionsOf("t"), "start", null);
  const [first] = await reader.poll();
  await wire.deleteRecords("t", 2);
  assert.deepEqual([first, ...await reader.poll(), ...await reader.poll()].map(({ offset }) => offset), [0, 2, 3]);

  await wire.deleteTopic("t");
  await wire.createTopic("t");
  await assert.rejects(reader.poll(), /deleted and created again/);
});

Deno.test("The record client finds new partitions once its cached metadata has expired", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t");
  const clock = new ManualClock();
  const leaders = new Leaders(lossy(wire), clock);
  await leaders.partitionsOf("t");
  const topics = [{ name: "t", count: 3, assignments: null }];
  await wire.client.call(createPartitionsRequest, createPartitionsResponse, 3, {
    topics,
    timeoutMs: 30_000,
    validateOnly: false,
  });
  clock.advance(31_000);
  assert.equal((await leaders.partitionsOf("t")).length, 3);
});

Deno.test("RecordReader rotates over partitions if only the first record of each poll is consumed", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t", {}, 2);
  const leaders = new Leaders(lossy(wire), systemClock);
  await new RecordWriter(leaders, systemRandom, "t").write([0, 0, 1, 1].map((partition) => ({ partition })));
  const reader = new RecordReader(leaders, "read_committed");
  await reader.assign(await leaders.partitionsOf("t"), "start", null);
  const [first] = await reader.poll().then(([one]) => [one]);
  const [second] = await reader.poll();
  assert.deepEqual([first.partition, second.partition], [0, 1]);
});

/** Returns the records of a topic, by partition. */
async function contentOf(leaders: Leaders, topic: string): Promise<Map<number, ReadRecord[]>> {
  const reader = new RecordReader(leaders, "read_committed");
  await reader.assign(await leaders.partitionsOf(topic), "start", "end");
  const records: ReadRecord[] = [];
  while (!reader.isDone) records.push(...await reader.poll());
  return Map.groupBy(records, ({ partition }) => partition);
}

Deno.test("RecordWriter keeps the order and all fields of a stream whose batches it has to split", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t", { "max.message.bytes": "100000" }, 2);
  const leaders = new Leaders(lossy(wire), systemClock);
  const value = new Uint8Array(1000);
  const headers = [{ key: "\ufeffname", value: null }];
  const startMs = Date.now();
  function* source(): Generator<NewRecord[]> {
    for (let at = 0; at < 6000; at++) yield [{ partition: at % 2, timestamp: startMs + at, value, headers }];
    throw new Error("the source has failed");
  }
  const writer = new RecordWriter(leaders, systemRandom, "t");
  await assert.rejects(writer.writeAll(source()), /the source has failed/);
  assert.equal(writer.acknowledged, 6000);
  const content = await contentOf(leaders, "t");
  for (const partition of [0, 1]) {
    assert.deepEqual(
      content.get(partition)!.map(({ timestamp, key, headers }) => [timestamp, key, headers]),
      Array.from({ length: 3000 }, (_, at) => [startMs + 2 * at + partition, null, headers]),
    );
  }
});

Deno.test("RecordWriter reports a refusal while its source waits, and writes nothing after it", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t", { "max.message.bytes": "300" });
  const leaders = new Leaders(lossy(wire), systemClock);
  const more = Promise.withResolvers<void>();
  async function* source(): AsyncGenerator<NewRecord[]> {
    yield [{ key: "first" }];
    yield [{ value: new Uint8Array(300) }];
    await more.promise;
    yield [{ key: "after the gap" }];
  }
  const writer = new RecordWriter(leaders, systemRandom, "t");
  await assert.rejects(writer.writeAll(source()), { code: ErrorCode.MESSAGE_TOO_LARGE });
  more.resolve();
  assert.deepEqual(await writer.write([{ key: "anew" }]), [{ partition: 0, offset: 1 }]);
  assert.equal((await contentOf(leaders, "t")).get(0)!.length, 2);
});

Deno.test("RecordWriter keeps a few records without a key in one partition", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t", {}, 8);
  const leaders = new Leaders(lossy(wire), systemClock);
  await new RecordWriter(leaders, systemRandom, "t").writeAll(Array.from({ length: 20 }, () => [{ value: "v" }]));
  assert.equal((await contentOf(leaders, "t")).size, 1);
});

for (const trouble of ["request", "response"]) {
  Deno.test(`RecordWriter neither reorders nor repeats records when batches overtake a lost ${trouble}`, async () => {
    await using wire = await WireBroker.start();
    await wire.createTopic("t");
    const brokers = lossy(wire);
    let requests = 0;
    const node: Brokers["node"] = async (...call) => {
      const isLost = ++requests % 4 === 0;
      if (isLost && trouble === "request") throw new Error("connection lost");
      const reply = await brokers.node(...call);
      if (isLost) throw new Error("connection lost");
      return reply;
    };
    const leaders = new Leaders({ ...brokers, node }, systemClock);
    const value = new Uint8Array(100_000);
    const numbers = Array.from({ length: 100 }, (_, at) => at);
    const records = numbers.map((at) => ({ key: Uint8Array.of(at), value }));
    const written = await new RecordWriter(leaders, systemRandom, "t").write(records);
    assert.deepEqual(written.map(({ offset }) => offset), numbers);
    assert.deepEqual((await contentOf(leaders, "t")).get(0)!.map(({ key }) => key![0]), numbers);
  });
}
