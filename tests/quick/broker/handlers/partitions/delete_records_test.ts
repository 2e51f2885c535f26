import assert from "node:assert/strict";
import { afterMicrotasks } from "../../../../../lib/base/clock.ts";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { deleteRecordsHandler } from "../../../../../lib/broker/handlers/partitions/delete_records.ts";
import type { Broker } from "../../../../../lib/broker/handlers/shared/served_broker.ts";
import { createDefaultTopic, createTopic } from "../../../../../lib/broker/handlers/shared/topic_creation.ts";
import { deleteRecordsRequest, deleteRecordsResponse } from "../../../../../lib/protocol/messages/delete_records.ts";
import { appendRecords, withAdminBroker } from "../../../../support/brokers/admin_broker.ts";
import { ask } from "../../../../support/brokers/ask.ts";
import { SimulatedClock } from "../../../../support/simulation/simulated_clock.ts";

const messages = { request: deleteRecordsRequest, response: deleteRecordsResponse };

async function trim(
  broker: Broker,
  name: string,
  offset: number,
  { version = 2, partitionIndex = 0, timeoutMs = 30000 } = {},
) {
  const topics = [{ name, partitions: [{ partitionIndex, offset }] }];
  const reply = await ask(deleteRecordsHandler(broker), messages, version, { topics, timeoutMs });
  const [{ lowWatermark, errorCode }] = reply.topics[0].partitions;
  return [errorCode, lowWatermark];
}

/** A topic `t` of one partition with ten records. */
async function withRecords(
  test: (broker: Broker, restart: () => Promise<Broker>) => Promise<void>,
  configs: { name: string; value: string }[] = [],
) {
  await withAdminBroker(async (broker, restart) => {
    await createTopic(broker, { name: "t", numPartitions: 1, replicationFactor: 1, assignments: [], configs });
    await appendRecords(broker, "t", 10);
    await test(broker, restart);
  });
}

Deno.test("DeleteRecords raises the log start, in every version, and it stays raised after a restart", async () => {
  await withRecords(async (broker, restart) => {
    for (let version = deleteRecordsRequest.minVersion; version <= deleteRecordsRequest.maxVersion; version++) {
      assert.deepEqual(await trim(broker, "t", 2 + version, { version }), [ErrorCode.NONE, 2 + version]);
    }
    const partition = (await restart()).partitions.get("t", 0);
    await partition?.opened();
    const log = await partition?.log();
    assert.ok(typeof log === "object");
    assert.equal(log.logStartOffset, 4);
    assert.equal(log.highWatermark, 10);
  });
});

Deno.test("DeleteRecords waits until it is durable, and succeeds even if its timeout has expired", async () => {
  const clock = new SimulatedClock();
  await withAdminBroker(async (broker) => {
    await createDefaultTopic(broker, "t");
    await appendRecords(broker, "t", 10);
    for (const [offset, timeoutMs] of [[1, 0], [2, -1], [3, 1]]) {
      let answer: number[] | undefined;
      const trimming = trim(broker, "t", offset, { timeoutMs }).then((result) => answer = result);
      await afterMicrotasks();
      assert.equal(answer, undefined);
      clock.advance(1);
      assert.deepEqual(await trimming, [ErrorCode.NONE, offset]);
    }
  }, { clock });
});

Deno.test("DeleteRecords to -1 deletes up to the high watermark", async () => {
  await withRecords(async (broker) => {
    assert.deepEqual(await trim(broker, "t", -1), [ErrorCode.NONE, 10]);
    assert.deepEqual(await trim(broker, "t", -1), [ErrorCode.NONE, 10]);
  });
});

Deno.test("DeleteRecords at or below the log start changes nothing", async () => {
  await withRecords(async (broker) => {
    await trim(broker, "t", 5);
    assert.deepEqual(await trim(broker, "t", 5), [ErrorCode.NONE, 5]);
    assert.deepEqual(await trim(broker, "t", 0), [ErrorCode.NONE, 5]);
  });
});

Deno.test("DeleteRecords rejects an offset out of range, an unknown partition and an internal topic", async () => {
  await withRecords(async (broker) => {
    assert.deepEqual(await trim(broker, "t", 11), [ErrorCode.OFFSET_OUT_OF_RANGE, -1]);
    assert.deepEqual(await trim(broker, "t", -2), [ErrorCode.OFFSET_OUT_OF_RANGE, -1]);
    assert.deepEqual(await trim(broker, "t", 0, { partitionIndex: 1 }), [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, -1]);
    assert.deepEqual(await trim(broker, "nothere", 0), [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, -1]);
    assert.deepEqual(await trim(broker, "__consumer_offsets", 0), [ErrorCode.INVALID_TOPIC_EXCEPTION, -1]);
  });
});

Deno.test("DeleteRecords returns POLICY_VIOLATION for a topic with cleanup.policy=compact", async () => {
  await withRecords(async (broker) => {
    assert.deepEqual(await trim(broker, "t", 5), [ErrorCode.POLICY_VIOLATION, -1]);
  }, [{ name: "cleanup.policy", value: "compact" }]);
});

Deno.test("DeleteRecords succeeds for a topic with an empty cleanup.policy", async () => {
  await withRecords(async (broker) => {
    assert.deepEqual(await trim(broker, "t", 5), [ErrorCode.NONE, 5]);
  }, [{ name: "cleanup.policy", value: "" }]);
});
