import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import type { Broker } from "../../../../../lib/broker/handlers/shared/served_broker.ts";
import { createDefaultTopic } from "../../../../../lib/broker/handlers/shared/topic_creation.ts";
import { createPartitionsHandler } from "../../../../../lib/broker/handlers/topics/create_partitions.ts";
import {
  createPartitionsRequest,
  createPartitionsResponse,
} from "../../../../../lib/protocol/messages/create_partitions.ts";
import type { InputOf } from "../../../../../lib/protocol/schema.ts";
import { withAdminBroker } from "../../../../support/brokers/admin_broker.ts";
import { ask } from "../../../../support/brokers/ask.ts";

const messages = { request: createPartitionsRequest, response: createPartitionsResponse };
type Wish = InputOf<typeof createPartitionsRequest>["topics"][number];

function grow(broker: Broker, version: number, topics: Wish[], validateOnly = false) {
  return ask(createPartitionsHandler(broker), messages, version, { topics, timeoutMs: 30000, validateOnly });
}

Deno.test("CreatePartitions adds partitions that survive a restart, in every version", async () => {
  await withAdminBroker(async (broker, restart) => {
    await createDefaultTopic(broker, "t");
    let count = 1;
    for (let version = createPartitionsRequest.minVersion; version <= createPartitionsRequest.maxVersion; version++) {
      const { results } = await grow(broker, version, [{ name: "t", count: ++count, assignments: null }]);
      assert.deepEqual(results, [{ name: "t", errorCode: ErrorCode.NONE, errorMessage: null }]);
      assert.ok(broker.partitions.get("t", count - 1) !== undefined);
    }
    assert.equal((await restart()).topics.get("t")?.partitionCount, count);
  });
});

Deno.test("CreatePartitions rejects invalid entries with Kafka's error codes, and changes nothing", async () => {
  await withAdminBroker(async (broker) => {
    for (const name of ["t", "u", "v", "w"]) await createDefaultTopic(broker, name);
    const { results } = await grow(broker, 3, [
      { name: "t", count: 3, assignments: null },
      { name: "u", count: 2, assignments: null },
      { name: "v", count: 5, assignments: [{ brokerIds: [0] }] },
      { name: "w", count: 4, assignments: null },
      { name: "w", count: 5, assignments: null },
      { name: "nothere", count: 5, assignments: null },
    ]);
    assert.deepEqual(Object.fromEntries(results.map(({ name, errorCode }) => [name, errorCode])), {
      t: ErrorCode.INVALID_PARTITIONS,
      u: ErrorCode.INVALID_PARTITIONS,
      v: ErrorCode.INVALID_REPLICA_ASSIGNMENT,
      w: ErrorCode.INVALID_REQUEST,
      nothere: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    });
    assert.ok(Array.from(broker.topics.all()).every(({ partitionCount }) => partitionCount === 3));
  }, { settings: { "num.partitions": 3 } });
});

Deno.test("CreatePartitions with validate_only changes nothing", async () => {
  await withAdminBroker(async (broker) => {
    await createDefaultTopic(broker, "t");
    const { results } = await grow(broker, 3, [{ name: "t", count: 2, assignments: null }], true);
    assert.equal(results[0].errorCode, ErrorCode.NONE);
    assert.equal(broker.topics.get("t")?.partitionCount, 1);
  });
});

Deno.test("CreatePartitions returns POLICY_VIOLATION for over 10,000 new partitions in one request", async () => {
  await withAdminBroker(async (broker) => {
    const { NONE, POLICY_VIOLATION, UNKNOWN_TOPIC_OR_PARTITION } = ErrorCode;
    for (const name of ["t", "u", "v"]) await createDefaultTopic(broker, name);
    const codesOf = async (counts: Record<string, number>) => {
      const wishes = Object.entries(counts).map(([name, count]) => ({ name, count, assignments: null }));
      const { results } = await grow(broker, 3, wishes, true);
      return results.map(({ errorCode }) => errorCode);
    };
    assert.deepEqual(await codesOf({ t: 5001, u: 5001, nothere: 5 }), [NONE, NONE, UNKNOWN_TOPIC_OR_PARTITION]);
    assert.deepEqual(await codesOf({ t: 5001, u: 5002 }), [POLICY_VIOLATION, POLICY_VIOLATION]);
    assert.deepEqual(await codesOf({ t: 5001, u: 5002, v: -5000 }), Array(3).fill(POLICY_VIOLATION));
  });
});
