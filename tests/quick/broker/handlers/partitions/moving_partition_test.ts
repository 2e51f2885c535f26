import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import type { Broker } from "../../../../../lib/broker/handlers/shared/served_broker.ts";
import { createDefaultTopic } from "../../../../../lib/broker/handlers/shared/topic_creation.ts";
import { fetchRequest, fetchResponse } from "../../../../../lib/protocol/messages/fetch.ts";
import { produceRequest, produceResponse } from "../../../../../lib/protocol/messages/produce.ts";
import { ZERO_UUID } from "../../../../../lib/protocol/schema.ts";
import { withSimulatedBroker } from "../../../../support/brokers/simulated_broker.ts";
import type { TestBroker } from "../../../../support/brokers/test_broker.ts";
import { batchOf, fetchOf } from "../../../../support/brokers/wire_broker.ts";

const moving = { topic: "t", partition: 0 };

/** Sends one request with a record for partition 0 of each topic. Resolves to the error codes. */
async function produceTo(broker: TestBroker, topics: string[]): Promise<number[]> {
  const topicData = topics.map((name) => {
    const records = batchOf(["x"], { timestamp: broker.clock.wallMs() });
    return { name, topicId: ZERO_UUID, partitionData: [{ index: 0, records }] };
  });
  const { responses } = await broker.call(produceRequest, produceResponse, 10, {
    acks: -1,
    timeoutMs: 1000,
    topicData,
  });
  return responses.map(({ partitionResponses }) => partitionResponses[0].errorCode);
}

async function produce(broker: TestBroker): Promise<number> {
  return (await produceTo(broker, ["t"]))[0];
}

async function fetch(broker: TestBroker): Promise<number> {
  const { responses } = await broker.call(fetchRequest, fetchResponse, 12, fetchOf("t", 0, 12));
  return responses[0].partitions[0].errorCode;
}

/** Lets requests for partitions that are not led here wait until `settle` is called. */
function betweenLeaders(broker: TestBroker) {
  const { promise, resolve: settle } = Promise.withResolvers<void>();
  const asked: string[] = [];
  const settled = (topic: string, index: number) => {
    asked.push(`${topic}/${index}`);
    return asked.length === 1 ? promise : null;
  };
  (broker.broker as { handovers: Broker["handovers"] }).handovers = { settled };
  return { settle, asked };
}

for (const [name, send] of Object.entries({ Produce: produce, Fetch: fetch })) {
  Deno.test(`${name} waits for a partition that moves to this broker, and is served`, async () => {
    await withSimulatedBroker(async (broker, { pass }) => {
      await broker.resign(moving);
      const { settle, asked } = betweenLeaders(broker);
      const reply = send(broker);
      await pass(50);
      assert.deepEqual(asked, ["t/0"]);
      broker.lead(moving, 2);
      settle();
      assert.equal(await reply, ErrorCode.NONE);
    });
  });

  Deno.test(`${name} returns NOT_LEADER_OR_FOLLOWER after waiting for a handover to another broker`, async () => {
    await withSimulatedBroker(async (broker, { pass }) => {
      await broker.resign(moving);
      const { settle, asked } = betweenLeaders(broker);
      const reply = send(broker);
      await pass(50);
      assert.deepEqual(asked, ["t/0"]);
      settle();
      assert.equal(await reply, ErrorCode.NOT_LEADER_OR_FOLLOWER);
    });
  });
}

Deno.test("Produce does not wait for a handover if it also has records for a partition that is led here", async () => {
  await withSimulatedBroker(async (broker, { pass }) => {
    await createDefaultTopic(broker.broker, "other");
    assert.deepEqual(await produceTo(broker, ["other"]), [ErrorCode.NONE]);
    await broker.resign(moving);
    const { asked } = betweenLeaders(broker);
    const reply = produceTo(broker, ["t", "other"]);
    await pass(50);
    assert.deepEqual(asked, []);
    assert.deepEqual(await reply, [ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.NONE]);
  });
});
