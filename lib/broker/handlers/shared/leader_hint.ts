/** Leader hints in error responses, which save the client a Metadata request (KIP-951). */
import { ErrorCode } from "../../../base/errors.ts";
import type { RequestContext } from "../../../network/server/handler.ts";
import type { ReadablePartition } from "../../partitions/readable_partition.ts";
import type { Broker } from "./served_broker.ts";
import { brokerAddresses } from "./topic_metadata.ts";

/** A partition's part of a Produce or Fetch response. */
export interface ResponseWithLeader {
  readonly currentLeader: { readonly leaderId: number; readonly leaderEpoch: number };
}

interface NodeEndpoint {
  nodeId: number;
  host: string;
  port: number;
  rack: string | null;
}

/** Returns the current leader; -1 if it is unknown, or is this broker and the partition is closed. */
export function currentLeader(
  { cluster, nodeId }: Pick<Broker, "cluster" | "nodeId">,
  { topic, index, state }: Pick<ReadablePartition, "topic" | "index" | "state">,
): { leaderId: number; leaderEpoch: number } {
  const leadership = cluster.leadershipOf(topic, index);
  if (leadership === null || (leadership.nodeId === nodeId && state === "closed")) {
    return { leaderId: -1, leaderEpoch: -1 };
  }
  return { leaderId: leadership.nodeId, leaderEpoch: leadership.leaderEpoch };
}

/** Returns the error for a partition that this broker does not lead, depending on whether it exists. */
export function notLeaderError({ topics }: Pick<Broker, "topics">, topic: string, index: number): ErrorCode {
  const partitionCount = topics.readable.get(topic)?.partitionCount ?? 0;
  return index >= 0 && index < partitionCount ? ErrorCode.NOT_LEADER_OR_FOLLOWER : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
}

/** Replaces KAFKA_STORAGE_ERROR for request versions before KIP-112, whose clients would not retry it. */
export function withoutStorageError(errorCode: ErrorCode): ErrorCode {
  return errorCode === ErrorCode.KAFKA_STORAGE_ERROR ? ErrorCode.NOT_LEADER_OR_FOLLOWER : errorCode;
}

/** Returns the addresses of the leaders named in a response, for the request's listener. */
export function nodeEndpoints(
  broker: Pick<Broker, "cluster">,
  context: RequestContext,
  parts: Iterable<ResponseWithLeader>,
): NodeEndpoint[] {
  let named: Set<number> | null = null;
  for (const { currentLeader } of parts) {
    if (currentLeader.leaderId >= 0) (named ??= new Set()).add(currentLeader.leaderId);
  }
  if (named === null) return [];
  const leaders = named;
  return brokerAddresses(broker, context).filter(({ nodeId }) => leaders.has(nodeId));
}

/**
 * Compares the client's leader epoch with the current one (KIP-320). Returns FENCED_LEADER_EPOCH if the client is
 * behind, UNKNOWN_LEADER_EPOCH if this broker is, and otherwise NONE. −1 skips the check.
 */
export function checkLeaderEpoch(partition: ReadablePartition, currentLeaderEpoch: number): ErrorCode {
  if (currentLeaderEpoch === -1 || currentLeaderEpoch === partition.leaderEpoch) return ErrorCode.NONE;
  return currentLeaderEpoch < partition.leaderEpoch ? ErrorCode.FENCED_LEADER_EPOCH : ErrorCode.UNKNOWN_LEADER_EPOCH;
}
