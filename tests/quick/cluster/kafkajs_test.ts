/** The whole product at once: three broker processes on one folder, a real Kafka client, and a SIGKILL. */

import assert from "node:assert/strict";
import kafkajs from "kafkajs";
import { clusterTest } from "../../support/brokers/cluster_case.ts";
import { until } from "../../support/processes/broker_process.ts";

const topic = "orders";
const partitions = [0, 1, 2];

clusterTest(
  "KafkaJS writes through the SIGKILL of a leader, and a group reads each record once and in order",
  { brokerCount: 3 },
  async (cluster) => {
    await using cleanup = new AsyncDisposableStack();
    const kafka = new kafkajs.Kafka({
      brokers: cluster.brokers.map(({ bootstrap }) => bootstrap),
      connectionTimeout: 30_000,
      retry: { retries: 100, initialRetryTime: 100, maxRetryTime: 500 },
      logLevel: kafkajs.logLevel.NOTHING,
    });
    const connect = async <T extends { connect(): Promise<void>; disconnect(): Promise<void> }>(client: T) => {
      await client.connect();
      return cleanup.adopt(client, () => client.disconnect());
    };

    const admin = await connect(kafka.admin());
    await admin.createTopics({ topics: [{ topic, numPartitions: partitions.length }], timeout: 30_000 });
    await cluster.spread(topic, cluster.brokers);
    const leader = await cluster.leaderOf(topic, 0);

    const values = Array.from({ length: 100 }, (_, i) => String(i));
    await Promise.all(partitions.map(async (partition) => {
      const producer = await connect(kafka.producer({ idempotent: true }));
      for (const value of values) {
        const sending = producer.send({ topic, messages: [{ partition, value }] });
        await Promise.all([sending, partition === 0 && value === "50" && leader.kill()]);
      }
    }));
    assert.notEqual(await cluster.leaderOf(topic, 0), leader);

    const read = partitions.map((): string[] => []);
    const consumer = await connect(kafka.consumer({ groupId: "readers", maxWaitTimeInMs: 100 }));
    await consumer.subscribe({ topic, fromBeginning: true });
    await consumer.run({
      eachMessage: ({ partition, message }) => Promise.resolve(void read[partition].push(String(message.value))),
    });
    await until(() => read.every((got) => got.at(-1) === values.at(-1)), "the last records");
    assert.deepEqual(read, partitions.map(() => values));

    const observer = await connect(kafka.admin());
    await until(async () => {
      const [committed] = await observer.fetchOffsets({ groupId: "readers", topics: [topic] });
      return committed.partitions.every(({ offset }) => Number(offset) === values.length);
    }, "the group's offsets to be committed");
  },
);
