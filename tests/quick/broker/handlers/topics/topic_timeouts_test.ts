/** Topic changes that outlast their timeout return REQUEST_TIMED_OUT, and still take effect. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { createDefaultTopic } from "../../../../../lib/broker/handlers/shared/topic_creation.ts";
import { createPartitionsHandler } from "../../../../../lib/broker/handlers/topics/create_partitions.ts";
import { createTopicsHandler } from "../../../../../lib/broker/handlers/topics/create_topics.ts";
import { deleteTopicsHandler } from "../../../../../lib/broker/handlers/topics/delete_topics.ts";
import {
  createPartitionsRequest,
  createPartitionsResponse,
} from "../../../../../lib/protocol/messages/create_partitions.ts";
import { createTopicsRequest, createTopicsResponse } from "../../../../../lib/protocol/messages/create_topics.ts";
import { deleteTopicsRequest, deleteTopicsResponse } from "../../../../../lib/protocol/messages/delete_topics.ts";
import { withAdminBroker } from "../../../../support/brokers/admin_broker.ts";
import { ask } from "../../../../support/brokers/ask.ts";
import { until } from "../../../../support/processes/broker_process.ts";
import { SimulatedClock } from "../../../../support/simulation/simulated_clock.ts";
import { beforeEachCall } from "../../../../support/volumes/intercept.ts";
import { unsyncedDisk } from "../../../../support/volumes/unsynced_disk.ts";

const { REQUEST_TIMED_OUT, NONE } = ErrorCode;

Deno.test("CreateTopics with too short a timeout returns REQUEST_TIMED_OUT, and still creates the topic", async () => {
  const clock = new SimulatedClock();
  await withAdminBroker(async (broker) => {
    const messages = { request: createTopicsRequest, response: createTopicsResponse };
    const create = (timeoutMs: number, name: string) =>
      ask(createTopicsHandler(broker), messages, 7, {
        topics: [{ name, numPartitions: 2, replicationFactor: 1, assignments: [], configs: [] }],
        timeoutMs,
      });
    for (const timeoutMs of [0, -1, 10]) {
      const name = `t${timeoutMs}`;
      const asking = create(timeoutMs, name);
      clock.advance(10);
      const { topics: [topic] } = await asking;
      assert.deepEqual([topic.errorCode, topic.numPartitions], [REQUEST_TIMED_OUT, -1]);
      await until(() => broker.topics.get(name)?.partitionCount === 2, "the topic to be there");
      assert.equal((await create(30_000, name)).topics[0].errorCode, ErrorCode.TOPIC_ALREADY_EXISTS);
    }
    // Validation errors are returned even with a timeout of 0.
    assert.equal((await create(0, "not a name")).topics[0].errorCode, ErrorCode.INVALID_TOPIC_EXCEPTION);
  }, { clock });
});

Deno.test("CreatePartitions and DeleteTopics with timeout 0 return REQUEST_TIMED_OUT, and still take effect", async () => {
  const clock = new SimulatedClock();
  await withAdminBroker(async (broker) => {
    await createDefaultTopic(broker, "t");
    const growing = ask(
      createPartitionsHandler(broker),
      { request: createPartitionsRequest, response: createPartitionsResponse },
      3,
      { topics: [{ name: "t", count: 4, assignments: null }], timeoutMs: 0, validateOnly: false },
    );
    clock.advance(0);
    assert.equal((await growing).results[0].errorCode, REQUEST_TIMED_OUT);
    await until(() => broker.topics.get("t")?.partitionCount === 4, "the partitions to be there");

    const remove = (timeoutMs: number) =>
      ask(
        deleteTopicsHandler(broker),
        { request: deleteTopicsRequest, response: deleteTopicsResponse },
        5,
        { topics: [], topicNames: ["t"], timeoutMs },
      );
    const removing = remove(0);
    clock.advance(0);
    assert.equal((await removing).responses[0].errorCode, REQUEST_TIMED_OUT);
    await until(() => broker.topics.get("t") === undefined, "the topic to be gone");
    assert.notEqual((await remove(30_000)).responses[0].errorCode, NONE);
  }, { clock });
});

Deno.test("Topics are created even if the volume takes far longer than the request's timeout", async () => {
  const clock = new SimulatedClock();
  let delayMs = 0;
  const disk = beforeEachCall(unsyncedDisk, (operation) => {
    if (operation !== "makeFolder") return;
    clock.advance(delayMs);
    delayMs = 0;
  });
  await withAdminBroker(async (broker) => {
    delayMs = 60_000;
    const messages = { request: createTopicsRequest, response: createTopicsResponse };
    const { topics } = await ask(createTopicsHandler(broker), messages, 7, {
      topics: [{ name: "t", numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }],
      timeoutMs: 1000,
    });
    assert.equal(topics[0].errorCode, REQUEST_TIMED_OUT);
    await until(() => broker.topics.get("t") !== undefined, "the topic to be there");
  }, { clock, disk });
});
