/**
 * The records of `__consumer_offsets`. A key starts with its record type, and a value with its version, both int16.
 * Only the versions that kaas writes are declared.
 */

import { array, bytes, int32, int64, int64Exact, int8, message, type Shape, string, struct, uuid } from "./schema.ts";

/** Declares a record of an internal log. */
export function recordSchema<S extends Shape>(name: string, versions: string, flexible: string, shape: S) {
  return message({ name, apiKey: -1, type: "data", versions, flexible }, shape);
}

/** Types from 3 on describe consumer-protocol groups (KIP-848). */
export const RecordType = {
  OFFSET_COMMIT: 1,
  GROUP_METADATA: 2,
  CONSUMER_GROUP: 3,
  MEMBER_METADATA: 5,
  TARGET_ASSIGNMENT: 7,
  CURRENT_ASSIGNMENT: 8,
} as const;

export const offsetCommitValue = recordSchema("OffsetCommitValue", "1-3", "none", {
  offset: int64Exact(),
  leaderEpoch: int32().since(3),
  metadata: string(),
  committedAtMs: int64(),
  expiresAtMs: int64().until(1),
});

export const groupMetadataValue = recordSchema("GroupMetadataValue", "3", "none", {
  protocolType: string(),
  generationId: int32(),
  protocolName: string().nullable(),
  leaderId: string().nullable(),
  stateSinceMs: int64(),
  members: array(struct({
    memberId: string(),
    instanceId: string().nullable(),
    clientId: string(),
    clientHost: string(),
    rebalanceTimeoutMs: int32(),
    sessionTimeoutMs: int32(),
    subscription: bytes(),
    assignment: bytes(),
  })),
});

export const consumerGroupValue = recordSchema("ConsumerGroupMetadataValue", "0", "0+", { epoch: int32() });

export const memberMetadataValue = recordSchema("ConsumerGroupMemberMetadataValue", "0", "0+", {
  instanceId: string().nullable(),
  rackId: string().nullable(),
  clientId: string(),
  clientHost: string(),
  topicNames: array(string()),
  regex: string().nullable(),
  rebalanceTimeoutMs: int32(),
  assignor: string().nullable(),
});

export const topicPartitions = () => array(struct({ topicId: uuid(), partitions: array(int32()) }));

export const targetAssignmentValue = recordSchema("ConsumerGroupTargetAssignmentMemberValue", "0", "0+", {
  target: topicPartitions(),
});

export const currentAssignmentValue = recordSchema("ConsumerGroupCurrentMemberAssignmentValue", "0", "0+", {
  epoch: int32(),
  previousEpoch: int32(),
  state: int8(),
  assigned: topicPartitions(),
  revoking: topicPartitions(),
});
