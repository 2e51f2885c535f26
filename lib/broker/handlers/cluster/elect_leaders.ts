/**
 * ElectLeaders: moves partitions back to their preferred leaders. Unclean elections do not apply: there is one copy of
 * the data, and any broker that takes over a partition has all of it.
 *
 * A partition with a replication factor of 1 has no replica list. Its preferred leader is where a rebalance would put it.
 */

import { YieldingItems } from "../../../base/async/yielding.ts";
import { until } from "../../../base/clock.ts";
import { ErrorCode, type Refusal, refuse } from "../../../base/errors.ts";
import { nodeIdOf } from "../../../cluster/membership/broker_record.ts";
import { GROUP_SHARDS } from "../../../cluster/membership/shard_layout.ts";
import { OFFSETS_TOPIC } from "../../../cluster/topics/topic_name.ts";
import { partitionKey } from "../../../partition_state.ts";
import { electLeadersRequest, electLeadersResponse } from "../../../protocol/messages/elect_leaders.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";

type Request = ValueOf<typeof electLeadersRequest>;
type Response = InputOf<typeof electLeadersResponse>;
type ElectingBroker = Pick<Broker, "cluster" | "topics" | "placement" | "clock">;

const ElectionType = { preferred: 0, unclean: 1 } as const;

const NOT_NEEDED = refuse(ErrorCode.ELECTION_NOT_NEEDED, "the partition already has its preferred leader");
const POLL_MS = 500;

interface Election extends Pick<Request, "electionType" | "timeoutMs"> {
  /** The node ids to which a rebalance would move partitions and shards, by their keys. */
  readonly targets: ReadonlyMap<string, number>;
  /** Set if the election runs that rebalance. */
  readonly rebalanced: Promise<boolean> | null;
}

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
      const isBalancing = electionType === ElectionType.preferred && broker.cluster.nodeIds().length > 1;
      const moves = isBalancing ? (await broker.placement.rebalance({ dryRun: true })).moves : [];
      const targets = new Map(moves.map(({ partition, to }) => [partition, nodeIdOf(to)]));
      // A rebalance also moves the transaction coordinators, and ties no partition to its broker.
      const rebalanced = topicPartitions === null && moves.length > 0
        ? rebalance(broker, timeoutMs).catch(() => false)
        : null;
      const items = new YieldingItems();
      const replicaElectionResults = await items.map(asked, async ({ topic, partitions }) => ({
        topic,
        partitionResult: (await items.map(partitions, async (partitionId) => {
          const refusal = await elect(broker, topic, partitionId, { electionType, timeoutMs, targets, rebalanced });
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

/** Resolves to whether a rebalance has ended in time. */
async function rebalance({ placement, clock }: ElectingBroker, timeoutMs: number): Promise<boolean> {
  const isFinished = async () => (await placement.rebalance({ dryRun: true })).isFinished;
  await placement.rebalance({});
  return await until(clock, isFinished, { intervalMs: POLL_MS, timeoutMs });
}

async function elect(
  { cluster, topics }: ElectingBroker,
  topic: string,
  partition: number,
  { electionType, timeoutMs, targets, rebalanced }: Election,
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
  const target = targets.get(partitionKey({ topic: topic === OFFSETS_TOPIC ? GROUP_SHARDS : topic, partition }));
  const listed = leadership.replicas?.[0] ?? leadership.chosen;
  if (listed === null && rebalanced !== null) {
    const isFinished = await rebalanced;
    if (cluster.leadershipOf(topic, partition)?.nodeId !== leadership.nodeId) return null;
    return isFinished || target === undefined
      ? NOT_NEEDED
      : refuse(ErrorCode.REQUEST_TIMED_OUT, "the rebalance has not ended yet");
  }
  const chosen = listed ?? target ?? null;
  if (chosen === null || (chosen === leadership.nodeId && isLed)) return NOT_NEEDED;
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
