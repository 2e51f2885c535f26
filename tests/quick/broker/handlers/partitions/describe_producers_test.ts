import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { describeProducersHandler } from "../../../../../lib/broker/handlers/partitions/describe_producers.ts";
import type { Broker } from "../../../../../lib/broker/handlers/shared/served_broker.ts";
import { createDefaultTopic } from "../../../../../lib/broker/handlers/shared/topic_creation.ts";
import {
  describeProducersRequest,
  describeProducersResponse,
} from "../../../../../lib/protocol/messages/describe_producers.ts";
import { appendRecords, withAdminBroker } from "../../../../support/brokers/admin_broker.ts";
import { ask } from "../../../../support/brokers/ask.ts";

const messages = { request: describeProducersRequest, response: describeProducersResponse };

async function describe(broker: Broker, name: string, ...partitionIndexes: number[]) {
  const reply = await ask(describeProducersHandler(broker as Broker), messages, 0, {
    topics: [{ name, partitionIndexes }],
  });
  return reply.topics[0].partitions;
}

Deno.test("DescribeProducers returns each producer's ID, epoch, last sequence and transaction start offset", async () => {
  await withAdminBroker(async (broker) => {
    await createDefaultTopic(broker, "t");
    await appendRecords(broker, "t", 4);
    await appendRecords(broker, "t", 3, { producerId: 7, producerEpoch: 2, baseSequence: 0 });
    await appendRecords(broker, "t", 2, { producerId: 8, producerEpoch: 0, baseSequence: 0, isTransactional: true });
    const [{ errorCode, activeProducers }] = await describe(broker, "t", 0);
    assert.equal(errorCode, ErrorCode.NONE);
    const told = activeProducers.map((p) => [p.producerId, p.producerEpoch, p.lastSequence, p.currentTxnStartOffset]);
    assert.deepEqual(told, [[7, 2, 2, -1], [8, 0, 1, 7]]);
    assert.ok(
      activeProducers.every(({ lastTimestamp, coordinatorEpoch }) => lastTimestamp > 0 && coordinatorEpoch === -1),
    );
  });
});

Deno.test("DescribeProducers rejects an unknown partition and an invalid topic name", async () => {
  await withAdminBroker(async (broker) => {
    await createDefaultTopic(broker, "t");
    assert.deepEqual((await describe(broker, "t", 0, 5)).map(({ errorCode }) => errorCode), [
      ErrorCode.NONE,
      ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ]);
    assert.equal((await describe(broker, "a b", 0))[0].errorCode, ErrorCode.INVALID_TOPIC_EXCEPTION);
  });
});

Deno.test("A replica forwards DescribeProducers to the leader; other brokers return NOT_LEADER_OR_FOLLOWER", async () => {
  await withAdminBroker(async (leader) => {
    await createDefaultTopic(leader, "t");
    await appendRecords(leader, "t", 3, { producerId: 7, producerEpoch: 2, baseSequence: 0 });
    const [answer] = await describe(leader, "t", 0);
    const requests: unknown[] = [];
    const other = (nodeId: number) =>
      ({
        ...leader,
        nodeId,
        partitions: new Map(),
        cluster: { leadershipOf: () => ({ nodeId: 0, replicas: [0, 1] }) },
        connections: {
          call(to: number, _request: unknown, _response: unknown, version: number, input: never) {
            requests.push([to, input]);
            return ask(describeProducersHandler(leader as Broker), messages, version, input);
          },
        },
      }) as unknown as Broker;
    assert.deepEqual(await describe(other(1), "t", 0, 0), [answer, answer]);
    assert.equal((await describe(other(2), "t", 0))[0].errorCode, ErrorCode.NOT_LEADER_OR_FOLLOWER);
    assert.deepEqual(requests, [[0, { topics: [{ name: "t", partitionIndexes: [0] }] }]]);
  });
});
