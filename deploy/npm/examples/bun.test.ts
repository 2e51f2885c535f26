// bun test ./bun.test.ts
import { expect, test } from "bun:test";
import { startKaas } from "kaas/testing";
import { Producer } from "@platformatic/kafka";

test("a producer connects again", async () => {
  await using kaas = await startKaas({ topics: ["orders"] });
  const producer = new Producer({ clientId: "shop", bootstrapBrokers: kaas.brokers });
  const send = () => producer.send({ messages: [{ topic: "orders", value: Buffer.from("cheese") }] });

  await send();
  await kaas.dropConnections();
  await send();
  expect(await kaas.records("orders")).toHaveLength(2);
  await producer.close();
});
