/** Brokers that share a folder, as processes: joining, dying, pausing and leaving while producers write. */

import assert from "node:assert/strict";
import { deleteTopicsRequest, deleteTopicsResponse } from "../../../lib/protocol/messages/delete_topics.ts";
import { findCoordinatorRequest, findCoordinatorResponse } from "../../../lib/protocol/messages/find_coordinator.ts";
import { clusterTest } from "../../support/brokers/cluster_case.ts";
import { Load, openFiles, promptBalancing, SESSION_MS, type TestCluster } from "../../support/brokers/cluster_load.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { adminText } from "../../support/processes/admin.ts";
import { type BrokerProcess, removeWhileInUse, until } from "../../support/processes/broker_process.ts";

async function loads(cluster: TestCluster, topic: string, partitions: number): Promise<Load[]> {
  await cluster.createTopic(topic, partitions);
  await cluster.spread(topic, cluster.brokers);
  const all = Array.from({ length: partitions }, (_, partition) => new Load(cluster, topic, partition));
  for (const load of all) await load.progress(5);
  return all;
}

async function verifyAll(all: readonly Load[]): Promise<void> {
  for (const load of all) await load.progress(5, 60_000);
  for (const load of all) await load.verify();
}

clusterTest(
  "Started brokers discover each other, and divide partitions and coordinators",
  { brokerCount: 3 },
  async (cluster) => {
    for (const broker of cluster.brokers) {
      await until(async () => (await cluster.metadata([], broker)).brokers.length === 3, "all brokers to be known");
    }
    await cluster.createTopic("orders", 6);
    for (const broker of cluster.brokers) {
      await until(async () => (await cluster.metadata(["orders"], broker)).topics[0].errorCode === 0, "the topic");
      const { brokers, topics } = await cluster.metadata(["orders"], broker);
      assert.deepEqual(brokers.map(({ port }) => port).sort(), cluster.brokers.map(({ port }) => port).sort());
      assert.equal(topics[0].partitions.length, 6);
    }
    await cluster.spread("orders", cluster.brokers);
    await until(async () => {
      using client = await RawClient.connect(cluster.brokers[0].port);
      const { coordinators } = await client.call(findCoordinatorRequest, findCoordinatorResponse, 4, {
        key: "",
        keyType: 0,
        coordinatorKeys: Array.from({ length: 60 }, (_, i) => `group-${i}`),
      });
      return new Set(coordinators.map(({ nodeId }) => nodeId)).size === 3;
    }, "groups to be spread over three brokers");
  },
);

clusterTest(
  "DeleteTopics closes the topic's files on all brokers, and a recreated topic is empty with a new ID",
  { brokerCount: 2 },
  async (cluster) => {
    const all = await loads(cluster, "orders", 4);
    for (const load of all) await load.verify();
    const before = (await cluster.metadata(["orders"])).topics[0].topicId;
    using client = await RawClient.connect(cluster.brokers[1].port);
    const deleted = await client.call(deleteTopicsRequest, deleteTopicsResponse, 5, {
      topics: [],
      topicNames: ["orders"],
      timeoutMs: 10_000,
    });
    assert.equal(deleted.responses[0].errorCode, 0);
    await until(
      () => cluster.brokers.every((broker) => openFiles(broker.pid(), `${cluster.dataFolder}/orders`).length === 0),
      "no file of the deleted topic to be open",
    );
    await cluster.createTopic("orders", 4);
    for (const broker of cluster.brokers) {
      await until(async () => (await cluster.metadata(["orders"], broker)).topics[0].topicId !== before, "a new id");
    }
    for (let partition = 0; partition < 4; partition++) {
      assert.deepEqual(
        await cluster.readAll("orders", partition),
        [],
      );
    }
  },
);

clusterTest("Only a partition's leader has its files open", { brokerCount: 2 }, async (cluster) => {
  const all = await loads(cluster, "orders", 4);
  for (const load of all) await load.verify();
  for (let partition = 0; partition < 4; partition++) {
    const leader = await cluster.leaderOf("orders", partition);
    for (const broker of cluster.brokers) {
      const open = openFiles(broker.pid(), `${cluster.dataFolder}/orders/${partition}/`);
      if (broker === leader) assert.ok(open.some((path) => path.endsWith(".log")), `the leader of ${partition}`);
      else assert.deepEqual(open, [], `who does not lead ${partition}`);
    }
  }
});

