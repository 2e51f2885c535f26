// npx vitest run vitest.test.ts
import { startKaas } from "kaas/testing";
import { Producer } from "@platformatic/kafka";
import { expect, onTestFinished, test } from "vitest";

test("a producer follows a partition to another broker", async () => {
  const kaas = await startKaas({ brokers: 2, topics: ["orders"] });
  onTestFinished(kaas.stop);
  const producer = new Producer({ clientId: "shop", bootstrapBrokers: kaas.brokers });
  const send = () => producer.send({ messages: [{ topic: "orders", value: Buffer.from("cheese") }] });

  await send();
  await kaas.movePartition("orders", 0);
  await send();
  expect(await kaas.records("orders")).toHaveLength(2);
  await producer.close();
});
