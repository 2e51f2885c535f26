import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import type { Broker } from "../../../../../lib/broker/handlers/shared/served_broker.ts";
import { deleteTopicsHandler } from "../../../../../lib/broker/handlers/topics/delete_topics.ts";
import { deleteTopicsRequest, deleteTopicsResponse } from "../../../../../lib/protocol/messages/delete_topics.ts";
import { ZERO_UUID } from "../../../../../lib/protocol/schema.ts";
import { withAdminBroker } from "../../../../support/brokers/admin_broker.ts";
import { ask } from "../../../../support/brokers/ask.ts";
import { addTopic } from "../../../../support/brokers/cluster_state.ts";

const messages = { request: deleteTopicsRequest, response: deleteTopicsResponse };

function byName(broker: Broker, version: number, ...names: string[]) {
  const input = version >= 6 ? { topics: names.map((name) => ({ name, topicId: ZERO_UUID })) } : { topicNames: names };
  return ask(deleteTopicsHandler(broker), messages, version, { topics: [], timeoutMs: 30000, ...input });
}

function byId(broker: Broker, ...topicIds: string[]) {
  const topics = topicIds.map((topicId) => ({ name: null, topicId }));
  return ask(deleteTopicsHandler(broker), messages, 6, { topics, timeoutMs: 30000 });
}

Deno.test("DeleteTopics by name removes the topic in every version", async () => {
  await withAdminBroker(async (broker) => {
    for (let version = deleteTopicsRequest.minVersion; version <= deleteTopicsRequest.maxVersion; version++) {
      await addTopic(broker, "t");
      const { responses } = await byName(broker, version, "t", "nothere");
      assert.deepEqual(responses.map(({ errorCode }) => errorCode), [
        ErrorCode.NONE,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
      ]);
      assert.equal(broker.topics.get("t"), undefined);
      assert.equal(broker.partitions.get("t", 0), undefined);
    }
  });
});

Deno.test("DeleteTopics by ID returns the topic's name, or UNKNOWN_TOPIC_ID", async () => {
  await withAdminBroker(async (broker) => {
    const topicId = (await addTopic(broker, "t")).topicId;
    const unknown = "11111111-1111-1111-1111-111111111111";
    const { responses } = await byId(broker, topicId, unknown);
    assert.deepEqual(responses.map(({ name, topicId, errorCode }) => [name, topicId, errorCode]), [
      ["t", topicId, ErrorCode.NONE],
      [null, unknown, ErrorCode.UNKNOWN_TOPIC_ID],
    ]);
  });
});

Deno.test("DeleteTopics returns INVALID_REQUEST for a topic that is listed twice, and keeps it", async () => {
  await withAdminBroker(async (broker) => {
    const topicId = (await addTopic(broker, "t")).topicId;
    const topics = [{ name: "t", topicId: ZERO_UUID }, { name: null, topicId }];
    const { responses } = await ask(deleteTopicsHandler(broker), messages, 6, { topics, timeoutMs: 30000 });
    assert.deepEqual(responses.map(({ errorCode }) => errorCode), [ErrorCode.INVALID_REQUEST]);
    assert.ok(broker.topics.get("t") !== undefined);
  });
});

Deno.test("DeleteTopics returns INVALID_REQUEST for an entry with both a name and an ID, or neither", async () => {
  await withAdminBroker(async (broker) => {
    const topicId = (await addTopic(broker, "t")).topicId;
    const topics = [{ name: "t", topicId }, { name: null, topicId: ZERO_UUID }];
    const { responses } = await ask(deleteTopicsHandler(broker), messages, 6, { topics, timeoutMs: 30000 });
    assert.deepEqual(responses.map(({ errorCode }) => errorCode), [
      ErrorCode.INVALID_REQUEST,
      ErrorCode.INVALID_REQUEST,
    ]);
    assert.ok(broker.topics.get("t") !== undefined);
  });
});

Deno.test("If disabled, DeleteTopics returns TOPIC_DELETION_DISABLED, or INVALID_REQUEST before v3", async () => {
  await withAdminBroker(async (broker) => {
    await addTopic(broker, "t");
    const codeIn = async (version: number) => (await byName(broker, version, "t")).responses[0].errorCode;
    assert.equal(await codeIn(2), ErrorCode.INVALID_REQUEST);
    assert.equal(await codeIn(3), ErrorCode.TOPIC_DELETION_DISABLED);
    assert.ok(broker.topics.get("t") !== undefined);
  }, { settings: { "delete.topic.enable": false } });
});

Deno.test("A deleted topic stays deleted after a restart, and a recreated one gets a new ID", async () => {
  await withAdminBroker(async (broker, restart) => {
    const first = (await addTopic(broker, "t")).topicId;
    await byName(broker, 6, "t");
    const second = (await addTopic(broker, "t")).topicId;
    assert.notEqual(second, first);
    await byName(broker, 6, "t");
    const again = await restart();
    assert.equal(again.topics.size, 0);
  });
});
