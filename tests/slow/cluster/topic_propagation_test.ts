/**
 * The answer to a change of a topic waits for the other brokers, but only for a second. These brokers run in the test's
 * process, where a pause of the machine does not use up that second.
 */

import assert from "node:assert/strict";
import { ErrorCode, isRefusal } from "../../../lib/base/errors.ts";
import { silentLogger } from "../../../lib/base/observability/logger.ts";
import { type ActiveController, startController } from "../../../lib/cluster/controller/start_controller.ts";
import type { Topics } from "../../../lib/cluster/topics/topic_registry.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { steadyClock } from "../../support/brokers/steady_clock.ts";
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

Deno.test("A dedicated controller does not recreate a topic while a broker still serves the former one", async () => {
  let served!: Topics;
  await using wire = await WireBroker.start(
    {},
    {
      instruments: {
        coordinatorClock: steadyClock,
        wrap: (handler) => handler,
        attach: (all) => served = all.broker.topics,
      },
    },
  );
  const formerId = await wire.createTopic("orders");
  const active = Promise.withResolvers<ActiveController>();
  const controller = await startController(BrokerConfig.of({ "log.dir": wire.folder }), silentLogger, {
    onActive: (one) => (active.resolve(one), { stop: () => Promise.resolve() }),
  });
  const caughtUp = Promise.withResolvers<void>();
  try {
    await until(() => controller.isActive, "the controller to be active", 60_000);
    const { topics } = await active.promise;
    await until(() => topics.get("orders") !== undefined, "the controller to know the topic");
    const reloadEach = served.reloadEach.bind(served);
    served.reloadEach = (names) => caughtUp.promise.then(() => reloadEach(names));
    const plan = { name: "orders", partitionCount: 1, replicationFactor: 1, overrides: new Map(), leaders: new Map() };
    await until(async () => {
      await topics.delete(topics.get("orders")!, 500);
      return topics.get("orders") === undefined;
    }, "the deletion");
    const early = await topics.create("orders", () => plan, 500);
    assert.equal(isRefusal(early) && early.errorCode, ErrorCode.REQUEST_TIMED_OUT);
    assert.equal(served.get("orders")?.topicId, formerId);

    caughtUp.resolve();
    const created = await topics.create("orders", () => plan);
    assert.ok(!isRefusal(created));
    await until(() => served.get("orders")?.topicId === created.topicId, "the broker to serve the new topic");
  } finally {
    caughtUp.resolve();
    await controller.stop();
  }
});
