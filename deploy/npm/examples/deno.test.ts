// deno test -A deno.test.ts (the client's types need @types/node)
import assert from "node:assert/strict";
import { startKaas } from "kaas/testing";
import { Consumer, Producer } from "@platformatic/kafka";

Deno.test("records expire after their retention", async () => {
  await using kaas = await startKaas({ topics: [{ name: "orders", config: { "retention.ms": 3600_000 } }] });
  const producer = new Producer({ clientId: "shop", bootstrapBrokers: kaas.brokers, idempotent: true });
  await producer.send({ messages: [{ topic: "orders", value: Buffer.from("cheese") }] });
  await producer.close();

  await kaas.advanceClock(2 * 3600_000);

  const consumer = new Consumer({ clientId: "billing", groupId: "billing", bootstrapBrokers: kaas.brokers });
  const earliest = await consumer.listOffsets({ topics: ["orders"], timestamp: -2n });
  await consumer.close();
  assert.deepEqual(earliest.get("orders"), [1n]);
});
