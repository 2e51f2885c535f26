/** Moves a partition of a benchmark. */

import {
  alterPartitionReassignmentsRequest,
  alterPartitionReassignmentsResponse,
} from "../../lib/protocol/messages/alter_partition_reassignments.ts";
import { RawClient } from "../../tests/support/clients/raw_client.ts";
import type { ClusterMember } from "./brokers.ts";

/** Asks for partition 0 of a topic to move. */
export async function moveTo({ port }: ClusterMember, topic: string, nodeId: number): Promise<void> {
  using client = await RawClient.connect(port);
  const { responses } = await client.call(alterPartitionReassignmentsRequest, alterPartitionReassignmentsResponse, 0, {
    timeoutMs: 5000,
    topics: [{ name: topic, partitions: [{ partitionIndex: 0, replicas: [nodeId] }] }],
  });
  const { errorCode, errorMessage } = responses[0].partitions[0];
  if (errorCode !== 0) throw new Error(`${topic} cannot be moved: ${errorMessage}`);
}
