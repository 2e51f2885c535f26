/** What ShareFetch and ShareAcknowledge have in common: both carry acknowledgements, and answer by partition. */

import { ErrorCode, type Refusal, refuse } from "../../../base/errors.ts";
import type { RequestContext } from "../../../network/server/handler.ts";
import { AcknowledgeType, shareAcknowledgeRequest } from "../../../protocol/messages/share_fetch.ts";
import type { ValueOf } from "../../../protocol/schema.ts";
import { Access } from "../../../security/authorization/authorizer.ts";
import { partitionRefusal, type TopicIdPartition } from "../../shares/share_context.ts";
import { shareKey } from "../../shares/share_sessions.ts";
import type { Acknowledgement } from "../../shares/share_window.ts";
import { type AccessRule, TOPIC_DENIED } from "../shared/guard.ts";
import { currentLeader, nodeEndpoints } from "../shared/leader_hint.ts";
import type { Broker } from "../shared/served_broker.ts";

export type AcknowledgeRequest = ValueOf<typeof shareAcknowledgeRequest>;
type Batch = AcknowledgeRequest["topics"][number]["partitions"][number]["acknowledgementBatches"][number];

/** A partition that a request names. */
export interface NamedPartition extends TopicIdPartition {
  readonly batches: readonly Batch[];
}

/** The length of a UUID as text. */
const MAX_MEMBER_ID_LENGTH = 36;

/** Requires Read on the request's group, and valid IDs. */
export const shareMember: AccessRule<AcknowledgeRequest> = (access, { groupId, memberId }) => {
  if (groupId === null) return ErrorCode.INVALID_REQUEST;
  const isValid = memberId !== null && memberId !== "" && memberId.length <= MAX_MEMBER_ID_LENGTH;
  return access.check("Read", "group", groupId) || (isValid ? ErrorCode.NONE : ErrorCode.INVALID_REQUEST);
};

/** Returns the partitions of a request. One that is named twice has the batches of both entries. */
export function namedPartitions({ topics }: AcknowledgeRequest): NamedPartition[] {
  const all = topics.flatMap(({ topicId, partitions }) =>
    partitions.map((one) => ({ topicId, partition: one.partitionIndex, batches: one.acknowledgementBatches }))
  );
  if (all.length < 2) return all;
  return Array.from(
    Map.groupBy(all, shareKey).values(),
    (same) => ({ ...same[0], batches: same.flatMap(({ batches }) => batches) }),
  );
}

/** Returns why a client cannot read a partition from this broker; null if it may try. Cheap, for long lists. */
export function shareReadRefusal(
  broker: Broker,
  access: Access,
  { topicId, partition }: TopicIdPartition,
): Refusal | null {
  const topic = broker.topics.readable.getById(topicId);
  if (topic === undefined) return refuse(ErrorCode.UNKNOWN_TOPIC_ID, "No topic has this ID.");
  if (!access.allows("Read", "topic", topic.name)) return TOPIC_DENIED;
  const exists = partition >= 0 && partition < topic.partitionCount;
  return exists ? null : refuse(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "The topic has no such partition.");
}

/**
 * Applies the acknowledgements of these partitions, each all or none. Resolves once they are in effect. `saved` resolves
 * to each partition's refusal or null, once they are durable.
 */
export async function acknowledge(
  broker: Broker,
  { groupId, memberId, isRenewAck }: AcknowledgeRequest,
  { connectionState: { waits } }: RequestContext,
  access: Access,
  named: readonly NamedPartition[],
): Promise<{ saved: Promise<(Refusal | null)[]> }> {
  const apply = async (one: NamedPartition) => {
    const isKnown = broker.topics.readable.getById(one.topicId) !== undefined;
    const refusal = (isKnown && malformed(one.batches, isRenewAck)) || shareReadRefusal(broker, access, one);
    if (refusal !== null || one.batches.length === 0) return refusal;
    const outcome = await broker.shares.withState(
      groupId!,
      one,
      (share) => share.acknowledge(memberId!, acknowledgementsOf(one.batches)) ?? { saving: share.saved },
    );
    return outcome ?? refuse(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "The group has not fetched from this partition.");
  };
  const applied = await Promise.all(named.map((one) => apply(one).catch(partitionRefusal)));
  const saved = applied.map(async (outcome) => {
    if (outcome === null || !("saving" in outcome)) return outcome;
    return await waits.until(outcome.saving).then(() => null, partitionRefusal);
  });
  return { saved: Promise.all(saved) };
}

function malformed(batches: readonly Batch[], isRenewAck: boolean): Refusal | null {
  const maxType = isRenewAck ? AcknowledgeType.renew : AcknowledgeType.reject;
  const invalid = (message: string) => refuse(ErrorCode.INVALID_REQUEST, message);
  let previous = -1;
  for (const { firstOffset, lastOffset, acknowledgeTypes: types } of batches) {
    if (firstOffset > lastOffset || firstOffset < previous) return invalid("Offsets must ascend.");
    if (types.length !== 1 && types.length !== lastOffset - firstOffset + 1) {
      return invalid("A batch needs one acknowledge type, or one for each offset.");
    }
    if (types.some((type) => type < 0 || type > maxType)) return invalid("An acknowledge type is not allowed.");
    previous = lastOffset;
  }
  return null;
}

function acknowledgementsOf(batches: readonly Batch[]): Acknowledgement[] {
  const all: Acknowledgement[] = [];
  for (const { firstOffset, lastOffset, acknowledgeTypes: types } of batches) {
    for (let from = 0, at = 1; at <= types.length; at++) {
      if (at < types.length && types[at] === types[from]) continue;
      all.push({
        first: firstOffset + from,
        end: at < types.length ? firstOffset + at : lastOffset + 1,
        type: types[from],
      });
      from = at;
    }
  }
  return all;
}

/** Kafka leaves the fields at their defaults unless it names a leader. */
const NO_HINT = { leaderId: 0, leaderEpoch: 0 };

/** Groups the parts of a response by topic, and names the leaders of the partitions that have moved (KIP-951). */
export function byTopic<Part extends TopicIdPartition & { errorCode: number; acknowledgeErrorCode?: number }>(
  broker: Broker,
  context: RequestContext,
  parts: readonly Part[],
) {
  const hinted = parts.map((part) => {
    const hasMoved = (part.errorCode || part.acknowledgeErrorCode) === ErrorCode.NOT_LEADER_OR_FOLLOWER;
    const topic = hasMoved && broker.topics.readable.getById(part.topicId)?.name;
    const leader = topic ? currentLeader(broker, { topic, index: part.partition, state: "closed" }) : NO_HINT;
    return { ...part, partitionIndex: part.partition, currentLeader: leader };
  });
  return {
    throttleTimeMs: 0,
    errorCode: ErrorCode.NONE,
    responses: Array.from(
      Map.groupBy(hinted, ({ topicId }) => topicId),
      ([topicId, partitions]) => ({ topicId, partitions }),
    ),
    nodeEndpoints: nodeEndpoints(broker, context, hinted.filter((part) => part.currentLeader !== NO_HINT)),
  };
}
