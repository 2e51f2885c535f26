/** ListPartitionReassignments: the partitions that are moving away from a broker that is no longer their replica. */

import { ErrorCode } from "../../../base/errors.ts";
import {
  listPartitionReassignmentsRequest,
  listPartitionReassignmentsResponse,
} from "../../../protocol/messages/list_partition_reassignments.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { reassignedTo } from "../../partitions/leadership/assignment_view.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";

type Request = ValueOf<typeof listPartitionReassignmentsRequest>;
type Response = InputOf<typeof listPartitionReassignmentsResponse>;

export function listPartitionReassignmentsHandler(
  { cluster, topics }: Pick<Broker, "cluster" | "topics">,
): CheckingHandler<Request, Response> {
  return {
    request: listPartitionReassignmentsRequest,
    response: listPartitionReassignmentsResponse,
    largeReplies: true,
    isRepeatable: true,
    denied: (request, errorCode) => ({
      throttleTimeMs: 0,
      errorCode,
      errorMessage: null,
      topics: (request.topics ?? []).map(({ name, partitionIndexes }) => ({
        name,
        partitions: partitionIndexes.map((partitionIndex) => ({
          partitionIndex,
          replicas: [],
          addingReplicas: [],
          removingReplicas: [],
        })),
      })),
    }),
    handle(request) {
      const asked = request.topics ?? Array.from(topics.readable.all(), ({ name, partitionCount }) => ({
        name,
        partitionIndexes: Array.from({ length: partitionCount }, (_, index) => index),
      }));
      const moving = asked.map(({ name, partitionIndexes }) => ({
        name,
        partitions: partitionIndexes.flatMap((partitionIndex) => {
          const leadership = cluster.leadershipOf(name, partitionIndex);
          const movesTo = leadership && reassignedTo(leadership);
          if (leadership === null || movesTo === null) return [];
          const { nodeId, replicas = [movesTo] } = leadership;
          return [{
            partitionIndex,
            replicas: [nodeId, ...replicas],
            addingReplicas: [movesTo],
            removingReplicas: [nodeId],
          }];
        }),
      }));
      return {
        throttleTimeMs: 0,
        errorCode: ErrorCode.NONE,
        errorMessage: null,
        topics: moving.filter(({ partitions }) => partitions.length > 0),
      };
    },
  };
}
