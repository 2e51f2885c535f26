// bun test ./bun.test.ts
import { expect, test } from "bun:test";
import { startKaas } from "kaas/testing";
import { Kafka } from "kafkajs";

test("a producer connects again", async () => {
  await using kaas = await startKaas({ topics: ["orders"] });
  const producer = new Kafka({ brokers: kaas.brokers }).producer();
  await producer.connect();
  const send = () => producer.send({ topic: "orders", messages: [{ value: "cheese" }] });

  await send();
  await kaas.dropConnections();
  expect(await send()).toMatchObject([{ baseOffset: "1" }]);
  await producer.disconnect();
});
