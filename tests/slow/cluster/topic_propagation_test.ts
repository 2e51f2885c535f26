/**
 * The answer to a change of a topic waits for the other brokers, but only for a second. These brokers run in the test's
 * process, where a pause of the machine does not use up that second.
 */

import assert from "node:assert/strict";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { type Loose, LooseClient } from "../../support/clients/loose_client.ts";
import { until } from "../../support/processes/broker_process.ts";

Deno.test("A created, expanded or recreated topic has leaders and is known to every broker when the request returns", async () => {
  await using first = await WireBroker.start({ "node.id": 0 });
  await using second = await WireBroker.start({ "node.id": 1, "log.dir": first.folder });
  await using third = await WireBroker.start({ "node.id": 2, "log.dir": first.folder });
  const clients = [first, second, third].map(({ client }) => new LooseClient(client));
  const request = { topics: [{ name: "orders" }], allowAutoTopicCreation: false };
  const metadata = () => Promise.all(clients.map((client) => client.call("Metadata", request, 12)));
  const assertKnown = async (topicId: string, partitionCount: number) => {
    for (const { topics: [topic] } of await metadata()) {
      assert.deepEqual([topic.errorCode, topic.topicId, topic.partitions.length], [0, topicId, partitionCount]);
      assert.ok(topic.partitions.every(({ leaderId, errorCode }: Loose) => leaderId >= 0 && errorCode === 0));
    }
  };
  await until(async () => (await metadata()).every(({ brokers }) => brokers.length === 3), "all brokers to be known");

  const topicId = await first.createTopic("orders", {}, 3);
  await assertKnown(topicId, 3);
  const growth = { topics: [{ name: "orders", count: 6, assignments: null }], timeoutMs: 10_000 };
  assert.equal((await clients[0].call("CreatePartitions", growth, 3)).results[0].errorCode, 0);
  await assertKnown(topicId, 6);
  await second.deleteTopic("orders");
  await assertKnown(await first.createTopic("orders", {}, 4), 4);
});
