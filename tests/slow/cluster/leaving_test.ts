/** What clients are told while brokers leave, how a cluster ends as a whole, and how it begins again without its assignment. */

import assert from "node:assert/strict";
import { partitionStates } from "../../../lib/admin/operations/health.ts";
import { ErrorCode, errorName } from "../../../lib/base/errors.ts";
import { createPartitionsRequest, createPartitionsResponse } from "../../../lib/protocol/messages/create_partitions.ts";
import { describeClusterRequest, describeClusterResponse } from "../../../lib/protocol/messages/describe_cluster.ts";
import { findCoordinatorRequest, findCoordinatorResponse } from "../../../lib/protocol/messages/find_coordinator.ts";
import { metadataRequest, metadataResponse } from "../../../lib/protocol/messages/metadata.ts";
import { produceRequest, produceResponse } from "../../../lib/protocol/messages/produce.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";
import { closedSize } from "../../../lib/storage/unopened_log.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { clusterTest } from "../../support/brokers/cluster_case.ts";
import { Load, type Metadata } from "../../support/brokers/cluster_load.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { type BrokerProcess, until } from "../../support/processes/broker_process.ts";
import { freePort } from "../../support/processes/ports.ts";

async function metadataAt(client: RawClient, topic: string): Promise<Metadata> {
  return await client.call(metadataRequest, metadataResponse, 12, {
    topics: [{ name: topic, topicId: ZERO_UUID }],
    allowAutoTopicCreation: false,
    includeTopicAuthorizedOperations: false,
  });
}

async function writeOnce(client: RawClient, topic: string, index: number): Promise<ErrorCode> {
  const records = buildBatch({ timestamp: Date.now(), records: [{ value: "once" }] });
  const { responses } = await client.call(produceRequest, produceResponse, 9, {
    acks: -1,
    timeoutMs: 10_000,
    topicData: [{ name: topic, topicId: ZERO_UUID, partitionData: [{ index, records }] }],
  });
  return responses[0].partitionResponses[0].errorCode as ErrorCode;
}

/** A new connection; null where nobody listens any more. */
async function connectIfThere({ port }: BrokerProcess): Promise<RawClient | null> {
  try {
    return await RawClient.connect(port);
  } catch {
    return null;
  }
}

clusterTest(
  "A stopping broker accepts connections until it leads nothing, and names the new leaders of its partitions",
  { brokerCount: 2 },
  async (cluster) => {
    const partitions = 40;
    await cluster.createTopic("orders", partitions);
    await cluster.spread("orders", cluster.brokers);
    const [staying, leaving] = cluster.brokers;
    for (const broker of cluster.brokers) {
      using client = await RawClient.connect(broker.port);
      // A broker that was still starting when the topic was created gets its half by moves.
      await until(async () => {
        const { topics, brokers } = await metadataAt(client, "orders");
        const mine = brokers.find(({ port }) => port === broker.port)!.nodeId;
        const led = topics[0].partitions.filter(({ leaderId }) => leaderId === mine);
        const codes = await Array.fromAsync(led, ({ partitionIndex }) => writeOnce(client, "orders", partitionIndex));
        return led.length === partitions / 2 && codes.every((code) => code === ErrorCode.NONE);
      }, "each broker to serve half of the partitions");
    }
    const ended = leaving.terminate();
    let lookedWhileMoving = 0;
    for (let client = await connectIfThere(leaving); client !== null; client = await connectIfThere(leaving)) {
      try {
        const { topics, brokers } = await metadataAt(client, "orders");
        const leavingId = brokers.find(({ port }) => port === leaving.port)?.nodeId;
        assert.ok(leavingId !== undefined, "it is among the brokers as long as it answers");
        const gone = topics[0].partitions.filter(({ leaderId }) => leaderId !== leavingId);
        assert.ok(gone.every(({ leaderId }) => leaderId >= 0));
        if (gone.length > partitions / 2 && gone.length < partitions) lookedWhileMoving++;
        const newest = gone.toSorted((a, b) => b.leaderEpoch - a.leaderEpoch)[0];
        const code = await writeOnce(client, "orders", newest.partitionIndex);
        assert.equal(code, ErrorCode.NOT_LEADER_OR_FOLLOWER, errorName(code));
        using other = await RawClient.connect(staying.port);
        await until(
          async () => await writeOnce(other, "orders", newest.partitionIndex) === ErrorCode.NONE,
          "who is named as the leader to lead",
        );
      } catch (error) {
        if (error instanceof assert.AssertionError) throw error;
        // The connection was closed: by now everything should be elsewhere.
      } finally {
        client.close();
      }
    }
    const { topics, brokers } = await cluster.metadata(["orders"], staying);
    const stayingId = brokers.find(({ port }) => port === staying.port)!.nodeId;
    assert.deepEqual(topics[0].partitions.filter(({ leaderId }) => leaderId !== stayingId), []);
    assert.ok(lookedWhileMoving > 0, "it was looked at while partitions moved");
    assert.equal(await ended, 0);
  },
);

