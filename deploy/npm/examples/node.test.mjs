// node --test node.test.mjs
import assert from "node:assert/strict";
import { test } from "node:test";
import { startKaas } from "kaas/testing";
import { Kafka } from "kafkajs";

test("a consumer gets what a producer sent", async (t) => {
  const kaas = await startKaas({ topics: ["orders"] });
  t.after(kaas.stop);
  const kafka = new Kafka({ brokers: kaas.brokers });

  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic: "orders", messages: [{ value: "cheese" }] });
  await producer.disconnect();

  const consumer = kafka.consumer({ groupId: "billing", maxWaitTimeInMs: 100 });
  await consumer.subscribe({ topic: "orders", fromBeginning: true });
  const { message } = await new Promise((resolve) => consumer.run({ eachMessage: resolve }));
  await consumer.disconnect();
  assert.equal(String(message.value), "cheese");
});
