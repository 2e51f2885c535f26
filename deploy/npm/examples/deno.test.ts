// deno test -A deno.test.ts (the types of KafkaJS need @types/node)
import assert from "node:assert/strict";
import { startKaas } from "kaas/testing";
import { Kafka } from "kafkajs";

Deno.test("records expire after their retention", async () => {
  await using kaas = await startKaas({ topics: [{ name: "orders", config: { "retention.ms": 3600_000 } }] });
  const kafka = new Kafka({ brokers: kaas.brokers });
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic: "orders", messages: [{ value: "cheese" }] });
  await producer.disconnect();

  await kaas.advanceClock(2 * 3600_000);

  const admin = kafka.admin();
  const [{ low, high }] = await admin.fetchTopicOffsets("orders");
  await admin.disconnect();
  assert.deepEqual([low, high], ["1", "1"]);
});
