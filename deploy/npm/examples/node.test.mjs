// node --test node.test.mjs
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { startKaas } from "kaas/testing";
import { Consumer, Producer } from "@platformatic/kafka";

test("a consumer gets what a producer sent", async (t) => {
  const kaas = await startKaas({ topics: ["orders"] });
  t.after(kaas.stop);

  const producer = new Producer({ clientId: "shop", bootstrapBrokers: kaas.brokers, idempotent: true });
  await producer.send({ messages: [{ topic: "orders", value: Buffer.from("cheese") }] });
  await producer.close();

  const consumer = new Consumer({ clientId: "billing", groupId: "billing", bootstrapBrokers: kaas.brokers });
  const stream = await consumer.consume({ topics: ["orders"], mode: "earliest", maxWaitTime: 100 });
  const [message] = await once(stream, "data");
  await consumer.close(true);
  assert.equal(String(message.value), "cheese");
});
