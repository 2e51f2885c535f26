/** Reads cluster information over the Kafka protocol. Values that only the report of kaas has may be null. */

import { ErrorCode } from "../../base/errors.ts";
import { formatAddress } from "../../base/ip_address.ts";
import type { Placement } from "../../cluster/controller/placement.ts";
import { type BrokerRow, REPORT_KEY, type ReportEntry } from "../../cluster/membership/cluster_report.ts";
import { brokerIdOf } from "../../cluster/membership/worker_ids.ts";
import { BrokerRefusal, requireSuccess } from "../../network/client/broker_refusal.ts";
import type { ClusterClient } from "../../network/client/cluster_client.ts";
import { partitionKey } from "../../partition_state.ts";
import { describeClusterRequest, describeClusterResponse } from "../../protocol/messages/describe_cluster.ts";
import { describeConfigsRequest, describeConfigsResponse } from "../../protocol/messages/describe_configs.ts";
import {
  listPartitionReassignmentsRequest,
  listPartitionReassignmentsResponse,
} from "../../protocol/messages/list_partition_reassignments.ts";
import { unregisterBrokerRequest, unregisterBrokerResponse } from "../../protocol/messages/unregister_broker.ts";
import { call } from "./call.ts";
import { type ClusterSummary, countBrokers, type PartitionRow } from "./cluster_rows.ts";
import { ResourceType } from "./configs.ts";

/** Returns all partitions, sorted by topic and index. @throws {CommandFailure} */
export async function servedPartitions(client: ClusterClient): Promise<PartitionRow[]> {
  // The partitions of the internal topic are coordinator shards.
  const topics = (await client.metadata(null)).topics.filter(({ isInternal }) => !isInternal);
  const moves = await movesOf(client);
  const choices = (await reportOf(client)).flatMap(({ chosen }) => chosen ?? []);
  const chosen = new Map(choices.map(({ topic, partition, nodeId }) => [partitionKey({ topic, partition }), nodeId]));
  return topics.toSorted((a, b) => (a.name ?? "") < (b.name ?? "") ? -1 : 1).flatMap(({ name, partitions }) =>
    partitions.toSorted((a, b) => a.partitionIndex - b.partitionIndex).map((one) => ({
      topic: name ?? "",
      partition: one.partitionIndex,
      leader: one.leaderId < 0 ? null : one.leaderId,
      leaderEpoch: one.leaderEpoch,
      movesTo: moves.get(partitionKey({ topic: name!, partition: one.partitionIndex })) ?? null,
      chosen: chosen.get(partitionKey({ topic: name!, partition: one.partitionIndex })) ?? null,
    }))
  );
}

/** Returns the brokers; without a report, only the live ones. @throws {CommandFailure} */
export async function servedBrokers(client: ClusterClient): Promise<BrokerRow[]> {
  const reported = (await reportOf(client)).flatMap(({ broker }) => broker ?? []);
  if (reported.length > 0) return reported;
  const partitions = await servedPartitions(client);
  const { brokers, errorCode, errorMessage } = await describe(client);
  if (errorCode !== 0) throw new BrokerRefusal("cluster", errorCode, errorMessage);
  return brokers.toSorted((a, b) => a.brokerId - b.brokerId).map(({ brokerId, host, port }) => ({
    nodeId: brokerId,
    state: "up" as const,
    draining: null,
    brokerEpoch: null,
    partitions: partitions.filter(({ leader }) => leader === brokerId).length,
    coordinators: null,
    host,
    addresses: [formatAddress({ host, port })],
    health: null,
  }));
}

/** @throws {CommandFailure} */
export async function servedSummary(client: ClusterClient): Promise<ClusterSummary> {
  const partitions = await servedPartitions(client);
  const { brokers, controllerId, clusterId, errorCode, errorMessage } = await describe(client);
  if (errorCode !== 0) throw new BrokerRefusal("cluster", errorCode, errorMessage);
  const report = await reportOf(client);
  const known = report.flatMap(({ broker }) => broker ?? []);
  const up = new Set(brokers.map(({ brokerId }) => brokerIdOf(brokerId))).size;
  return {
    source: clusterId,
    controller: controllerId < 0 ? null : `kaas-${controllerId}`,
    controllerEpoch: null,
    assignmentVersion: null,
    ...report.find(({ assignment }) => assignment)?.assignment,
    brokers: known.length === 0 ? { up, known: up, draining: null } : countBrokers(known),
    topics: new Set(partitions.map(({ topic }) => topic)).size,
    partitions: partitions.length,
    moving: partitions.filter(({ movesTo }) => movesTo !== null).length,
    withoutLiveLeader: partitions.filter(({ leader }) => leader === null).length,
  };
}

/** Drains and rebalances through any broker. */
export function servedPlacement(client: ClusterClient): Placement {
  return {
    drain: (params) => call(client, "DrainBroker", params, { subject: `broker ${params.nodeId}` }),
    rebalance: (params) => call(client, "Rebalance", params, { subject: "cluster" }),
  };
}

/** Empty if the broker is Apache Kafka, or the user may not describe the cluster's settings. */
async function reportOf(client: ClusterClient): Promise<ReportEntry[]> {
  const { results } = await client.any(describeConfigsRequest, describeConfigsResponse, {
    resources: [{ resourceType: ResourceType.broker, resourceName: "", configurationKeys: [REPORT_KEY] }],
    includeSynonyms: false,
    includeDocumentation: false,
  });
  return results[0].configs.map(({ value }) => JSON.parse(value ?? "{}"));
}

function describe(client: ClusterClient) {
  return client.any(describeClusterRequest, describeClusterResponse, {
    includeClusterAuthorizedOperations: false,
    endpointType: 1,
    includeFencedBrokers: false,
  });
}

/** Returns the target broker of each moving partition, by `TOPIC/PARTITION`. */
async function movesOf(client: ClusterClient): Promise<Map<string, number>> {
  const reply = await client.controller(listPartitionReassignmentsRequest, listPartitionReassignmentsResponse, {
    timeoutMs: client.timeoutMs,
    topics: null,
  });
  if (reply.errorCode === ErrorCode.CLUSTER_AUTHORIZATION_FAILED) return new Map();
  if (reply.errorCode !== 0) throw new BrokerRefusal("moves", reply.errorCode, reply.errorMessage);
  return new Map(
    reply.topics.flatMap(({ name, partitions }) =>
      partitions.flatMap(({ partitionIndex, addingReplicas }): [string, number][] =>
        addingReplicas.length === 0
          ? []
          : [[partitionKey({ topic: name, partition: partitionIndex }), addingReplicas[0]]]
      )
    ),
  );
}

/** Removes the record of a broker that does not run. @throws {BrokerRefusal} */
export async function forgetBroker(client: ClusterClient, brokerId: number): Promise<void> {
  requireSuccess(
    `broker ${brokerId}`,
    await client.any(unregisterBrokerRequest, unregisterBrokerResponse, { brokerId }),
    "Alter",
  );
}
