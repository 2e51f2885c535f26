// bun test ./bun.test.ts
import { expect, test } from "bun:test";
import { startKaas } from "kaas/testing";
import { Producer } from "@platformatic/kafka";

test("a producer connects again", async () => {
  await using kaas = await startKaas({ topics: ["orders"] });
  const producer = new Producer({ clientId: "shop", bootstrapBrokers: kaas.brokers, idempotent: true });
  const send = () => producer.send({ messages: [{ topic: "orders", value: Buffer.from("cheese") }] });

  await send();
  await kaas.dropConnections();
  expect(await send()).toMatchObject({ offsets: [{ offset: 1n }] });
  await producer.close();
});
