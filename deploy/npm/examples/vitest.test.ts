// npx vitest run vitest.test.ts
import { startKaas } from "kaas/testing";
import { Kafka } from "kafkajs";
import { expect, onTestFinished, test } from "vitest";

test("a producer follows a partition to another broker", async () => {
  const kaas = await startKaas({ brokers: 2, topics: ["orders"] });
  onTestFinished(kaas.stop);
  const producer = new Kafka({ brokers: kaas.brokers }).producer();
  await producer.connect();
  const send = () => producer.send({ topic: "orders", messages: [{ value: "cheese" }] });

  await send();
  await kaas.movePartition("orders", 0);
  expect(await send()).toMatchObject([{ baseOffset: "1" }]);
  await producer.disconnect();
});
