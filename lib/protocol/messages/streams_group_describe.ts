/**
 * StreamsGroupDescribe (KIP-1071).
 *
 * v1 the description of the topology (KIP-1331), and the assignor (KIP-1357).
 */

import { array, bool, int16, int32, int8, message, string, struct } from "../schema.ts";
import {
  endpointStruct,
  internalTopics,
  keyValues,
  taskIds,
  taskOffsetSums,
  topologyDescriptionStruct,
} from "../streams_structs.ts";

const assignment = struct({ activeTasks: taskIds, standbyTasks: taskIds, warmupTasks: taskIds });

export const streamsGroupDescribeRequest = message(
  { name: "StreamsGroupDescribeRequest", apiKey: 89, type: "request", versions: "0-1", flexible: "0+" },
  {
    groupIds: array(string()),
    includeAuthorizedOperations: bool(),
    includeTopologyDescription: bool().since(1).default(false),
  },
);

export const streamsGroupDescribeResponse = message(
  { name: "StreamsGroupDescribeResponse", apiKey: 89, type: "response", versions: "0-1", flexible: "0+" },
  {
    throttleTimeMs: int32(),
    groups: array(struct({
      errorCode: int16(),
      errorMessage: string().nullable().default(null),
      groupId: string(),
      groupState: string(),
      groupEpoch: int32(),
      assignmentEpoch: int32(),
      topology: struct({
        epoch: int32(),
        subtopologies: array(struct({
          subtopologyId: string(),
          sourceTopics: array(string()),
          repartitionSinkTopics: array(string()),
          stateChangelogTopics: internalTopics,
          repartitionSourceTopics: internalTopics,
        })).nullable().default(null),
      }).nullable().default(null),
      members: array(struct({
        memberId: string(),
        memberEpoch: int32(),
        instanceId: string().nullable().default(null),
        rackId: string().nullable().default(null),
        clientId: string(),
        clientHost: string(),
        topologyEpoch: int32(),
        processId: string(),
        userEndpoint: endpointStruct.nullable().default(null),
        clientTags: keyValues,
        taskOffsets: taskOffsetSums,
        taskEndOffsets: taskOffsetSums,
        assignment,
        targetAssignment: assignment,
        isClassic: bool(),
      })),
      authorizedOperations: int32().default(-2147483648),
      topologyDescription: topologyDescriptionStruct.since(1).nullable(1).default(null),
      topologyDescriptionStatus: int8().since(1).default(0),
      assignorName: string().since(1).nullable(1).default(null),
    })),
  },
);
