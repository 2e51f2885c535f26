/** Real readers of `__consumer_offsets`. */

import assert from "node:assert/strict";
import { groupShardOf } from "../../../lib/cluster/membership/shard_layout.ts";
import { OFFSETS_TOPIC } from "../../../lib/cluster/topics/topic_name.ts";
import { clusterTest } from "../../support/brokers/cluster_case.ts";
import { batchOf, fetchedRecords, WireBroker } from "../../support/brokers/wire_broker.ts";
import { tool } from "../../support/clients/kafka_tools.ts";
import { clientCommand, type Part } from "../../support/clients/toolchain.ts";
import { until } from "../../support/processes/broker_process.ts";
import { ClientProcess, type ReadRecord } from "../../support/processes/client_process.ts";

const lacks = (...parts: Part[]) => parts.some((part) => clientCommand(part) === null);

Deno.test("Kafka's tools decode the offsets and groups of both protocols", {
  ignore: lacks("kafka-tools", "franz-go"),
}, async () => {
  await using wire = await WireBroker.start({ "group.initial.rebalance.delay.ms": 0 });
  const bootstrap = `127.0.0.1:${wire.port}`;
  await wire.createTopic("t");
  await wire.append("t", batchOf(["a", "b", "c"]));
  const client = ClientProcess.start("franz-go", bootstrap)!;
  try {
    for (const protocol of ["classic", "consumer"] as const) {
      const member = client.member({ groupId: protocol, protocol, topics: ["t"], clientId: "me", strategy: "range" });
      await until(async () => (await client.committed({ groupId: protocol, topic: "t" })).offset === 3, "a commit");
      await client.stopMember(member);
    }
  } finally {
    await client.close();
  }
  const batchesOf = async (groupId: string) =>
    (await wire.fetch(OFFSETS_TOPIC, 0, { partition: groupShardOf(groupId) })).records!;
  const count = fetchedRecords(await batchesOf("classic")).length;
  const formatted = (formatter: string) =>
    tool("kafka-console-consumer", [
      ...["--bootstrap-server", bootstrap, "--topic", OFFSETS_TOPIC, "--max-messages", `${count}`],
      ...["--partition", `${groupShardOf("classic")}`, "--offset", "earliest"],
      ...["--formatter", `org.apache.kafka.tools.consumer.${formatter}MessageFormatter`],
    ]);
  assert.match(await formatted("Offsets"), /"group":"classic","topic":"t","partition":0}},[^}]*"offset":3,/);
  assert.match(await formatted("GroupMetadata"), /"generation":1,"protocol":"range".*"clientId":"me".*"members":\[]/s);

  const file = `${wire.folder}/00000000000000000000.log`;
  await Deno.writeFile(file, await batchesOf("consumer"));
  const dump = await tool("kafka-dump-log", ["--offsets-decoder", "--files", file]);
  assert.match(dump, /"groupId":"consumer".*"epoch":\d/);
  assert.match(dump, /"clientId":"me".*"subscribedTopicNames":\["t"].*"serverAssignor":"range"/);
  assert.match(dump, /"topicPartitions":.*"partitions":\[0]/);
  assert.match(dump, /"state":0,"assignedPartitions":.*"partitions":\[0]/);
  assert.match(dump, /"memberId":.*<DELETE>/);
});

clusterTest("franz-go and Sarama read commits in __consumer_offsets from before and after a coordinator is killed", {
  brokerCount: 2,
  ignore: lacks("franz-go", "sarama"),
}, async (cluster) => {
  const place = { topic: OFFSETS_TOPIC, partition: groupShardOf("g") };
  await cluster.spread(OFFSETS_TOPIC, cluster.brokers);
  const coordinator = await cluster.leaderOf(place.topic, place.partition);
  const { bootstrap } = cluster.brokers.find((broker) => broker !== coordinator)!;
  const clients = (["franz-go", "sarama"] as const).map((part) => ClientProcess.start(part, bootstrap)!);
  const commit = (commitOffset: number) =>
    until(
      () => clients[0].committed({ groupId: "g", ...place, commitOffset }).then(() => true, () => false),
      "a commit",
    );
  try {
    await commit(10);
    const command = { ...place, from: "earliest", count: 2, stream: true, timeoutMs: 90_000 };
    const read = (client: ClientProcess) => client.start<{ records: ReadRecord[] }>("consume", command);
    const follower = read(clients[0]);
    await follower.until(({ event }) => event === "record");
    await coordinator.kill();
    await commit(20);
    for (const { result } of [follower, read(clients[1])]) {
      // The last byte of the committed offset follows the version and seven zeros.
      assert.deepEqual((await result).records.map(({ value }) => atob(value!).charCodeAt(9)), [10, 20]);
    }
  } finally {
    for (const client of clients) await client.close();
  }
});
