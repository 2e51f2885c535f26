// A small service that writes an invoice for each order. An invoice may be repeated, with the same key.

const { Kafka, logLevel, Partitioners } = require("kafkajs");

exports.startBilling = async function startBilling(brokers) {
  const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING });
  const consumer = kafka.consumer({ groupId: "billing" });
  // This is the default, but KafkaJS warns unless it is named.
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  const service = {
    /** Plants a bug that only a failure shows. */
    commitsBeforeTheWrite: false,
    stop: () => consumer.disconnect().then(producer.disconnect),
  };

  // KafkaJS commits an order when this has resolved.
  async function eachMessage({ message: { key, value } }) {
    const sent = producer.send({ topic: "invoices", messages: [{ key, value }] });
    if (service.commitsBeforeTheWrite) return void sent.catch((error) => console.warn(`${key}: ${error.message}`));
    await sent.catch((cause) => {
      // KafkaJS reads the order again after a plain error, but some of its own errors stop the consumer for good.
      throw new Error(`no invoice for ${key}`, { cause });
    });
  }

  await producer.connect();
  await consumer.subscribe({ topic: "orders" });
  await consumer.run({ eachMessage });
  return service;
};
