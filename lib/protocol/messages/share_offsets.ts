/**
 * The APIs for the offsets of share groups (KIP-932; lag: KIP-1226), and those with which kaas's brokers serve them.
 */

import { array, bool, bytes, int16, int32, int64, message, records, string, struct, uuid } from "../schema.ts";

const outcome = { errorCode: int16(), errorMessage: string().nullable().default(null) };
const position = { startOffset: int64(), leaderEpoch: int32() };
/** Beyond Kafka: the parts of the lag that no member can acquire now, in offsets. */
const inFlight = {
  locks: array(struct({ memberId: string(), count: int64() })).tagged(900, 0),
  delayed: int64().tagged(901, 0),
  /** Not yet written to the dead-letter topic. */
  deadLetters: int64().tagged(902, 0),
};

export const describeShareGroupOffsetsRequest = message(
  { name: "DescribeShareGroupOffsetsRequest", apiKey: 90, type: "request", versions: "0-1", flexible: "0+" },
  {
    groups: array(struct({
      groupId: string(),
      topics: array(struct({ topicName: string(), partitions: array(int32()) })).nullable(),
    })),
  },
);

export const describeShareGroupOffsetsResponse = message(
  { name: "DescribeShareGroupOffsetsResponse", apiKey: 90, type: "response", versions: "0-1", flexible: "0+" },
  {
    throttleTimeMs: int32(),
    groups: array(struct({
      groupId: string(),
      topics: array(struct({
        topicName: string(),
        topicId: uuid(),
        partitions: array(struct({
          partitionIndex: int32(),
          ...position,
          lag: int64().since(1).default(-1),
          ...outcome,
          ...inFlight,
        })),
      })),
      ...outcome,
    })),
  },
);

export const alterShareGroupOffsetsRequest = message(
  { name: "AlterShareGroupOffsetsRequest", apiKey: 91, type: "request", versions: "0", flexible: "0+" },
  {
    groupId: string(),
    topics: array(struct({
      topicName: string(),
      partitions: array(struct({ partitionIndex: int32(), startOffset: int64() })),
    })),
  },
);

export const alterShareGroupOffsetsResponse = message(
  { name: "AlterShareGroupOffsetsResponse", apiKey: 91, type: "response", versions: "0", flexible: "0+" },
  {
    throttleTimeMs: int32(),
    ...outcome,
    responses: array(struct({
      topicName: string(),
      topicId: uuid(),
      partitions: array(struct({ partitionIndex: int32(), ...outcome })),
    })),
  },
);

export const deleteShareGroupOffsetsRequest = message(
  { name: "DeleteShareGroupOffsetsRequest", apiKey: 92, type: "request", versions: "0", flexible: "0+" },
  {
    groupId: string(),
    topics: array(struct({ topicName: string() })),
  },
);

export const deleteShareGroupOffsetsResponse = message(
  { name: "DeleteShareGroupOffsetsResponse", apiKey: 92, type: "response", versions: "0", flexible: "0+" },
  {
    throttleTimeMs: int32(),
    ...outcome,
    responses: array(struct({ topicName: string(), topicId: uuid(), ...outcome })),
  },
);

/** From a group's coordinator to the leader of partitions. */
export const shareStateRequest = message(
  { name: "ShareStateRequest", apiKey: 930, type: "request", versions: "0", flexible: "0+" },
  {
    groupId: string(),
    coordinatorId: int32(),
    /** Whom new state is charged to, in UTF-8. */
    client: bytes(),
    /** Whether to set the start offsets first. A negative one removes the state. */
    resets: bool(),
    partitions: array(struct({ topicId: uuid(), partition: int32(), startOffset: int64() })),
  },
);

export const shareStateResponse = message(
  { name: "ShareStateResponse", apiKey: 930, type: "response", versions: "0", flexible: "0+" },
  {
    errorCode: int16(),
    /** In the order of the request. Offset and lag are -1 without state. */
    results: array(struct({ errorCode: int16(), ...position, lag: int64(), ...inFlight })),
  },
);

/** From a leader to a group's coordinator, once, before the group gets state in a partition. */
export const verifyShareTopicRequest = message(
  { name: "VerifyShareTopicRequest", apiKey: 931, type: "request", versions: "0", flexible: "0+" },
  {
    groupId: string(),
    topic: string(),
  },
);

export const verifyShareTopicResponse = message(
  { name: "VerifyShareTopicResponse", apiKey: 931, type: "response", versions: "0", flexible: "0+" },
  {
    errorCode: int16(),
    // The topic's id and partition count when the group first used it. Empty if they are not known.
    initialPartitions: array(struct({ topicId: uuid(), partitionCount: int32() })).tagged(0, 0),
  },
);

/** To the leader of a partition of a dead-letter topic, which answers when the batch is synced. */
export const appendDeadLettersRequest = message(
  { name: "AppendDeadLettersRequest", apiKey: 932, type: "request", versions: "0", flexible: "0+" },
  {
    topicId: uuid(),
    partition: int32(),
    batch: records(),
  },
);

export const appendDeadLettersResponse = message(
  { name: "AppendDeadLettersResponse", apiKey: 932, type: "response", versions: "0", flexible: "0+" },
  {
    ...outcome,
  },
);
