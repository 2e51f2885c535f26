import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import type { Broker } from "../../../../../lib/broker/handlers/shared/served_broker.ts";
import { createTopicsHandler } from "../../../../../lib/broker/handlers/topics/create_topics.ts";
import { createTopicsRequest, createTopicsResponse } from "../../../../../lib/protocol/messages/create_topics.ts";
import type { InputOf } from "../../../../../lib/protocol/schema.ts";
import { ZERO_UUID } from "../../../../../lib/protocol/schema.ts";
import { withAdminBroker } from "../../../../support/brokers/admin_broker.ts";
import { ask } from "../../../../support/brokers/ask.ts";

const messages = { request: createTopicsRequest, response: createTopicsResponse };
type Wish = InputOf<typeof createTopicsRequest>["topics"][number];

function wish(changes: Partial<Wish> = {}): Wish {
  return { name: "t", numPartitions: -1, replicationFactor: -1, assignments: [], configs: [], ...changes };
}

function create(broker: Broker, version: number, topics: Wish[], options: { validateOnly?: boolean } = {}) {
  return ask(createTopicsHandler(broker), messages, version, { topics, timeoutMs: 30000, ...options });
}

Deno.test("CreateTopics returns the defaults that it applied, and a topic ID that survives a restart", async () => {
  await withAdminBroker(async (broker, restart) => {
    const { topics: [topic] } = await create(broker, 7, [wish()]);
    assert.equal(topic.errorCode, ErrorCode.NONE);
    assert.equal(topic.numPartitions, 3);
    assert.equal(topic.replicationFactor, 1);
    assert.notEqual(topic.topicId, ZERO_UUID);
    const again = await restart();
    assert.equal(again.topics.get("t")?.topicId, topic.topicId);
    assert.equal(again.topics.get("t")?.partitionCount, 3);
  }, { settings: { "num.partitions": 3 } });
});

Deno.test("CreateTopics returns an error code for each topic, in every version", async () => {
  await withAdminBroker(async (broker) => {
    for (let version = createTopicsRequest.minVersion; version <= createTopicsRequest.maxVersion; version++) {
      const name = `v${version}`;
      const { topics } = await create(broker, version, [wish({ name }), wish({ name: "not a name" })]);
      assert.deepEqual(topics.map((topic) => [topic.name, topic.errorCode]), [
        [name, ErrorCode.NONE],
        ["not a name", ErrorCode.INVALID_TOPIC_EXCEPTION],
      ]);
    }
  });
});

Deno.test("CreateTopics lists the topic's settings with their sources from version 5 on", async () => {
  await withAdminBroker(async (broker) => {
    const configs = [{ name: "retention.ms", value: "1000" }];
    const { topics: [topic] } = await create(broker, 5, [wish({ configs })]);
    const retention = topic.configs?.find(({ name }) => name === "retention.ms");
    assert.deepEqual([retention?.value, retention?.configSource, retention?.readOnly], ["1000", 1, false]);
    const segment = topic.configs?.find(({ name }) => name === "segment.bytes");
    assert.deepEqual([segment?.value, segment?.configSource], ["1073741824", 5]);
  });
});

Deno.test("CreateTopics with validate_only validates, and creates nothing", async () => {
  await withAdminBroker(async (broker) => {
    const { topics: [good, bad] } = await create(broker, 7, [
      wish({ name: "good", numPartitions: 2 }),
      wish({ name: "bad", configs: [{ name: "no.such.key", value: "1" }] }),
    ], { validateOnly: true });
    assert.deepEqual([good.errorCode, good.numPartitions], [ErrorCode.NONE, 2]);
    assert.equal(bad.errorCode, ErrorCode.INVALID_CONFIG);
    assert.equal(broker.topics.size, 0);
  });
});

