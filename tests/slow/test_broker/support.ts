/** A consumer that takes one step at a time, and a service on a real client. */

import assert from "node:assert/strict";
import kafkajs from "kafkajs";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { fetchedValues } from "../../support/brokers/wire_broker.ts";
import { LooseClient } from "../../support/clients/loose_client.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { until } from "../../support/processes/broker_process.ts";

export async function connect(kaas, clientId = "client") {
  return new LooseClient(await RawClient.connect(kaas.port, { clientId }));
}

export function send(kaas, topic, ...values) {
  return kaas.call("produce", { topic, records: values.map((value) => ({ value })) });
}

export async function values(kaas, topic, more = {}) {
  return (await kaas.call("records", { topic, ...more })).map(({ value }) => value);
}

/** Joins a group by the consumer protocol, to read partition 0 of a topic. */
export async function join(kaas, groupId, topic, clientId = "member") {
  const client = await connect(kaas, clientId);
  const unchanged = { instanceId: null, rackId: null, subscribedTopicRegex: null, serverAssignor: null };
  const member = {
    client,
    memberId: crypto.randomUUID(),
    epoch: 0,
    owned: [],
    async beat() {
      const { memberId, epoch: memberEpoch, owned: topicPartitions } = member;
      const request = { groupId, memberId, memberEpoch, rebalanceTimeoutMs: 60_000, subscribedTopicNames: [topic] };
      const reply = await client.call("ConsumerGroupHeartbeat", { ...unchanged, ...request, topicPartitions });
      if (reply.errorCode === ErrorCode.NONE) member.epoch = reply.memberEpoch;
      member.owned = reply.assignment?.topicPartitions ?? member.owned;
      return reply.errorCode;
    },
    async fetch(fetchOffset, more = {}) {
      const topics = [{
        topic,
        partitions: [{
          partition: 0,
          fetchOffset,
          partitionMaxBytes: 1e6,
          currentLeaderEpoch: -1,
          lastFetchedEpoch: -1,
        }],
      }];
      const request = { replicaId: -1, maxBytes: 1e6, minBytes: 1, sessionEpoch: -1, topics, ...more };
      const { sessionId, responses } = await client.call("Fetch", request, 12);
      const { errorCode = 0, records = null } = responses[0]?.partitions[0] ?? {};
      return { sessionId, errorCode, values: fetchedValues(records) };
    },
    async commit(committedOffset) {
      const topics = [{ name: topic, partitions: [{ committedOffset }] }];
      const request = { groupId, memberId: member.memberId, generationIdOrMemberEpoch: member.epoch, topics };
      return (await client.call("OffsetCommit", request, 9)).topics[0].partitions[0].errorCode;
    },
    [Symbol.dispose]: () => client[Symbol.dispose](),
  };
  await until(async () => await member.beat() === ErrorCode.NONE, "the join");
  assert.equal(await member.beat(), ErrorCode.NONE);
  return member;
}

/** Starts a service on KafkaJS that reads `orders` from the latest offset on. */
export async function startService(kaas, handle) {
  const retry = { initialRetryTime: 20, maxRetryTime: 200, retries: 100 };
  const kafka = new kafkajs.Kafka({ clientId: "billing", brokers: kaas.brokers, logLevel: 0, retry });
  const producer = kafka.producer({ retry, createPartitioner: kafkajs.Partitioners.DefaultPartitioner });
  const consumer = kafka.consumer({ groupId: "billing", maxWaitTimeInMs: 200, heartbeatInterval: 300, retry });
  let joins = 0;
  consumer.on(consumer.events.GROUP_JOIN, () => joins++);
  await Promise.all([producer.connect(), consumer.connect()]);
  await consumer.subscribe({ topics: ["orders"] });
  const bill = (value) => producer.send({ topic: "invoices", messages: [{ value }] });
  await consumer.run({ eachMessage: ({ message }) => handle(`${message.value}`, bill) });
  await kaas.call("waitForAssignment");
  return {
    joins: () => joins,
    [Symbol.asyncDispose]: async () => void await Promise.all([consumer.disconnect(), producer.disconnect()]),
  };
}