clusterTest(
  "Brokers that are stopped together shut down cleanly, and the next start scans no log from its beginning",
  { brokerCount: 3, settings: { "health-listen": "127.0.0.1:0" } },
  async (cluster) => {
    await cluster.createTopic("orders", 6);
    await cluster.spread("orders", cluster.brokers);
    const loads = Array.from({ length: 6 }, (_, partition) => new Load(cluster, "orders", partition));
    for (const load of loads) await load.progress(10);
    const codes = await Promise.all(cluster.brokers.map((broker) => broker.terminate()));
    assert.deepEqual(codes, [0, 0, 0]);
    const sizes = await Promise.all(
      loads.map((_, index) => closedSize(realDisk, `${cluster.dataFolder}/orders/${index}`)),
    );
    await cluster.brokers[2].restart();
    for (const load of loads) await load.progress(5);
    for (const load of loads) await load.verify();
    const health = [...cluster.brokers[2].logs().matchAll(/"health":(\d+)/g)].at(-1)![1];
    const states = await partitionStates(`http://127.0.0.1:${health}`, null);
    assert.equal(states.length, 6);
    for (const { partition, why } of states) {
      // A partition that was being handed over may have records past its checkpoint.
      const [, scanned = 0] = /^it is assigned to this broker(?:, which recovered its last (\d+) bytes)?$/.exec(why)!;
      assert.ok(Number(scanned) < sizes[partition], `${why}, of ${sizes[partition]}`);
    }
  },
);

clusterTest(
  "Running brokers rewrite a lost assignment; if none was running, epochs continue from the segments",
  { brokerCount: 2 },
  async (cluster) => {
    await cluster.createTopic("orders", 4);
    await cluster.spread("orders", cluster.brokers);
    const loads = [0, 1, 2, 3].map((partition) => new Load(cluster, "orders", partition));
    for (const load of loads) await load.progress(5);
    const path = `${cluster.dataFolder}/__cluster/assignment.json`;
    const epochs = async () =>
      (await cluster.metadata(["orders"])).topics[0].partitions
        .toSorted((a, b) => a.partitionIndex - b.partitionIndex).map(({ leaderEpoch }) => leaderEpoch);
    const before = await epochs();
    await Deno.remove(path);
    await until(() => Deno.stat(path).then(() => true, () => false), "it to be there again");
    assert.deepEqual(await epochs(), before, "nobody has noticed");
    for (const load of loads) await load.progress(5);

    await Promise.all(cluster.brokers.map((broker) => broker.kill()));
    await Deno.remove(path);
    await Promise.all(cluster.brokers.map((broker) => broker.restart()));
    for (const load of loads) await load.progress(5, 60_000);
    for (const [partition, epoch] of (await epochs()).entries()) {
      assert.ok(epoch > before[partition], `the epoch of ${partition} was ${before[partition]} and is ${epoch}`);
    }
    for (const load of loads) await load.verify();
  },
);

const outsidePorts = [freePort(), freePort()];

clusterTest(
  "Every broker returns the addresses of the listener that the client uses",
  {
    brokerCount: 2,
    optionsOf: (index) => ({
      flags: [
        ...["--listen", `OUTSIDE=127.0.0.1:${outsidePorts[index]}`],
        ...["--advertise", `OUTSIDE=kaas-${index}.example.org:${9094 + index}`],
      ],
    }),
  },
  async (cluster) => {
    await until(async () => (await cluster.metadata([], cluster.brokers[0])).brokers.length === 2, "both to be known");
    await until(async () => (await cluster.metadata([], cluster.brokers[1])).brokers.length === 2, "both to be known");
    const inside = cluster.brokers.map(({ port }) => `127.0.0.1:${port}`);
    const outside = [0, 1].map((index) => `kaas-${index}.example.org:${9094 + index}`);
    const asked = [
      ...cluster.brokers.map(({ port }) => [port, inside]),
      ...outsidePorts.map((port) => [port, outside]),
    ];
    for (const [port, expected] of asked as [number, string[]][]) {
      using client = await RawClient.connect(port);
      const addresses = (brokers: readonly { host: string; port: number }[]) =>
        [...new Set(brokers.map(({ host, port }) => `${host}:${port}`))].sort();
      const metadata = await client.call(metadataRequest, metadataResponse, 12, {
        topics: [],
        allowAutoTopicCreation: false,
        includeTopicAuthorizedOperations: false,
      });
      assert.deepEqual(addresses(metadata.brokers), expected.toSorted());
      const described = await client.call(describeClusterRequest, describeClusterResponse, 0, {
        includeClusterAuthorizedOperations: false,
        includeFencedBrokers: false,
      });
      assert.deepEqual(addresses(described.brokers), expected.toSorted());
      await until(async () => {
        const { coordinators } = await client.call(findCoordinatorRequest, findCoordinatorResponse, 4, {
          key: "",
          keyType: 0,
          coordinatorKeys: Array.from({ length: 60 }, (_, i) => `group-${i}`),
        });
        const found = addresses(coordinators.filter(({ errorCode }) => errorCode === ErrorCode.NONE));
        assert.deepEqual(found.filter((address) => !expected.includes(address)), []);
        return found.length === 2;
      }, "coordinators at both brokers");
    }
  },
);

clusterTest(
  "Partitions that are added through one broker are spread over both, and take records",
  { brokerCount: 2 },
  async (cluster) => {
    await cluster.createTopic("orders", 1);
    using client = await RawClient.connect(cluster.brokers[0].port);
    const { results } = await client.call(createPartitionsRequest, createPartitionsResponse, 3, {
      topics: [{ name: "orders", count: 6, assignments: null }],
      timeoutMs: 10_000,
      validateOnly: false,
    });
    assert.equal(results[0].errorCode, ErrorCode.NONE);
    for (const broker of cluster.brokers) {
      const isKnown = async () => (await cluster.metadata(["orders"], broker)).topics[0].partitions.length === 6;
      await until(isKnown, "the new partitions");
    }
    await cluster.spread("orders", cluster.brokers);
    const loads = Array.from({ length: 6 }, (_, partition) => new Load(cluster, "orders", partition));
    for (const load of loads) await load.progress(3);
    for (const load of loads) await load.verify();
  },
);
