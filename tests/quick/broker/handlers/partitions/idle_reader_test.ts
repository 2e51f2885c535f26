import assert from "node:assert/strict";
import { fetchHandler } from "../../../../../lib/broker/handlers/partitions/fetch.ts";
import { createDefaultTopic } from "../../../../../lib/broker/handlers/shared/topic_creation.ts";
import { fetchRequest, fetchResponse } from "../../../../../lib/protocol/messages/fetch.ts";
import { ZERO_UUID } from "../../../../../lib/protocol/schema.ts";
import { appendRecords, withAdminBroker } from "../../../../support/brokers/admin_broker.ts";
import { ask } from "../../../../support/brokers/ask.ts";
import { steadyClock } from "../../../../support/brokers/steady_clock.ts";

Deno.test("A client stays among a topic's readers while its fetch session polls it, and no longer", () => {
  let skippedMs = 0;
  const clock = { ...steadyClock, monotonicMs: () => steadyClock.monotonicMs() + skippedMs };
  return withAdminBroker(async (broker) => {
    await createDefaultTopic(broker, "t");
    await appendRecords(broker, "t", 1);
    const fetch = (more) =>
      ask(fetchHandler(broker), { request: fetchRequest, response: fetchResponse }, 12, {
        maxWaitMs: 0,
        minBytes: 0,
        topics: [],
        forgottenTopicsData: [],
        ...more,
      });
    const partitions = [{ partition: 0, fetchOffset: 1, partitionMaxBytes: 1000 }];
    const { sessionId } = await fetch({ sessionEpoch: 0, topics: [{ topic: "t", topicId: ZERO_UUID, partitions }] });
    for (let sessionEpoch = 1; sessionEpoch <= 10; sessionEpoch++) {
      skippedMs += 10_000;
      assert.equal((await fetch({ sessionId, sessionEpoch })).errorCode, 0);
      broker.clients.measure(10);
    }
    assert.equal(broker.clients.list("t").length, 1);
    skippedMs += 100_000;
    broker.clients.measure(100);
    assert.equal(broker.clients.list("t").length, 0);
  }, { clock });
});