Deno.test("CreateTopics rejects each invalid topic with Kafka's error code, and creates the valid one", async () => {
  await withAdminBroker(async (broker) => {
    await create(broker, 7, [wish({ name: "there.is" })]);
    const { topics } = await create(broker, 7, [
      wish({ name: "there.is" }),
      wish({ name: "there_is" }),
      wish({ name: "zero", numPartitions: 0 }),
      wish({ name: "many", replicationFactor: 2 }),
      wish({ name: "twice" }),
      wish({ name: "twice" }),
      wish({ name: "fine" }),
    ]);
    assert.deepEqual(Object.fromEntries(topics.map((topic) => [topic.name, topic.errorCode])), {
      "there.is": ErrorCode.TOPIC_ALREADY_EXISTS,
      "there_is": ErrorCode.INVALID_TOPIC_EXCEPTION,
      "zero": ErrorCode.INVALID_PARTITIONS,
      "many": ErrorCode.INVALID_REPLICATION_FACTOR,
      "twice": ErrorCode.INVALID_REQUEST,
      "fine": ErrorCode.NONE,
    });
    assert.ok(topics.every(({ errorCode, errorMessage }) => errorCode === 0 || errorMessage !== null));
  });
});

Deno.test("Of two concurrent CreateTopics requests for one name, one gets TOPIC_ALREADY_EXISTS", async () => {
  await withAdminBroker(async (broker) => {
    const replies = await Promise.all([create(broker, 7, [wish()]), create(broker, 7, [wish()])]);
    const codes = replies.map(({ topics }) => topics[0].errorCode).sort();
    assert.deepEqual(codes, [ErrorCode.NONE, ErrorCode.TOPIC_ALREADY_EXISTS]);
  });
});

Deno.test("Of concurrent CreateTopics requests for a.b and a_b, one gets INVALID_TOPIC_EXCEPTION", async () => {
  await withAdminBroker(async (broker) => {
    const replies = await Promise.all([
      create(broker, 7, [wish({ name: "a.b" })]),
      create(broker, 7, [wish({ name: "a_b" })]),
    ]);
    const codes = replies.map(({ topics }) => topics[0].errorCode).sort();
    assert.deepEqual(codes, [ErrorCode.NONE, ErrorCode.INVALID_TOPIC_EXCEPTION]);
  });
});

Deno.test("A topic with a 249-character name survives a restart, and can be deleted and recreated", async () => {
  await withAdminBroker(async (broker, restart) => {
    const name = "x".repeat(249);
    const first = await create(broker, 7, [wish({ name, numPartitions: 12 })]);
    assert.equal(first.topics[0].errorCode, ErrorCode.NONE);
    const again = await restart();
    const topic = again.topics.get(name);
    assert.equal(topic?.partitionCount, 12);
    assert.equal(await again.topics.delete(topic), null);
    const second = await create(again, 7, [wish({ name })]);
    assert.equal(second.topics[0].errorCode, ErrorCode.NONE);
    assert.notEqual(second.topics[0].topicId, first.topics[0].topicId);
  });
});

Deno.test("CreateTopics returns POLICY_VIOLATION for over 10,000 partitions in one request", async () => {
  await withAdminBroker(async (broker) => {
    const { NONE, INVALID_REQUEST, POLICY_VIOLATION } = ErrorCode;
    const assignments = [0, 1, 2].map((partitionIndex) => ({ partitionIndex, brokerIds: [0] }));
    const codesBeside = async (numPartitions: number, ...others: Wish[]) => {
      const wishes = [wish({ name: "large", numPartitions }), ...others];
      const { topics } = await create(broker, 7, wishes, { validateOnly: true });
      return topics.map(({ errorCode }) => errorCode);
    };
    for (const [other, count] of [[wish(), 2], [wish({ assignments }), 3], [wish({ numPartitions: 4 }), 4]] as const) {
      assert.deepEqual(await codesBeside(10_000 - count, other), [NONE, NONE]);
      assert.deepEqual(await codesBeside(10_001 - count, other), [POLICY_VIOLATION, POLICY_VIOLATION]);
    }
    const negative = wish({ name: "negative", numPartitions: -5000 });
    assert.deepEqual(await codesBeside(10_000, wish(), negative), Array(3).fill(POLICY_VIOLATION));
    assert.deepEqual(await codesBeside(10_000, wish(), wish()), [NONE, INVALID_REQUEST]);
  }, { settings: { "num.partitions": 2 } });
});
