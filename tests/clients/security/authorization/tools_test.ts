/** Kafka's own tools against two brokers that enforce ACLs, also on the listener between them. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { runTool, tool } from "../../../support/clients/kafka_tools.ts";
import { LooseClient, plainUsers } from "../../../support/clients/loose_client.ts";
import { clientCommand } from "../../../support/clients/toolchain.ts";
import { brokerIsKaas, brokersAreOwned, startBroker, until } from "../../../support/processes/broker_process.ts";
import { freePort } from "../../../support/processes/ports.ts";
import { temporaryFolder } from "../../../support/volumes/temporary_folder.ts";

const ignore = !brokersAreOwned || !brokerIsKaas || clientCommand("kafka-tools") === null;

Deno.test(
  "ACLs from kafka-acls let a transactional producer and a consumer work on every broker, until they are removed",
  { ignore },
  async () => {
    await using cleanup = new AsyncDisposableStack();
    const folder = cleanup.use(temporaryFolder()).path;
    const ports: number[] = [];
    for (const nodeId of [0, 1]) {
      ports.push(freePort());
      const settings = { ...plainUsers("admin", "alice"), "super.users": "User:admin" };
      const flags = [`--node-id=${nodeId}`, `--listen=SASL_PLAINTEXT=127.0.0.1:${ports[nodeId]}`];
      cleanup.adopt(await startBroker({ dataFolder: `${folder}/data`, settings, flags }), (broker) => broker.stop());
    }
    const as = (user: string, line: string) => {
      const login =
        `org.apache.kafka.common.security.plain.PlainLoginModule required username="${user}" password="secret";`;
      Deno.writeTextFileSync(
        `${folder}/${user}`,
        `security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=${login}\n`,
      );
      return [
        "--bootstrap-server",
        `127.0.0.1:${ports[0]}`,
        "--command-config",
        `${folder}/${user}`,
        ...line.split(" "),
      ];
    };
    const admin = cleanup.use(await LooseClient.connect(ports[0], "admin"));
    const topics = [{
      name: "orders",
      numPartitions: -1,
      replicationFactor: -1,
      assignments: [0, 1].map((id) => ({ partitionIndex: id, brokerIds: [id] })),
    }];
    await until(
      async () => (await admin.call("CreateTopics", { topics })).topics[0].errorCode === 0,
      "a partition on each broker",
    );
    const watchers = await Array.fromAsync(
      ports,
      async (port) => cleanup.use(await LooseClient.connect(port, "alice")),
    );
    const everywhere = async (errorCode: number) => {
      for (const alice of watchers) {
        await until(
          async () => (await alice.call("Metadata", { topics })).topics[0].errorCode === errorCode,
          "the change",
        );
      }
    };

    const grant = "--add --allow-principal User:alice --producer --consumer --topic ord --group g --transactional-id x";
    await tool("kafka-acls", as("admin", `${grant} --resource-pattern-type prefixed`));
    // Once this last change has arrived, so have those of the tool.
    await admin.grant({ type: "cluster", operation: "DescribeConfigs" });
    for (const alice of watchers) {
      await until(
        async () => (await alice.call("DescribeClientQuotas", {})).errorCode === 0,
        "the ACLs",
      );
    }
    await everywhere(ErrorCode.NONE);
    const listed = await tool("kafka-acls", as("admin", "--list --topic orders --resource-pattern-type match"));
    assert.match(
      listed,
      /name=ord, patternType=PREFIXED[^]*principal=User:alice, host=\*, operation=WRITE, permissionType=ALLOW/,
    );

    // One partition is not on the coordinator's broker, so the brokers must call each other.
    const spread = "--command-property partitioner.class=org.apache.kafka.clients.producer.RoundRobinPartitioner";
    await tool(
      "kafka-producer-perf-test",
      as(
        "alice",
        `--topic orders --num-records 6 --record-size 5 --throughput -1 --transactional-id x1 --transaction-duration-ms 60000 ${spread}`,
      ),
    );
    const reading =
      "--topic orders --group g1 --from-beginning --isolation-level read_committed --max-messages 6 --timeout-ms 60000";
    assert.equal((await tool("kafka-console-consumer", as("alice", reading))).match(/^[A-Z]{5}$/gm)?.length, 6);

    const removal = "--remove --force --topic ord --resource-pattern-type prefixed";
    const refused = await runTool("kafka-acls", as("alice", removal));
    assert.match(refused.stdout + refused.stderr, /ClusterAuthorizationException/);
    await tool("kafka-acls", as("admin", removal));
    await everywhere(ErrorCode.TOPIC_AUTHORIZATION_FAILED);
  },
);
