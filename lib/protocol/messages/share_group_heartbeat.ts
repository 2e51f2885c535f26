/** ShareGroupHeartbeat (KIP-932): joining, staying in and leaving a share group. Null fields are unchanged. */

import { array, int16, int32, message, string, struct, uuid } from "../schema.ts";

const topicPartitions = () => array(struct({ topicId: uuid(), partitions: array(int32()) }));

export const shareGroupHeartbeatRequest = message(
  { name: "ShareGroupHeartbeatRequest", apiKey: 76, type: "request", versions: "1", flexible: "0+" },
  {
    groupId: string(),
    memberId: string(),
    memberEpoch: int32(),
    rackId: string().nullable().default(null),
    subscribedTopicNames: array(string()).nullable().default(null),
  },
);

export const shareGroupHeartbeatResponse = message(
  { name: "ShareGroupHeartbeatResponse", apiKey: 76, type: "response", versions: "1", flexible: "0+" },
  {
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string().nullable().default(null),
    memberId: string().nullable().default(null),
    memberEpoch: int32(),
    heartbeatIntervalMs: int32(),
    assignment: struct({ topicPartitions: topicPartitions() }).nullable().default(null),
  },
);
