/**
 * DescribeQuorum (KIP-595).
 *
 * v1 timestamps (KIP-836) · v2 error messages, directory ids and endpoints (KIP-853).
 */

import { array, int16, int32, int64, message, string, struct, uint16, uuid, ZERO_UUID } from "../schema.ts";

const replicas = array(struct({
  replicaId: int32(),
  replicaDirectoryId: uuid().since(2).default(ZERO_UUID),
  logEndOffset: int64(),
  lastFetchTimestamp: int64().since(1).default(-1),
  lastCaughtUpTimestamp: int64().since(1).default(-1),
}));

export const describeQuorumRequest = message(
  { name: "DescribeQuorumRequest", apiKey: 55, type: "request", versions: "0-2", flexible: "0+" },
  { topics: array(struct({ topicName: string(), partitions: array(struct({ partitionIndex: int32() })) })) },
);

export const describeQuorumResponse = message(
  { name: "DescribeQuorumResponse", apiKey: 55, type: "response", versions: "0-2", flexible: "0+" },
  {
    errorCode: int16(),
    errorMessage: string().since(2).nullable(2),
    topics: array(struct({
      topicName: string(),
      partitions: array(struct({
        partitionIndex: int32(),
        errorCode: int16(),
        errorMessage: string().since(2).nullable(2),
        leaderId: int32(),
        leaderEpoch: int32(),
        highWatermark: int64(),
        currentVoters: replicas,
        observers: replicas,
      })),
    })),
    nodes: array(struct({
      nodeId: int32(),
      listeners: array(struct({ name: string(), host: string(), port: uint16() })),
    })).since(2),
  },
);
