/** controller_mutation_rate (KIP-599): what becomes of requests that change topics, in old and new versions. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import type { Broker } from "../../../../../lib/broker/handlers/shared/served_broker.ts";
import { createDefaultTopic } from "../../../../../lib/broker/handlers/shared/topic_creation.ts";
import { createPartitionsHandler } from "../../../../../lib/broker/handlers/topics/create_partitions.ts";
import { createTopicsHandler } from "../../../../../lib/broker/handlers/topics/create_topics.ts";
import { deleteTopicsHandler } from "../../../../../lib/broker/handlers/topics/delete_topics.ts";
import { metadataHandler } from "../../../../../lib/broker/handlers/topics/metadata.ts";
import {
  createPartitionsRequest,
  createPartitionsResponse,
} from "../../../../../lib/protocol/messages/create_partitions.ts";
import { createTopicsRequest, createTopicsResponse } from "../../../../../lib/protocol/messages/create_topics.ts";
import { deleteTopicsRequest, deleteTopicsResponse } from "../../../../../lib/protocol/messages/delete_topics.ts";
import { metadataRequest, metadataResponse } from "../../../../../lib/protocol/messages/metadata.ts";
import { ZERO_UUID } from "../../../../../lib/protocol/schema.ts";
import { QuotaTable } from "../../../../../lib/security/quotas/quota_table.ts";
import { withAdminBroker } from "../../../../support/brokers/admin_broker.ts";
import { ask } from "../../../../support/brokers/ask.ts";
import { SimulatedClock } from "../../../../support/simulation/simulated_clock.ts";

const { NONE, THROTTLING_QUOTA_EXCEEDED } = ErrorCode;

/** A broker whose clients may make or delete ten partitions at once, and one more each second. */
async function withQuota(test: (broker: Broker, clock: SimulatedClock) => Promise<void>): Promise<void> {
  const clock = new SimulatedClock();
  await withAdminBroker(async (broker) => {
    const refusal = await broker.quotaStore.alter((present) => {
      const ops = [{ key: "controller_mutation_rate", value: 1, remove: false }];
      const altered = present.altered({ user: null }, ops);
      assert.ok(altered instanceof QuotaTable);
      return altered;
    });
    assert.equal(refusal, null);
    await test(broker, clock);
  }, { clock, settings: { "controller.quota.window.num": 10 } });
}

/** Collects for how long the client was silenced last. */
function silence() {
  const all: number[] = [];
  return { throttle: (ms: number) => void all.push(ms), last: () => all.at(-1) };
}

async function create(broker: Broker, version: number, partitions: Record<string, number>, validateOnly = false) {
  const { throttle, last } = silence();
  const topics = Object.entries(partitions).map(([name, numPartitions]) => ({
    name,
    numPartitions,
    replicationFactor: 1,
    assignments: [],
    configs: [],
  }));
  const messages = { request: createTopicsRequest, response: createTopicsResponse };
  const input = { topics, timeoutMs: 30_000, validateOnly };
  const reply = await ask(createTopicsHandler(broker), messages, version, input, throttle);
  return { codes: reply.topics.map(({ errorCode }) => errorCode), silentMs: last() };
}

Deno.test("CreateTopics from v6 on returns THROTTLING_QUOTA_EXCEEDED over the mutation quota", async () => {
  await withQuota(async (broker, clock) => {
    assert.deepEqual(await create(broker, 6, { a: 8 }), { codes: [NONE], silentMs: 0 });
    assert.deepEqual(await create(broker, 6, { b: 5 }), { codes: [NONE], silentMs: 0 });
    const outcome = await create(broker, 6, { c: 1, d: 1 });
    const refused = [THROTTLING_QUOTA_EXCEEDED, THROTTLING_QUOTA_EXCEEDED];
    assert.deepEqual(outcome, { codes: refused, silentMs: 3000 });
    assert.equal(broker.topics.get("c"), undefined);
    clock.advance(3000);
    assert.deepEqual(await create(broker, 7, { c: 1 }), { codes: [NONE], silentMs: 0 });
  });
});

