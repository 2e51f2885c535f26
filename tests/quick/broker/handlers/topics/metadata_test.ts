import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import type { Broker } from "../../../../../lib/broker/handlers/shared/served_broker.ts";
import { createDefaultTopic } from "../../../../../lib/broker/handlers/shared/topic_creation.ts";
import { metadataHandler } from "../../../../../lib/broker/handlers/topics/metadata.ts";
import { metadataRequest, metadataResponse } from "../../../../../lib/protocol/messages/metadata.ts";
import type { InputOf } from "../../../../../lib/protocol/schema.ts";
import { ZERO_UUID } from "../../../../../lib/protocol/schema.ts";
import { withAdminBroker } from "../../../../support/brokers/admin_broker.ts";
import { ask } from "../../../../support/brokers/ask.ts";

const messages = { request: metadataRequest, response: metadataResponse };
const AUTHORIZED_OPERATIONS_OMITTED = -2147483648;

type Request = InputOf<typeof metadataRequest>;

function metadata(broker: Broker, version: number, request: Partial<Request>) {
  const plain = { topics: null, includeClusterAuthorizedOperations: false, includeTopicAuthorizedOperations: false };
  return ask(metadataHandler(broker), messages, version, { ...plain, ...request });
}

function named(...names: string[]): Request["topics"] {
  return names.map((name) => ({ name, topicId: ZERO_UUID }));
}

Deno.test("Metadata returns the listener's advertised address and the partition's leader, in every version", async () => {
  await withAdminBroker(async (broker) => {
    await createDefaultTopic(broker, "t");
    for (let version = metadataRequest.minVersion; version <= metadataRequest.maxVersion; version++) {
      const reply = await metadata(broker, version, { topics: named("t") });
      assert.deepEqual(reply.brokers.map(({ nodeId, host, port }) => ({ nodeId, host, port })), [
        { nodeId: 0, host: "advertised", port: 19092 },
      ]);
      const [topic] = reply.topics;
      assert.deepEqual([topic.name, topic.errorCode], ["t", ErrorCode.NONE]);
      assert.deepEqual(
        topic.partitions.map((
          { errorCode, leaderId, replicaNodes, isrNodes },
        ) => [errorCode, leaderId, replicaNodes, isrNodes]),
        [[ErrorCode.NONE, 0, [0], [0]]],
      );
      if (version >= 7) assert.equal(topic.partitions[0].leaderEpoch, broker.partitions.get("t", 0)?.leaderEpoch);
      if (version >= 10) assert.equal(topic.topicId, broker.topics.get("t")?.topicId);
    }
  });
});

Deno.test("Metadata returns all topics for a null list, and for an empty list only in v0", async () => {
  await withAdminBroker(async (broker) => {
    await createDefaultTopic(broker, "a");
    await createDefaultTopic(broker, "b");
    const count = async (version: number, topics: Request["topics"]) =>
      (await metadata(broker, version, { topics })).topics.filter(({ name }) => name !== "__consumer_offsets").length;
    assert.equal(await count(0, []), 2);
    assert.equal(await count(1, []), 0);
    assert.equal(await count(1, null), 2);
    assert.equal(await count(13, []), 0);
    assert.equal(await count(13, null), 2);
  });
});

