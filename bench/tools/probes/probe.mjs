// The probes for KafkaJS and @platformatic/kafka; see bench/support/probe.ts.
// Two more arguments come first: the folder whose node_modules holds the library, and the library's name.

import { createRequire } from "node:module";
import process from "node:process";
import { setTimeout as pause } from "node:timers/promises";

const [folder, libraryName, bootstrap, name] = process.argv.slice(2);
const library = createRequire(`${folder}/`)(libraryName);
const brokers = bootstrap.split(",");
const source = process.env.PROBE_SOURCE ?? name;

async function startKafkaJs() {
  const kafka = new library.Kafka({ brokers, logLevel: library.logLevel.NOTHING });
  const consumer = kafka.consumer({ groupId: name });
  consumer.on(consumer.events.CRASH, ({ payload }) => console.log("error", payload.error.message));
  await consumer.subscribe({ topic: source, fromBeginning: true });
  await consumer.run({ eachMessage: ({ partition, message }) => console.log(`read ${partition} ${message.value}`) });
  const producer = kafka.producer();
  await producer.connect();
  return (messages) => producer.send({ topic: name, messages });
}

function startPlatformatic() {
  const options = { clientId: name, bootstrapBrokers: brokers };
  readStreams(new library.Consumer({ ...options, groupId: name }));
  const producer = new library.Producer({ ...options, serializers: library.stringSerializers });
  return (messages) => producer.send({ messages });
}

/** An error ends the stream, so the application has to open another. */
async function readStreams(consumer) {
  consumer.on("error", (error) => console.log("error", error.message));
  for (;; await pause(1000)) {
    try {
      const stream = await consumer.consume({ topics: [source], mode: "committed", fallbackMode: "earliest" });
      for await (const { partition, value } of stream) console.log(`read ${partition} ${value}`);
    } catch (error) {
      console.log("error", error.message);
    }
  }
}

const send = libraryName === "kafkajs" ? await startKafkaJs() : startPlatformatic();
for (;; await pause(200)) {
  const value = String(Date.now());
  const messages = Array.from({ length: 12 }, (_, partition) => ({ topic: name, partition, value }));
  const error = await send(messages).then(() => "", String);
  for (const { partition } of messages) console.log(`${error ? "fail" : "write"} ${partition} ${value} ${error}`);
}
