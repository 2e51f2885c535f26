/**
 * AlterPartitionReassignments: sets a partition's replica list, of any length unless the request forbids a change
 * (KIP-860). The partition moves to the first broker, and returns there whenever possible. Null cancels a pending move.
 */

import { ErrorCode, isRefusal, type Refusal, refuse } from "../../../base/errors.ts";
import type { ChosenLeader } from "../../../cluster/membership/broker_report.ts";
import { replicasRefusal } from "../../../cluster/topics/topic_plan.ts";
import {
  alterPartitionReassignmentsRequest,
  alterPartitionReassignmentsResponse,
} from "../../../protocol/messages/alter_partition_reassignments.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { reassignedTo, replicasOf } from "../../partitions/leadership/assignment_view.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";

type Request = ValueOf<typeof alterPartitionReassignmentsRequest>;
type Response = InputOf<typeof alterPartitionReassignmentsResponse>;
type ReassigningBroker = Pick<Broker, "cluster" | "topics">;

/** Longest time that a response waits for the controller. */
const ASSIGNED_WAIT_MS = 1000;

export function alterPartitionReassignmentsHandler(broker: ReassigningBroker): CheckingHandler<Request, Response> {
  return {
    request: alterPartitionReassignmentsRequest,
    response: alterPartitionReassignmentsResponse,
    denied: ({ topics }, errorCode) => ({
      throttleTimeMs: 0,
      errorCode,
      errorMessage: null,
      responses: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode, errorMessage: null })),
      })),
    }),
    async handle(request) {
      const chosen: ChosenLeader[] = [];
      const responses = request.topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex, replicas }) => {
          const choice = choose(broker, name, partitionIndex, replicas, request.allowReplicationFactorChange);
          if (isRefusal(choice)) return { partitionIndex, errorCode: choice.errorCode, errorMessage: choice.message };
          chosen.push(choice);
          return { partitionIndex, errorCode: ErrorCode.NONE, errorMessage: null };
        }),
      }));
      if (chosen.length > 0) await reassign(broker, chosen);
      const { allowReplicationFactorChange } = request;
      return {
        throttleTimeMs: 0,
        allowReplicationFactorChange,
        errorCode: ErrorCode.NONE,
        errorMessage: null,
        responses,
      };
    },
  };
}

/** Waits until the controller has the reassignment, because tools treat an unlisted reassignment as complete. */
async function reassign({ cluster }: ReassigningBroker, chosen: readonly ChosenLeader[]): Promise<void> {
  await cluster.chooseLeaders(chosen);
  const isAssigned = ({ topic, partition, replicas }: ChosenLeader) => {
    const leadership = cluster.leadershipOf(topic, partition);
    return leadership === null || (leadership.replicas ?? [leadership.chosen]).join() === replicas.join();
  };
  await cluster.eventually(() => chosen.every(isAssigned), ASSIGNED_WAIT_MS);
}

function choose(
  { cluster, topics }: ReassigningBroker,
  topic: string,
  partition: number,
  replicas: readonly number[] | null,
  mayChangeFactor: boolean,
): ChosenLeader | Refusal {
  const partitionCount = topics.readable.get(topic)?.partitionCount ?? 0;
  const leadership = cluster.leadershipOf(topic, partition);
  if (partition < 0 || partition >= partitionCount || leadership === null) {
    return refuse(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, `there is no partition ${partition} of topic ${topic}`);
  }
  const present = replicasOf(leadership);
  if (replicas === null) {
    const target = reassignedTo(leadership);
    const others = leadership.replicas?.filter((id) => id !== target) ?? [];
    if (target !== null) return { topic, partition, replicas: [leadership.nodeId, ...others] };
    return refuse(ErrorCode.NO_REASSIGNMENT_IN_PROGRESS, `partition ${partition} of topic ${topic} is not moving`);
  }
  const refusal = replicasRefusal(replicas, [...cluster.registeredIds(), ...leadership.replicas ?? []]);
  if (refusal !== null) return refusal;
  if (mayChangeFactor || replicas.length === present.length) return { topic, partition, replicas };
  const problem = `the replication factor would change from ${present.length} to ${replicas.length}`;
  return refuse(ErrorCode.INVALID_REPLICATION_FACTOR, problem);
}
