/** Replica lists, as tools that manage topics see them. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import {
  alterPartitionReassignmentsRequest,
  alterPartitionReassignmentsResponse,
} from "../../../lib/protocol/messages/alter_partition_reassignments.ts";
import { describeLogDirsRequest, describeLogDirsResponse } from "../../../lib/protocol/messages/describe_log_dirs.ts";
import { metadataRequest, metadataResponse } from "../../../lib/protocol/messages/metadata.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";
import { clusterTest } from "../../support/brokers/cluster_case.ts";
import { askAny, Load, promptBalancing } from "../../support/brokers/cluster_load.ts";
import { type Loose, LooseClient } from "../../support/clients/loose_client.ts";
import { adminText } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";

clusterTest(
  "The requested replication factor is reported, whichever broker leads or is unregistered",
  { brokerCount: 3, settings: promptBalancing },
  async (cluster) => {
    const [first, , third] = cluster.brokers;
    const partitions = async () => (await cluster.metadata(["t"], first)).topics[0].partitions;
    const lists = async () => (await partitions()).map(({ replicaNodes }) => replicaNodes);
    const becomes = (wanted: RegExp) =>
      until(async () => {
        const [one] = await partitions();
        return wanted.test(
          `${one.leaderId} of ${one.replicaNodes}, in sync ${one.isrNodes}, offline ${one.offlineReplicas}`,
        );
      }, wanted.source);
    await until(async () => (await cluster.metadata([], first)).brokers.length === 3, "three brokers");
    const { brokers } = await cluster.metadata([], first);
    const [a, b, c] = cluster.brokers.map(({ port }) => brokers.find((one) => one.port === port)!.nodeId);
    const reassign = async (replicas: number[], allowReplicationFactorChange = true) => {
      const { responses } = await askAny(
        [first],
        alterPartitionReassignmentsRequest,
        alterPartitionReassignmentsResponse,
        1,
        {
          timeoutMs: 10_000,
          allowReplicationFactorChange,
          topics: [{ name: "t", partitions: [{ partitionIndex: 0, replicas }] }],
        },
      );
      return responses[0].partitions[0].errorCode;
    };

    await adminText("topics create t --partitions 2 --replication-factor 2 --config min.insync.replicas=3", first);
    assert.match(await adminText("topics describe t", first), /REPLICAS\n.* \d+,\d+\n[^]*one copy/);
    const load = new Load(cluster, "t", 0);
    assert.equal(await reassign([c, a, b], false), ErrorCode.INVALID_REPLICATION_FACTOR);
    assert.equal(await reassign([c, c]), ErrorCode.INVALID_REPLICA_ASSIGNMENT);
    assert.equal(await reassign([c, a, b]), ErrorCode.NONE);
    const healthy = new RegExp(`^${c} of ${[c, a, b]}, in sync ${[c, a, b]}, offline $`);
    await becomes(healthy);
    await adminText("topics alter t --partitions 3", first);
    const before = await lists();
    assert.deepEqual(before.map(({ length }) => length), [3, 2, 3]);

    await third.terminate();
    await becomes(new RegExp(`^(${a}|${b}) of ${[c, a, b]}, in sync ${[a, b]}, offline ${c}$`));
    const old = await askAny([first], metadataRequest, metadataResponse, 0, {
      topics: [{ name: "t", topicId: ZERO_UUID }],
      includeTopicAuthorizedOperations: false,
    });
    assert.deepEqual(old.topics[0].partitions[0].replicaNodes, [a, b]);
    await load.progress(5);
    await third.restart();
    await becomes(healthy);
    assert.deepEqual(await lists(), before);
    await until(async () => {
      const replies = await Promise.all(
        cluster.brokers.map((one) =>
          askAny([one], describeLogDirsRequest, describeLogDirsResponse, 4, { topics: null })
        ),
      );
      return replies.flatMap(({ results }) => results[0].topics).flatMap((one) => one.partitions).length === 3;
    }, "each partition to be measured once");

    assert.equal(await reassign([b]), ErrorCode.NONE);
    await becomes(new RegExp(`^${b} of ${b}, in sync ${b},`));

    using client = await LooseClient.connect(first.port);
    const asked = { topics: [{ topicName: "__cluster_metadata", partitions: [{}] }] };
    await until(async () => {
      const { currentVoters, observers, highWatermark } =
        (await client.call("DescribeQuorum", asked)).topics[0].partitions[0];
      return [...currentVoters, ...observers].filter((one) => one.logEndOffset === highWatermark).length === 3;
    }, "the quorum to show that all brokers have the assignment");
    const unregister = async () => (await client.call("UnregisterBroker", { brokerId: c })).errorCode;
    const isFenced = async () =>
      (await client.call("DescribeCluster", { includeFencedBrokers: true })).brokers
        .find((one: Loose) => one.brokerId === c)?.isFenced;
    assert.equal(await unregister(), ErrorCode.INVALID_REQUEST, "it is running");
    assert.equal(await reassign([b, c]), ErrorCode.NONE);
    await third.kill();
    await until(
      async () => await isFenced() === true && await unregister() === ErrorCode.NONE,
      "the dead broker to be unregistered",
    );
    await becomes(new RegExp(`^${b} of ${[b, a]}, in sync ${[b, a]}, offline $`));
    await until(async () => await isFenced() === undefined, "the broker to be forgotten");
    assert.equal(await unregister(), ErrorCode.BROKER_ID_NOT_REGISTERED);
    await third.restart();
    await until(async () => await isFenced() === false, "the broker to register again");
    await load.verify();
  },
);
