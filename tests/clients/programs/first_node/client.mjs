// What people write first with KafkaJS and NestJS: the clients' defaults, and no retries.
// See tests/clients/libraries/first_programs_test.ts.
// Arguments: the folder whose node_modules holds the clients, the program, the broker, and the topic.

import { createRequire } from "node:module";
import process from "node:process";

const [folder, program, broker, topic] = process.argv.slice(2);
const require = createRequire(`${folder}/`);
const client = { brokers: [broker] };

function received(value) {
  console.log(String(value));
  process.exit(0);
}

const programs = {
  async "kafkajs-producer"() {
    const producer = new (require("kafkajs").Kafka)(client).producer();
    await producer.connect();
    await producer.send({ topic, messages: [{ value: "hello" }] });
    await producer.disconnect();
  },

  async "kafkajs-consumer"() {
    const consumer = new (require("kafkajs").Kafka)(client).consumer({ groupId: topic });
    await consumer.connect();
    await consumer.subscribe({ topic, fromBeginning: true });
    await consumer.run({ eachMessage: ({ message }) => received(message.value) });
    console.log("ready");
  },

  async "nestjs-client"() {
    const { ClientKafka } = require("@nestjs/microservices");
    const kafka = new ClientKafka({ client, producerOnlyMode: true });
    await require("rxjs").lastValueFrom(kafka.emit(topic, "hello"));
    await kafka.close();
  },

  async "nestjs-service"() {
    const { Controller, Module } = require("@nestjs/common");
    const { EventPattern, Transport } = require("@nestjs/microservices");
    class Events {
      handle(value) {
        received(value);
      }
    }
    class Application {}
    // Node.js has no syntax for decorators.
    EventPattern(topic)(Events.prototype, "handle", Object.getOwnPropertyDescriptor(Events.prototype, "handle"));
    Controller()(Events);
    Module({ controllers: [Events] })(Application);
    const options = { client, consumer: { groupId: topic }, subscribe: { fromBeginning: true } };
    const { NestFactory } = require("@nestjs/core");
    await (await NestFactory.createMicroservice(Application, { transport: Transport.KAFKA, options })).listen();
    console.log("ready");
  },
};

await programs[program]();
