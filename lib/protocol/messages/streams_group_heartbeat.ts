/**
 * StreamsGroupHeartbeat (KIP-1071): joining, staying in and leaving a streams group. Null fields are unchanged.
 *
 * v1 the broker can ask for a description of the topology (KIP-1331), and report missing client tags.
 */

import { array, bool, int16, int32, int64, int8, message, string, struct } from "../schema.ts";
import { endpointStruct, keyValues, taskIds, taskOffsetSums, topologyStruct } from "../streams_structs.ts";

const tasks = taskIds.nullable().default(null);
const partitions = array(struct({ topic: string(), partitions: array(int32()) }));

export const streamsGroupHeartbeatRequest = message(
  { name: "StreamsGroupHeartbeatRequest", apiKey: 88, type: "request", versions: "0-1", flexible: "0+" },
  {
    groupId: string(),
    memberId: string(),
    memberEpoch: int32(),
    endpointInformationEpoch: int32(),
    instanceId: string().nullable().default(null),
    rackId: string().nullable().default(null),
    rebalanceTimeoutMs: int32().default(-1),
    topology: topologyStruct.nullable().default(null),
    activeTasks: tasks,
    standbyTasks: tasks,
    warmupTasks: tasks,
    processId: string().nullable().default(null),
    userEndpoint: endpointStruct.nullable().default(null),
    clientTags: keyValues.nullable().default(null),
    taskOffsets: taskOffsetSums.nullable().default(null),
    taskEndOffsets: taskOffsetSums.nullable().default(null),
    shutdownApplication: bool().default(false),
  },
);

export const streamsGroupHeartbeatResponse = message(
  { name: "StreamsGroupHeartbeatResponse", apiKey: 88, type: "response", versions: "0-1", flexible: "0+" },
  {
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string().nullable().default(null),
    memberId: string(),
    memberEpoch: int32(),
    heartbeatIntervalMs: int32().default(0),
    acceptableRecoveryLagLegacy: int32().until(0),
    taskOffsetIntervalMs: int32().default(0),
    acceptableRecoveryLag: int64().since(1).default(-1),
    status: array(struct({ statusCode: int8(), statusDetail: string() })).nullable(),
    activeTasks: tasks,
    standbyTasks: tasks,
    warmupTasks: tasks,
    topologyDescriptionRequired: bool().since(1).default(false),
    endpointInformationEpoch: int32().default(0),
    partitionsByUserEndpoint: array(struct({
      userEndpoint: endpointStruct,
      activePartitions: partitions,
      standbyPartitions: partitions,
    })).nullable().default(null),
  },
);
