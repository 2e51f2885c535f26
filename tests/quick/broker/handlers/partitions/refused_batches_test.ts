/**
 * An idempotent producer has several batches on their way. Where the first one is refused for a moment, those behind it are
 * not taken in its place, though a log takes whatever a producer that it does not know begins with.
 */
import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { createDefaultTopic } from "../../../../../lib/broker/handlers/shared/topic_creation.ts";
import { produceRequest, produceResponse } from "../../../../../lib/protocol/messages/produce.ts";
import { buildBatch } from "../../../../../lib/protocol/records/record.ts";
import { ZERO_UUID } from "../../../../../lib/protocol/schema.ts";
import { withSimulatedBroker } from "../../../../support/brokers/simulated_broker.ts";
import type { TestBroker } from "../../../../support/brokers/test_broker.ts";
import { NO_FAULTS } from "../../../../support/simulation/simulated_handle.ts";

/** Sends the producer's batch number `baseSequence`; newer versions name the topic by its id. */
async function send(broker: TestBroker, baseSequence: number, { version = 12, topic = "t" } = {}) {
  const producer = { producerId: 7, producerEpoch: 0, baseSequence };
  const records = buildBatch({ timestamp: broker.clock.wallMs(), records: [{ value: "v" }], ...producer });
  const named = version < 13 ? { name: topic, topicId: ZERO_UUID } : { name: "", topicId: topic };
  const { responses } = await broker.call(produceRequest, produceResponse, version, {
    acks: -1,
    timeoutMs: 1_000,
    topicData: [{ ...named, partitionData: [{ index: 0, records }] }],
  });
  return responses[0].partitionResponses[0].errorCode;
}

Deno.test("After a batch got UNKNOWN_TOPIC_OR_PARTITION, Produce rejects later sequences until its retry", async () => {
  await withSimulatedBroker(async (broker) => {
    assert.equal(await send(broker, 0, { topic: "later" }), ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
    await createDefaultTopic(broker.broker, "later");
    const codes = [];
    for (const sequence of [1, 0, 1]) codes.push(await send(broker, sequence, { topic: "later" }));
    assert.deepEqual(codes, [ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.NONE, ErrorCode.NONE]);
  });
});

for (const version of [12, 13]) {
  Deno.test(`After KAFKA_STORAGE_ERROR, Produce v${version} rejects later sequences until the retry`, async () => {
    await withSimulatedBroker(async (broker, { disk }) => {
      const topic = version < 13 ? "t" : broker.topicIdOf("t");
      await broker.broker.partitions.get("t", 0)!.opened();
      disk.faults = { ...NO_FAULTS, write: 1 };
      assert.equal(await send(broker, 0, { version, topic }), ErrorCode.KAFKA_STORAGE_ERROR);
      disk.calm();
      broker.lead({ topic: "t", partition: 0 }, 2);
      const codes = [];
      for (const sequence of [1, 0, 1]) codes.push(await send(broker, sequence, { version, topic }));
      assert.deepEqual(codes, [ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.NONE, ErrorCode.NONE]);
    });
  });
}

Deno.test("After a log was closed with a batch that it had not acknowledged, later sequences wait for the retry", async () => {
  await withSimulatedBroker(async (broker) => {
    const partition = broker.broker.partitions.get("t", 0)!;
    await partition.opened();
    const log = partition.openLog!;
    // The log's second batch waits for a pointer to the write-ahead log, so nothing of it is written yet.
    log.append(buildBatch({ timestamp: broker.clock.wallMs(), records: [{ value: "v" }] }), broker.clock.wallMs());
    await log.sync();
    const sending = send(broker, 0);
    while (log.logEndOffset === 1) await null;
    broker.lead({ topic: "t", partition: 0 }, 2);
    assert.equal(await sending, ErrorCode.NOT_LEADER_OR_FOLLOWER);
    const codes = [];
    for (const sequence of [1, 0, 1]) codes.push(await send(broker, sequence));
    assert.deepEqual(codes, [ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.NONE, ErrorCode.NONE]);
  });
});
