// npx jest jest.test.cjs
const { startKaas } = require("kaas/testing");
const { Kafka } = require("kafkajs");

let kaas;
beforeAll(async () => {
  kaas = await startKaas({ topics: ["orders"] });
});
afterAll(() => kaas.stop());

test("a refused write is reported, and is not stored", async () => {
  const producer = new Kafka({ brokers: kaas.brokers }).producer();
  await producer.connect();
  const send = () => producer.send({ topic: "orders", messages: [{ value: "cheese" }] });

  await kaas.refuseWrites({ error: "TOPIC_AUTHORIZATION_FAILED" });
  await expect(send()).rejects.toMatchObject({ type: "TOPIC_AUTHORIZATION_FAILED" });
  await kaas.acceptWrites();
  await expect(send()).resolves.toMatchObject([{ baseOffset: "0" }]);
  await producer.disconnect();
});
