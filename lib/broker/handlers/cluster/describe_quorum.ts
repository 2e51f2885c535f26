/**
 * DescribeQuorum (0–2). A lease elects the controller, so the controller is the only voter, and the other live brokers
 * are observers. Offsets are versions of the assignment. A dedicated controller has no node id, and shows as -1.
 */

import { until } from "../../../base/clock.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { nodeIdOf } from "../../../cluster/membership/broker_record.ts";
import { METADATA_TOPIC } from "../../../cluster/topics/topic_name.ts";
import { describeQuorumRequest, describeQuorumResponse } from "../../../protocol/messages/describe_quorum.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";
import { brokerAddresses } from "../shared/topic_metadata.ts";

type Dependencies = Pick<Broker, "clock" | "cluster" | "heartbeats" | "nodeId">;

const NO_QUORUM = { leaderId: 0, leaderEpoch: 0, highWatermark: 0, currentVoters: [], observers: [] };
/** How long the other brokers get to report which assignment they have. */
const REPORTS = { intervalMs: 10, timeoutMs: 500 };

export function describeQuorumHandler(
  broker: Dependencies,
): CheckingHandler<ValueOf<typeof describeQuorumRequest>, InputOf<typeof describeQuorumResponse>> {
  return {
    request: describeQuorumRequest,
    response: describeQuorumResponse,
    largeReplies: true,
    isRepeatable: true,
    async handle({ topics }, context) {
      const [topic] = topics;
      const isMetadata = topics.length === 1 && topic.topicName === METADATA_TOPIC && topic.partitions.length === 1 &&
        topic.partitions[0].partitionIndex === 0;
      const quorum = isMetadata
        ? await quorumOf(broker)
        : { ...NO_QUORUM, errorCode: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION };
      const voters = brokerAddresses(broker, context).filter(({ nodeId }) =>
        quorum.errorCode === ErrorCode.NONE && nodeId === quorum.leaderId
      );
      return {
        errorCode: ErrorCode.NONE,
        errorMessage: null,
        topics: topics.map(({ topicName, partitions }) => ({
          topicName,
          partitions: partitions.map((one) => ({ ...one, ...quorum, errorMessage: null })),
        })),
        nodes: voters.map(({ nodeId, host, port }) => ({
          nodeId,
          listeners: [{ name: context.listener.name, host, port }],
        })),
      };
    },
  };
}

async function quorumOf({ clock, cluster, heartbeats, nodeId }: Dependencies) {
  const assignment = cluster.report()[0]?.assignment;
  if (assignment === undefined) return { ...NO_QUORUM, errorCode: ErrorCode.NOT_LEADER_OR_FOLLOWER };
  const { controllerEpoch: leaderEpoch, assignmentVersion: highWatermark } = assignment;
  await until(clock, () => heartbeats.haveApplied(highWatermark), REPORTS);
  const leaderId = nodeIdOf(assignment.controller);
  const nowMs = clock.wallMs();
  const replica = (replicaId: number, version: number) => ({
    replicaId,
    logEndOffset: Math.min(version, highWatermark),
    lastFetchTimestamp: nowMs,
    lastCaughtUpTimestamp: version >= highWatermark ? nowMs : -1,
  });
  const observers = cluster.registered().filter(({ record, alive }) => alive && record.nodeId !== leaderId)
    .map(({ record }) => replica(record.nodeId, record.nodeId === nodeId ? highWatermark : record.assignmentVersion));
  return {
    errorCode: ErrorCode.NONE,
    leaderId,
    leaderEpoch,
    highWatermark,
    currentVoters: [replica(leaderId, highWatermark)],
    observers,
  };
}