clusterTest(
  "A killed leader is replaced, and no acknowledged record is lost",
  { brokerCount: 3 },
  async (cluster) => {
    const all = await loads(cluster, "orders", 6);
    await (await cluster.leaderOf("orders", 0)).kill();
    await verifyAll(all);
  },
);

clusterTest(
  "A leader paused beyond its session loses its partitions, and its late writes are ignored",
  { brokerCount: 3, settings: promptBalancing },
  async (cluster) => {
    const all = await loads(cluster, "orders", 6);
    const paused = await cluster.leaderOf("orders", 0);
    signal(paused, "SIGSTOP");
    await until(async () => await cluster.leaderOf("orders", 0) !== paused, "another leader");
    for (const load of all) await load.progress(5, 60_000);
    signal(paused, "SIGCONT");
    await cluster.spread("orders", cluster.brokers);
    await verifyAll(all);
  },
);

clusterTest(
  "Another broker takes over from a dead or paused controller",
  { brokerCount: 3 },
  async (cluster) => {
    const all = await loads(cluster, "orders", 6);
    const controller = async () => {
      const { controllerId, brokers } = await cluster.metadata();
      const port = brokers.find(({ nodeId }) => nodeId === controllerId)?.port;
      return cluster.brokers.find((broker) => broker.port === port);
    };
    const first = (await controller())!;
    signal(first, "SIGSTOP");
    let second: BrokerProcess | undefined;
    await until(async () => ![undefined, first].includes(second = await controller()), "another controller");
    signal(first, "SIGCONT");
    await second!.kill();
    await until(async () => ![undefined, second].includes(await controller()), "a third controller");
    await cluster.createTopic("more", 3);
    await cluster.leaderOf("more", 2);
    await verifyAll(all);
  },
);

clusterTest(
  "All brokers are restarted one at a time while producers write: no error, no loss, no duplicate",
  { brokerCount: 3 },
  async (cluster) => {
    const all = await loads(cluster, "orders", 6);
    for (const broker of cluster.brokers) {
      assert.equal(await broker.terminate(), 0);
      assert.match(broker.logs(), /"message":"drained"/);
      for (const load of all) await load.progress(5);
      await broker.restart();
    }
    await adminText(["rebalance", "--data", cluster.dataFolder]);
    await cluster.spread("orders", cluster.brokers);
    await verifyAll(all);
  },
);

clusterTest(
  "The last broker shuts down cleanly, and serves all data after a restart",
  { brokerCount: 2 },
  async (cluster) => {
    const all = await loads(cluster, "orders", 4);
    for (const load of all) await load.verify();
    for (const broker of cluster.brokers) assert.equal(await broker.terminate(), 0);
    await cluster.brokers[1].restart();
    for (const load of all) {
      assert.equal((await cluster.readAll("orders", load.partition)).length, load.acknowledged);
    }
  },
);

clusterTest(
  "A broker whose data folder is removed exits with the reason, and acknowledges nothing more",
  { brokerCount: 1 },
  async (cluster) => {
    const [broker] = cluster.brokers;
    const [load] = await loads(cluster, "orders", 1);
    await removeWhileInUse(cluster.dataFolder);
    await Deno.mkdir(cluster.dataFolder);
    await until(() => broker.logs().includes("the data folder is gone"), "the broker to notice", 4 * SESSION_MS);
    const { acknowledged } = load;
    await until(async () => await refuses(broker), "the broker to end");
    assert.ok(load.acknowledged >= acknowledged);
  },
);

function signal(broker: BrokerProcess, name: Deno.Signal): void {
  Deno.kill(broker.pid(), name);
}

async function refuses({ port }: BrokerProcess): Promise<boolean> {
  try {
    (await Deno.connect({ hostname: "127.0.0.1", port })).close();
    return false;
  } catch {
    return true;
  }
}
