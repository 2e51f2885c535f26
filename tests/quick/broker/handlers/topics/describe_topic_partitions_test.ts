import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import type { Broker } from "../../../../../lib/broker/handlers/shared/served_broker.ts";
import { createTopic } from "../../../../../lib/broker/handlers/shared/topic_creation.ts";
import { describeTopicPartitionsHandler } from "../../../../../lib/broker/handlers/topics/describe_topic_partitions.ts";
import {
  describeTopicPartitionsRequest,
  describeTopicPartitionsResponse,
} from "../../../../../lib/protocol/messages/describe_topic_partitions.ts";
import { withAdminBroker } from "../../../../support/brokers/admin_broker.ts";
import { ask } from "../../../../support/brokers/ask.ts";

const messages = { request: describeTopicPartitionsRequest, response: describeTopicPartitionsResponse };
type Cursor = { topicName: string; partitionIndex: number } | null;

function page(broker: Broker, names: string[], limit: number, cursor: Cursor = null) {
  const topics = names.map((name) => ({ name }));
  return ask(describeTopicPartitionsHandler(broker), messages, 0, { topics, responsePartitionLimit: limit, cursor });
}

async function withTopics(topics: Record<string, number>, test: (broker: Broker) => Promise<void>, settings = {}) {
  await withAdminBroker(async (broker) => {
    for (const [name, numPartitions] of Object.entries(topics)) {
      await createTopic(broker, { name, numPartitions, replicationFactor: 1, assignments: [], configs: [] });
    }
    await test(broker);
  }, { settings });
}

Deno.test("DescribeTopicPartitions with an empty list returns all topics, sorted by name", async () => {
  await withTopics({ b: 1, a: 2 }, async (broker) => {
    const { topics, nextCursor } = await page(broker, [], 100);
    assert.deepEqual(
      topics.filter(({ isInternal }) => !isInternal).map((
        { name, partitions },
      ) => [name, partitions.map((p) => [p.partitionIndex, p.leaderId])]),
      [
        ["a", [[0, 0], [1, 0]]],
        ["b", [[0, 0]]],
      ],
    );
    assert.equal(nextCursor, null);
  });
});

Deno.test("DescribeTopicPartitions hands out each partition once over pages of any size", async () => {
  await withTopics({ a: 3, b: 1, c: 4 }, async (broker) => {
    for (let limit = 1; limit <= 9; limit++) {
      const seen: string[] = [];
      let cursor: Cursor = null;
      do {
        const reply = await page(broker, ["a", "b", "c"], limit, cursor);
        const partitions = reply.topics.flatMap((topic) =>
          topic.partitions.map((p) => `${topic.name}/${p.partitionIndex}`)
        );
        assert.ok(partitions.length <= limit);
        seen.push(...partitions);
        cursor = reply.nextCursor;
      } while (cursor !== null);
      assert.deepEqual(seen, ["a/0", "a/1", "a/2", "b/0", "c/0", "c/1", "c/2", "c/3"], `limit ${limit}`);
    }
  });
});

Deno.test("DescribeTopicPartitions ends a page at max.request.partition.size.limit", async () => {
  await withTopics({ a: 3 }, async (broker) => {
    const { nextCursor } = await page(broker, ["a"], 100);
    assert.deepEqual(nextCursor, { topicName: "a", partitionIndex: 2 });
  }, { "max.request.partition.size.limit": 2 });
});

Deno.test("DescribeTopicPartitions returns an error code for each unknown or invalid topic", async () => {
  await withTopics({ b: 1 }, async (broker) => {
    const { topics } = await page(broker, ["nothere", "b", "a b"], 10);
    assert.deepEqual(topics.map(({ name, errorCode }) => [name, errorCode]), [
      ["a b", ErrorCode.INVALID_TOPIC_EXCEPTION],
      ["b", ErrorCode.NONE],
      ["nothere", ErrorCode.UNKNOWN_TOPIC_OR_PARTITION],
    ]);
  });
});

Deno.test("DescribeTopicPartitions returns empty ELR lists, since Kafka's client fails on null", async () => {
  await withTopics({ a: 1 }, async (broker) => {
    const { topics: [{ partitions: [partition] }] } = await page(broker, ["a"], 10);
    assert.deepEqual([partition.eligibleLeaderReplicas, partition.lastKnownElr], [[], []]);
  });
});
