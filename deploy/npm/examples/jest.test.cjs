// NODE_OPTIONS=--experimental-vm-modules npx jest jest.test.cjs
const { startKaas } = require("kaas/testing");

let kaas;
beforeAll(async () => {
  kaas = await startKaas({ topics: ["orders"] });
});
afterAll(() => kaas.stop());

test("a refused write is reported, and is not stored", async () => {
  const { Producer } = await import("@platformatic/kafka");
  const producer = new Producer({ clientId: "shop", bootstrapBrokers: kaas.brokers });
  const send = () => producer.send({ messages: [{ topic: "orders", value: Buffer.from("cheese") }] });

  await kaas.refuseWrites({ error: "TOPIC_AUTHORIZATION_FAILED" });
  const error = await send().catch((error) => error);
  expect(error.findBy("apiId", "TOPIC_AUTHORIZATION_FAILED")).toBeTruthy();
  await kaas.acceptWrites();
  await send();
  expect(await kaas.records("orders")).toMatchObject([{ offset: 0, value: "cheese" }]);
  await producer.close();
});
