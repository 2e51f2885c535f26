// node --test node.test.mjs
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { startKaas } from "kaas/testing";
import { Consumer } from "@platformatic/kafka";

test("a consumer gets the next order, and commits it", async (t) => {
  const kaas = await startKaas({ topics: ["orders"] });
  const consumer = new Consumer({ clientId: "billing", groupId: "billing", bootstrapBrokers: kaas.brokers });
  t.after(() => consumer.close(true).finally(kaas.stop));
  const received = once(await consumer.consume({ topics: ["orders"] }), "data");

  await kaas.waitForAssignment({ group: "billing" });
  await kaas.produce("orders", [{ value: "cheese" }]);
  await kaas.waitUntilIdle();

  const [message] = await received;
  assert.equal(String(message.value), "cheese");
});
