/** The records of Kafka's internal logs that an import reads. Tagged fields that it does not need are left out. */

import { decodeIgnoringTrailing, MalformedFrame } from "../../../protocol/codec.ts";
import { recordSchema } from "../../../protocol/offsets_topic_schemas.ts";
import {
  array,
  int16,
  int32,
  int64,
  int64Exact,
  int8,
  type Message,
  string,
  struct,
  uuid,
} from "../../../protocol/schema.ts";
import { ImportError } from "../outcome.ts";

/** Decodes a record from byte `start` on. @throws {ImportError} if its version is unknown or it is malformed */
export function decodeRecord<Value>(
  schema: Message<Value, unknown>,
  version: number,
  bytes: Uint8Array,
  start: number,
) {
  if (!schema.hasVersion(version)) throw new ImportError(`version ${version} of Kafka's ${schema.name} is not known`);
  try {
    return decodeIgnoringTrailing(schema, version, bytes, start);
  } catch (error) {
    throw error instanceof MalformedFrame ? new ImportError(error.message) : error;
  }
}

export const topicRecord = recordSchema("TopicRecord", "0", "0+", { name: string(), topicId: uuid() });

export const removeTopicRecord = recordSchema("RemoveTopicRecord", "0", "0+", { topicId: uuid() });

export const partitionRecord = recordSchema("PartitionRecord", "0-2", "0+", {
  partition: int32(),
  topicId: uuid(),
  replicas: array(int32()),
  isr: array(int32()),
  removing: array(int32()),
  adding: array(int32()),
  leader: int32(),
  leaderEpoch: int32(),
  partitionEpoch: int32(),
  directories: array(uuid()).since(1),
});

export const SAME_LEADER = -2;

export const partitionChangeRecord = recordSchema("PartitionChangeRecord", "0-2", "0+", {
  partition: int32(),
  topicId: uuid(),
  leader: int32().default(SAME_LEADER).tagged(1, 0),
  replicas: array(int32()).nullable().default(null).tagged(2, 0),
});

export const configRecord = recordSchema("ConfigRecord", "0", "0+", {
  resourceType: int8(),
  resource: string(),
  name: string(),
  value: string().nullable(),
});

export const aclRecord = recordSchema("AccessControlEntryRecord", "0", "0+", {
  id: uuid(),
  resourceType: int8(),
  resourceName: string(),
  patternType: int8(),
  principal: string(),
  host: string(),
  operation: int8(),
  permissionType: int8(),
});

export const removeAclRecord = recordSchema("RemoveAccessControlEntryRecord", "0", "0+", { id: uuid() });

export const commitKey = recordSchema("OffsetCommitKey", "0-1", "none", {
  groupId: string(),
  topic: string(),
  partition: int32(),
});

export const commitValue = recordSchema("OffsetCommitValue", "0-4", "4+", {
  offset: int64Exact(),
  leaderEpoch: int32().since(3),
  metadata: string(),
  committedAtMs: int64(),
});

export const transactionValue = recordSchema("TransactionLogValue", "0-1", "1+", {
  producerId: int64(),
  producerEpoch: int16(),
  timeoutMs: int32(),
  status: int8(),
  partitions: array(struct({ topic: string(), partitions: array(int32()) })).nullable(),
  updatedAtMs: int64(),
  startedAtMs: int64(),
});