Deno.test("CreateTopics before v6 creates topics over the mutation quota, and throttles the client", async () => {
  await withQuota(async (broker) => {
    assert.deepEqual(await create(broker, 5, { a: 8, b: 5, c: 1 }), { codes: [NONE, NONE, NONE], silentMs: 4000 });
  });
});

Deno.test("Invalid topics and validate_only requests do not count towards the mutation quota", async () => {
  await withQuota(async (broker) => {
    const outcome = await create(broker, 7, { "not a name": 100, a: 0, b: 10 });
    assert.deepEqual(outcome.codes, [ErrorCode.INVALID_TOPIC_EXCEPTION, ErrorCode.INVALID_PARTITIONS, NONE]);
    assert.deepEqual(await create(broker, 7, { c: 100 }, true), { codes: [NONE], silentMs: 0 });
    assert.deepEqual(await create(broker, 7, { c: 1 }), { codes: [NONE], silentMs: 0 });
  });
});

Deno.test("DeleteTopics over the mutation quota is throttled, and from v5 on rejected", async () => {
  await withQuota(async (broker) => {
    for (const name of ["a", "b", "c", "d"]) await createDefaultTopic(broker, name);
    const { throttle, last } = silence();
    const messages = { request: deleteTopicsRequest, response: deleteTopicsResponse };
    const remove = async (version: number, ...topicNames: string[]) => {
      const input = { topics: [], topicNames, timeoutMs: 30_000 };
      const reply = await ask(deleteTopicsHandler(broker), messages, version, input, throttle);
      return reply.responses.map(({ errorCode }) => errorCode);
    };
    await create(broker, 5, { e: 9 });
    assert.deepEqual(await remove(5, "a", "b"), [NONE, NONE]);
    assert.deepEqual(await remove(5, "c"), [THROTTLING_QUOTA_EXCEEDED]);
    assert.equal(last(), 1000);
    assert.ok(broker.topics.get("c") !== undefined);
    assert.deepEqual(await remove(4, "c", "d"), [NONE, NONE]);
    assert.equal(last(), 3000);
  });
});

Deno.test("CreatePartitions over the mutation quota is throttled, and from v3 on rejected", async () => {
  await withQuota(async (broker) => {
    for (const name of ["a", "b"]) await createDefaultTopic(broker, name);
    const { throttle, last } = silence();
    const messages = { request: createPartitionsRequest, response: createPartitionsResponse };
    const grow = async (version: number, counts: Record<string, number>) => {
      const topics = Object.entries(counts).map(([name, count]) => ({ name, count, assignments: null }));
      const input = { topics, timeoutMs: 30_000, validateOnly: false };
      const reply = await ask(createPartitionsHandler(broker), messages, version, input, throttle);
      return reply.results.map(({ errorCode }) => errorCode);
    };
    assert.deepEqual(await grow(3, { a: 13 }), [NONE]);
    assert.deepEqual(await grow(3, { b: 2 }), [THROTTLING_QUOTA_EXCEEDED]);
    assert.equal(last(), 2000);
    assert.equal(broker.topics.get("b")?.partitionCount, 1);
    assert.deepEqual(await grow(2, { b: 2 }), [NONE]);
    assert.equal(last(), 3000);
  });
});

Deno.test("Metadata that auto-creates a topic over the mutation quota succeeds and is throttled", async () => {
  await withQuota(async (broker) => {
    await create(broker, 5, { a: 10 });
    const { throttle, last } = silence();
    const messages = { request: metadataRequest, response: metadataResponse };
    const input = {
      topics: [{ name: "b", topicId: ZERO_UUID }],
      allowAutoTopicCreation: true,
      includeTopicAuthorizedOperations: false,
    };
    await ask(metadataHandler(broker), messages, 12, input, throttle);
    assert.ok(broker.topics.get("b"));
    assert.equal(last(), 1000);
  });
});
