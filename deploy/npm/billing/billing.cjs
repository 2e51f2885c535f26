// A small service that writes one invoice for each order of a topic with one partition.

const { setTimeout: pause } = require("node:timers/promises");
const { Kafka, logLevel, Partitioners } = require("kafkajs");

/** Stands for the service's database, which outlives a restart. `missed` counts orders that expired unread. */
exports.newLedger = () => ({ billed: new Set(), read: 0, missed: 0, next: 0 });

/** Starts the service. Resolves to a function that stops it. */
exports.startBilling = async function startBilling(brokers, ledger) {
  const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING });
  const consumer = kafka.consumer({ groupId: "billing", maxWaitTimeInMs: 100 });
  // The service retries by itself, so that it can log each failure.
  const producer = kafka.producer({ retry: { retries: 0 }, createPartitioner: Partitioners.DefaultPartitioner });

  async function invoice({ key, value }) {
    for (;;) {
      try {
        await producer.connect();
        return await producer.send({ topic: "invoices", messages: [{ key, value }] });
      } catch (error) {
        console.warn(`invoice ${key}: ${error.message}`);
        await pause(100);
      }
    }
  }

  async function eachMessage({ topic, partition, message: order }) {
    const offset = Number(order.offset);
    ledger.missed += Math.max(0, offset - ledger.next);
    ledger.next = Math.max(ledger.next, offset + 1);
    if (!ledger.billed.has(`${order.key}`)) {
      await invoice(order);
      ledger.billed.add(`${order.key}`);
    }
    await consumer.commitOffsets([{ topic, partition, offset: `${offset + 1}` }])
      .catch((error) => console.warn(`order ${order.key} may come again: ${error.message}`));
    ledger.read++;
  }

  await consumer.subscribe({ topic: "orders", fromBeginning: true });
  await consumer.run({ autoCommit: false, eachMessage });
  return () => Promise.all([consumer.disconnect(), producer.disconnect()]);
};
