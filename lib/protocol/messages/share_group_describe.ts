/** ShareGroupDescribe (KIP-932). */

import { array, bool, int16, int32, message, string, struct, uuid } from "../schema.ts";

/** The value of an authorized operations field that was not requested. */
const AUTHORIZED_OPERATIONS_OMITTED = -2147483648;

const assignment = () =>
  struct({
    topicPartitions: array(struct({ topicId: uuid(), topicName: string(), partitions: array(int32()) })),
  });

export const shareGroupDescribeRequest = message(
  { name: "ShareGroupDescribeRequest", apiKey: 77, type: "request", versions: "1", flexible: "0+" },
  {
    groupIds: array(string()),
    includeAuthorizedOperations: bool(),
  },
);

export const shareGroupDescribeResponse = message(
  { name: "ShareGroupDescribeResponse", apiKey: 77, type: "response", versions: "1", flexible: "0+" },
  {
    throttleTimeMs: int32(),
    groups: array(struct({
      errorCode: int16(),
      errorMessage: string().nullable().default(null),
      groupId: string(),
      groupState: string(),
      groupEpoch: int32(),
      assignmentEpoch: int32(),
      assignorName: string(),
      members: array(struct({
        memberId: string(),
        rackId: string().nullable().default(null),
        memberEpoch: int32(),
        clientId: string(),
        clientHost: string(),
        subscribedTopicNames: array(string()),
        assignment: assignment(),
      })),
      authorizedOperations: int32().default(AUTHORIZED_OPERATIONS_OMITTED),
    })),
  },
);
