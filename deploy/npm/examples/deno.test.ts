// deno test -A deno.test.ts (the client's types need @types/node)
import assert from "node:assert/strict";
import { startKaas } from "kaas/testing";
import { Producer } from "@platformatic/kafka";

Deno.test("records expire after their retention", async () => {
  await using kaas = await startKaas({ topics: [{ name: "orders", config: { "retention.ms": 3600_000 } }] });
  const producer = new Producer({ clientId: "shop", bootstrapBrokers: kaas.brokers });
  await producer.send({ messages: [{ topic: "orders", value: Buffer.from("cheese") }] });
  await producer.close();
  assert.deepEqual((await kaas.records("orders")).map(({ value }) => value), ["cheese"]);

  await kaas.advanceClock(2 * 3600_000);

  assert.deepEqual(await kaas.records("orders"), []);
});
