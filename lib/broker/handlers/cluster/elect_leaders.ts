/**
 * ElectLeaders: moves partitions back to their preferred leaders. No election is needed if there is no such
 * broker or it is already the leader. Unclean elections do not apply: there is one copy of the data, and any broker
 * that takes over a partition has all of it.
 */

import { YieldingItems } from "../../../base/async/yielding.ts";
import { ErrorCode, type Refusal, refuse } from "../../../base/errors.ts";
import { electLeadersRequest, electLeadersResponse } from "../../../protocol/messages/elect_leaders.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";

type Request = ValueOf<typeof electLeadersRequest>;
type Response = InputOf<typeof electLeadersResponse>;
type ElectingBroker = Pick<Broker, "cluster" | "topics">;

const ElectionType = { preferred: 0, unclean: 1 } as const;

export function electLeadersHandler(broker: ElectingBroker): CheckingHandler<Request, Response> {
  return {
    request: electLeadersRequest,
    response: electLeadersResponse,
    denied: (request, errorCode) => refused(request, errorCode),
    async handle({ electionType, topicPartitions, timeoutMs }) {
      if (electionType !== ElectionType.preferred && electionType !== ElectionType.unclean) {
        return refused({ topicPartitions }, ErrorCode.INVALID_REQUEST, `election type ${electionType} is not known`);
      }
      const asked = topicPartitions ?? Array.from(broker.topics.readable.all(), ({ name, partitionCount }) => ({
        topic: name,
        partitions: Array.from({ length: partitionCount }, (_, index) => index),
      }));
      const items = new YieldingItems();
      const replicaElectionResults = await items.map(asked, async ({ topic, partitions }) => ({
        topic,
        partitionResult: (await items.map(partitions, async (partitionId) => {
          const refusal = await elect(broker, topic, partitionId, { electionType, timeoutMs });
          const errorCode = refusal?.errorCode ?? ErrorCode.NONE;
          return { partitionId, errorCode, errorMessage: refusal?.message ?? null };
        })).filter(({ errorCode }) => topicPartitions !== null || errorCode !== ErrorCode.ELECTION_NOT_NEEDED),
      }));
      return { throttleTimeMs: 0, errorCode: ErrorCode.NONE, replicaElectionResults };
    },
  };
}

function refused(
  { topicPartitions }: Pick<Request, "topicPartitions">,
  errorCode: ErrorCode,
  errorMessage: string | null = null,
): Response {
  const replicaElectionResults = (topicPartitions ?? []).map(({ topic, partitions }) => ({
    topic,
    partitionResult: partitions.map((partitionId) => ({ partitionId, errorCode, errorMessage })),
  }));
  return { throttleTimeMs: 0, errorCode, replicaElectionResults };
}

async function elect(
  { cluster, topics }: ElectingBroker,
  topic: string,
  partition: number,
  { electionType, timeoutMs }: { readonly electionType: number; readonly timeoutMs: number },
): Promise<Refusal | null> {
  const leadership = cluster.leadershipOf(topic, partition);
  if (leadership === null || partition >= (topics.readable.get(topic)?.partitionCount ?? 0)) {
    return refuse(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, `there is no partition ${partition} of topic ${topic}`);
  }
  const isLed = cluster.isAlive(leadership.nodeId);
  if (electionType === ElectionType.unclean) {
    return isLed
      ? refuse(ErrorCode.ELECTION_NOT_NEEDED, "the partition has a leader")
      : refuse(ErrorCode.ELIGIBLE_LEADERS_NOT_AVAILABLE, "the controller is about to assign a new leader");
  }
  const chosen = leadership.replicas?.[0] ?? leadership.chosen;
  if (chosen === null || (chosen === leadership.nodeId && isLed)) {
    return refuse(ErrorCode.ELECTION_NOT_NEEDED, "the partition already has its preferred leader");
  }
  if (!cluster.isAlive(chosen)) {
    return refuse(ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE, `broker ${chosen} is not alive`);
  }
  if (cluster.isDrained(chosen)) return refuse(ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE, `broker ${chosen} is drained`);
  await cluster.chooseLeaders([{ topic, partition, replicas: leadership.replicas ?? [chosen] }]);
  const isThere = () => cluster.leadershipOf(topic, partition)?.nodeId === chosen;
  return await cluster.eventually(isThere, timeoutMs)
    ? null
    : refuse(ErrorCode.REQUEST_TIMED_OUT, `broker ${chosen} does not lead the partition yet`);
}