Deno.test("Metadata auto-creates an unknown topic only if the request allows it, and answers with it", async () => {
  await withAdminBroker(async (broker) => {
    const forbidden = await metadata(broker, 4, { topics: named("t"), allowAutoTopicCreation: false });
    assert.equal(forbidden.topics[0].errorCode, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
    assert.equal(broker.topics.get("t"), undefined);
    const startMs = performance.now();
    let allowed = await metadata(broker, 4, { topics: named("t") });
    // The broker waits only for a second, which a busy machine can exceed.
    while (allowed.topics[0].errorCode === ErrorCode.LEADER_NOT_AVAILABLE && performance.now() - startMs > 900) {
      allowed = await metadata(broker, 4, { topics: named("t") });
    }
    assert.equal(allowed.topics[0].errorCode, ErrorCode.NONE);
    assert.deepEqual(allowed.topics[0].partitions.map(({ leaderId }) => leaderId), [0, 0]);
  }, { settings: { "num.partitions": 2 } });
});

Deno.test("Metadata creates no topic with auto.create.topics.enable=false", async () => {
  await withAdminBroker(async (broker) => {
    for (const version of [0, 1, 4, 12, 13]) {
      const { topics: [topic] } = await metadata(broker, version, { topics: named("t") });
      assert.deepEqual(
        [topic.name, topic.errorCode, topic.partitions],
        ["t", ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, []],
      );
    }
    assert.equal(broker.topics.size, 0);
  }, { settings: { "auto.create.topics.enable": false } });
});

Deno.test("Concurrent Metadata requests for an unknown topic create it once, and all succeed", async () => {
  await withAdminBroker(async (broker) => {
    const replies = await Promise.all(Array.from({ length: 8 }, () => metadata(broker, 12, { topics: named("t") })));
    assert.ok(replies.every(({ topics }) => topics[0].errorCode === ErrorCode.NONE));
    assert.equal(broker.topics.size, 1);
  });
});

Deno.test("Metadata does not create a topic with the name of KRaft's metadata log", async () => {
  await withAdminBroker(async (broker) => {
    const { topics: [topic] } = await metadata(broker, 12, { topics: named("__cluster_metadata") });
    assert.equal(topic.errorCode, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
    const created = await createDefaultTopic(broker, "__cluster_metadata");
    assert.equal("errorCode" in created && created.errorCode, ErrorCode.INVALID_REQUEST);
    assert.equal(broker.topics.size, 0);
  });
});

Deno.test("Metadata v0 leaves out a replica whose broker is down, with REPLICA_NOT_AVAILABLE; v1 lists it", async () => {
  await withAdminBroker(async (broker) => {
    await createDefaultTopic(broker, "t");
    const leadership = broker.cluster.leadershipOf("t", 0)!;
    broker.cluster.leadershipOf = () => ({ ...leadership, replicas: [0, 7] });
    const partitionIn = async (version: number) => {
      const [{ errorCode, replicaNodes }] =
        (await metadata(broker, version, { topics: named("t") })).topics[0].partitions;
      return [errorCode, replicaNodes];
    };
    assert.deepEqual(await partitionIn(0), [ErrorCode.REPLICA_NOT_AVAILABLE, [0]]);
    assert.deepEqual(await partitionIn(1), [ErrorCode.NONE, [0, 7]]);
  });
});

Deno.test("Metadata returns INVALID_TOPIC_EXCEPTION for an illegal name, and creates no colliding topic", async () => {
  await withAdminBroker(async (broker) => {
    for (const allowAutoTopicCreation of [true, false]) {
      const { topics } = await metadata(broker, 5, { topics: named("a b", ""), allowAutoTopicCreation });
      assert.deepEqual(topics.map(({ errorCode }) => errorCode), [
        ErrorCode.INVALID_TOPIC_EXCEPTION,
        ErrorCode.INVALID_TOPIC_EXCEPTION,
      ]);
    }
    await createDefaultTopic(broker, "a.b");
    const { topics: [collides] } = await metadata(broker, 5, { topics: named("a_b") });
    assert.equal(collides.errorCode, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
  });
});

Deno.test("Metadata v12 finds a topic by its ID, or returns UNKNOWN_TOPIC_ID", async () => {
  await withAdminBroker(async (broker) => {
    const topic = await createDefaultTopic(broker, "t");
    assert.ok("topicId" in topic);
    const unknown = "11111111-1111-1111-1111-111111111111";
    const asked = [{ name: null, topicId: topic.topicId }, { name: null, topicId: unknown }];
    const { topics } = await metadata(broker, 12, { topics: asked });
    assert.deepEqual(topics.map(({ name, topicId, errorCode }) => [name, topicId, errorCode]), [
      ["t", topic.topicId, ErrorCode.NONE],
      [null, unknown, ErrorCode.UNKNOWN_TOPIC_ID],
    ]);
  });
});

Deno.test("Metadata returns a topic once if it is requested twice", async () => {
  await withAdminBroker(async (broker) => {
    await createDefaultTopic(broker, "t");
    const { topics } = await metadata(broker, 9, { topics: named("t", "t") });
    assert.equal(topics.length, 1);
  });
});

Deno.test("Metadata returns authorized operations only on request", async () => {
  await withAdminBroker(async (broker) => {
    await createDefaultTopic(broker, "t");
    const silent = await metadata(broker, 8, { topics: named("t") });
    assert.deepEqual(
      [silent.clusterAuthorizedOperations, silent.topics[0].topicAuthorizedOperations],
      [AUTHORIZED_OPERATIONS_OMITTED, AUTHORIZED_OPERATIONS_OMITTED],
    );
    const told = await metadata(broker, 8, {
      topics: named("t"),
      includeClusterAuthorizedOperations: true,
      includeTopicAuthorizedOperations: true,
    });
    const bits = (...operations: number[]) => operations.reduce((set, operation) => set | (1 << operation), 0);
    assert.equal(told.topics[0].topicAuthorizedOperations, bits(3, 4, 5, 6, 7, 8, 10, 11));
    assert.equal(told.clusterAuthorizedOperations, bits(5, 7, 8, 9, 10, 11, 12));
  });
});

Deno.test("Metadata reports a deleted topic as unknown at once, and auto-creates it with a new ID", async () => {
  await withAdminBroker(async (broker) => {
    const first = await createDefaultTopic(broker, "t");
    assert.ok("topicId" in first);
    await broker.topics.delete(first);
    const gone = await metadata(broker, 12, { topics: named("t"), allowAutoTopicCreation: false });
    assert.equal(gone.topics[0].errorCode, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
    const again = await metadata(broker, 12, { topics: named("t") });
    assert.equal(again.topics[0].errorCode, ErrorCode.NONE);
    assert.notEqual(again.topics[0].topicId, first.topicId);
  });
});

Deno.test("The Metadata handler sets largeReplies, so that a connection builds one response at a time", async () => {
  await withAdminBroker((broker) => {
    assert.equal(metadataHandler(broker).largeReplies, true);
    return Promise.resolve();
  });
});

Deno.test("Metadata omits a topic without assigned leaders, or returns LEADER_NOT_AVAILABLE if it is named", async () => {
  await withAdminBroker(async (broker) => {
    await createDefaultTopic(broker, "t");
    broker.cluster.leadershipOf = () => null;
    const [{ errorCode, partitions }] = (await metadata(broker, 12, { topics: named("t") })).topics;
    assert.deepEqual([errorCode, partitions], [ErrorCode.LEADER_NOT_AVAILABLE, []]);
    assert.deepEqual((await metadata(broker, 12, { topics: null })).topics, []);
  });
});
