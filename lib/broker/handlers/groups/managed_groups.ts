/** What the handlers of consumer, share and streams groups have in common. */

import { ErrorCode, KafkaError } from "../../../base/errors.ts";
import { GroupMembership, type MembershipSettings } from "../../../coordinator/groups/membership/group_membership.ts";
import type { GroupRefusal, HeartbeatReply } from "../../../coordinator/groups/membership/replies.ts";
import { listPartitions, type TopicPartitions } from "../../../coordinator/groups/membership/topic_partitions.ts";
import { deferReply, type RequestContext } from "../../../network/server/handler.ts";
import { Access } from "../../../security/authorization/authorizer.ts";
import { AUTHORIZED_OPERATIONS_OMITTED, authorizedOperations } from "../shared/authorized_operations.ts";
import { RepeatedKeyResponses } from "../shared/repeated_keys.ts";
import type { Broker } from "../shared/served_broker.ts";

/** Returns the response to a ConsumerGroupHeartbeat or ShareGroupHeartbeat. */
export function heartbeatResponse(
  given: HeartbeatReply | Promise<HeartbeatReply>,
  { heartbeatIntervalMs }: MembershipSettings,
) {
  const answer = ({ assignment, ...reply }: HeartbeatReply) => ({
    throttleTimeMs: 0,
    ...reply,
    heartbeatIntervalMs: reply.memberEpoch > 0 ? heartbeatIntervalMs : 0,
    assignment: assignment && { topicPartitions: listPartitions(assignment) },
  });
  return given instanceof Promise ? deferReply(given.then(answer)) : answer(given);
}

/** Returns how groups record a client. The address is in Java's form, after a slash. */
export function memberClientOf({ clientId, clientHost }: RequestContext) {
  return { clientId: clientId ?? "", clientHost: `/${clientHost}` };
}

/** @throws {KafkaError} unless the client may describe all the topics */
export function requireDescribe(access: Access, topics: readonly string[] | null): void {
  if (topics?.some((name) => !access.allows("Describe", "topic", name))) {
    throw new KafkaError(ErrorCode.TOPIC_AUTHORIZATION_FAILED);
  }
}

/** Adds topic names to an assignment. Omits deleted topics, whose names are unknown. */
export function withTopicNames({ topics }: Pick<Broker, "topics">, assignment: TopicPartitions) {
  return {
    topicPartitions: listPartitions(assignment).flatMap((one) => {
      const topicName = topics.readable.getById(one.topicId)?.name;
      return topicName === undefined ? [] : { ...one, topicName };
    }),
  };
}

/**
 * Answers a request to describe groups. A client must be allowed to describe the group and all topics in the answer.
 *
 * @param absent the fields of a group that has an error, beyond those that all types have
 * @param describe returns a group, the fields that only its type has, and the topics that they reveal
 */
export function describeEach<Fields extends object, Absent extends object>(
  request: { readonly groupIds: readonly string[]; readonly includeAuthorizedOperations: boolean },
  access: Access,
  absent: Absent,
  describe: (groupId: string) => GroupRefusal | {
    group: Pick<GroupMembership, "phase" | "epoch" | "targetEpoch">;
    fields: Fields;
    topics: readonly string[];
  },
) {
  const answer = (groupId: string) => {
    const refused = (errorCode: ErrorCode, errorMessage: string | null) => ({
      ...absent,
      errorCode,
      errorMessage,
      groupId,
      groupState: "",
      groupEpoch: 0,
      assignmentEpoch: 0,
    });
    if (!access.allows("Describe", "group", groupId)) return refused(ErrorCode.GROUP_AUTHORIZATION_FAILED, null);
    const described = describe(groupId);
    if ("errorCode" in described) return refused(described.errorCode, described.errorMessage);
    const { group, fields, topics } = described;
    if (!new Set(topics).values().every((name) => access.allows("Describe", "topic", name))) {
      return refused(
        ErrorCode.TOPIC_AUTHORIZATION_FAILED,
        "the group consumes topics that the client may not describe",
      );
    }
    return {
      ...fields,
      errorCode: ErrorCode.NONE,
      errorMessage: null,
      groupId,
      groupState: group.phase,
      groupEpoch: group.epoch,
      assignmentEpoch: group.targetEpoch,
      authorizedOperations: request.includeAuthorizedOperations
        ? authorizedOperations(access, "group", groupId)
        : AUTHORIZED_OPERATIONS_OMITTED,
    };
  };
  const answers = new RepeatedKeyResponses();
  return { throttleTimeMs: 0, groups: request.groupIds.map((id) => answers.of(id, () => answer(id))) };
}
