/** Quotas as Kafka's own tools set them and Kafka's own clients obey them. */

import assert from "node:assert/strict";
import { runTool, tool } from "../../support/clients/kafka_tools.ts";
import { clientCommand } from "../../support/clients/toolchain.ts";
import { type BrokerProcess, brokersAreOwned, startBroker } from "../../support/processes/broker_process.ts";
import { ClientError, ClientProcess } from "../../support/processes/client_process.ts";

const ignore = !brokersAreOwned || clientCommand("kafka-tools") === null || clientCommand("kafka-clients-4.4") === null;
const THROTTLING_QUOTA_EXCEEDED = 89;
/** Windows so short that tests need not wait long: one second of the rate at once. */
const settings = {
  "controller.quota.window.num": "1",
  "quota.window.num": "2",
};

async function withClient(run: (client: ClientProcess, broker: BrokerProcess) => Promise<void>): Promise<void> {
  const broker = await startBroker({ settings });
  const client = ClientProcess.start("kafka-clients-4.4", broker.bootstrap)!;
  try {
    await run(client, broker);
  } finally {
    await client.close();
    await broker.stop();
  }
}

function configs({ bootstrap }: BrokerProcess, ...args: string[]): Promise<string> {
  return tool("kafka-configs", ["--bootstrap-server", bootstrap, ...args]);
}

Deno.test({
  name: "kafka-configs sets, describes and removes quotas of clients, users and both, which last over a restart",
  ignore,
  fn: () =>
    withClient(async (_, broker) => {
      const alter = (...args: string[]) => configs(broker, "--alter", ...args);
      const client = ["--entity-type", "clients", "--entity-name", "c"];
      const both = ["--entity-type", "users", "--entity-name", "u", "--entity-type", "clients", "--entity-default"];
      await alter(...client, "--add-config", "controller_mutation_rate=0.5,producer_byte_rate=1024");
      await alter(...both, "--add-config", "request_percentage=50");
      await alter("--entity-type", "users", "--entity-default", "--add-config", "consumer_byte_rate=2048");
      await broker.terminate();
      await broker.restart();
      assert.match(
        await configs(broker, "--describe", "--entity-type", "clients"),
        /client-id 'c' are controller_mutation_rate=0\.5, producer_byte_rate=1024\.0/,
      );
      assert.match(
        await configs(broker, "--describe", "--entity-type", "users"),
        /default user-principal are consumer_byte_rate=2048\.0/,
      );
      assert.match(
        await configs(broker, "--describe", ...both),
        /user-principal 'u', the default client-id are request_percentage=50\.0/,
      );
      await alter(...client, "--delete-config", "producer_byte_rate");
      const left = await configs(broker, "--describe", ...client);
      assert.match(left, /client-id 'c' are controller_mutation_rate=0\.5$/m);
      const wrong = await runTool("kafka-configs", [
        ...["--bootstrap-server", broker.bootstrap, "--alter", ...client, "--add-config", "producer_byte_rate=-1"],
      ]);
      assert.notEqual(wrong.code, 0);
      assert.match(wrong.stdout + wrong.stderr, /producer_byte_rate must be a number greater than 0/);
    }),
});

Deno.test({
  name:
    "The Java AdminClient waits for controller_mutation_rate and creates its topics; without retries it gets the error",
  ignore,
  fn: () =>
    withClient(async (client, broker) => {
      await configs(
        broker,
        ...["--alter", "--entity-type", "users", "--entity-default", "--add-config", "controller_mutation_rate=4"],
      );
      const create = (topic: string, partitions: number) =>
        client.start("createTopicOnce", { topic, partitions }).result;
      await create("first", 36); // the debt is worth eight seconds
      await assert.rejects(create("second", 1), (error) => {
        return error instanceof ClientError && error.code === THROTTLING_QUOTA_EXCEEDED;
      });
      assert.deepEqual(await client.listTopics(), ["first"]);
      await client.createTopic("second", 2);
      await client.deleteTopic("first");
      assert.deepEqual(await client.listTopics(), ["second"]);
    }),
});

Deno.test({
  name: "The Java clients produce and read everything under byte rates and a share of the broker's time",
  ignore,
  fn: () =>
    withClient(async (client, broker) => {
      await client.createTopic("t");
      await configs(
        broker,
        ...["--alter", "--entity-type", "users", "--entity-default", "--add-config"],
        "producer_byte_rate=100000,consumer_byte_rate=100000,request_percentage=20",
      );
      const generate = { count: 300, prefix: "key", valueBytes: 1000 };
      const { acked } = await client.produce({ topic: "t", generate, idempotent: true });
      assert.equal(acked.length, 300);
      const read = await client.consumeKeys({ topic: "t", from: "earliest", count: 300, timeoutMs: 60_000 });
      assert.deepEqual(read.map(({ key }) => key), Array.from({ length: 300 }, (_, i) => `key-${i}`));
    }),
});
