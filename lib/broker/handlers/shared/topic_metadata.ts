/**
 * Partition leaders and broker addresses as reported to clients. Shared by Metadata, DescribeTopicPartitions,
 * DescribeCluster and FindCoordinator, so that they agree. Addresses are those advertised for the request's listener.
 */

import { ErrorCode } from "../../../base/errors.ts";
import type { Topic } from "../../../cluster/topics/topic_registry.ts";
import type { RequestContext } from "../../../network/server/handler.ts";
import { replicasOf } from "../../partitions/leadership/assignment_view.ts";
import type { BrokerAddress } from "../../partitions/leadership/cluster_view.ts";
import type { Broker } from "./served_broker.ts";

/** Returns the listed brokers, with their addresses for the request's listener. */
export function brokerAddresses(
  { cluster }: Pick<Broker, "cluster">,
  { listener }: Pick<RequestContext, "listener">,
): BrokerAddress[] {
  return cluster.addresses(listener.name).filter(({ nodeId }) => cluster.isListed(nodeId));
}

/** A partition's leader and replicas. `leaderId` is -1 only together with an error. */
export interface PartitionLeadership {
  readonly partitionIndex: number;
  readonly errorCode: ErrorCode;
  readonly leaderId: number;
  readonly leaderEpoch: number;
  readonly replicaNodes: readonly number[];
  readonly isrNodes: number[];
  readonly offlineReplicas: number[];
}

/** Returns the leader and replicas of a partition. Every listed replica is in sync: there is one copy. */
export function partitionMetadata(
  { cluster, nodeId }: Pick<Broker, "cluster" | "nodeId">,
  topic: Pick<Topic, "name">,
  index: number,
): PartitionLeadership {
  const leadership = cluster.leadershipOf(topic.name, index);
  const replicaNodes = leadership === null ? [nodeId] : replicasOf(leadership);
  const isrNodes = leadership === null ? [] : replicaNodes.filter((id) => cluster.isListed(id));
  const isLed = leadership !== null && cluster.isAlive(leadership.nodeId);
  return {
    partitionIndex: index,
    errorCode: isLed ? ErrorCode.NONE : ErrorCode.LEADER_NOT_AVAILABLE,
    leaderId: isLed ? leadership.nodeId : -1,
    leaderEpoch: isLed ? leadership.leaderEpoch : -1,
    replicaNodes,
    isrNodes,
    offlineReplicas: replicaNodes.filter((id) => !isrNodes.includes(id)),
  };
}
