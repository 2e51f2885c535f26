/**
 * ConsumerGroupDescribe (0–1): the state and members of consumer-protocol groups, with current and target assignments
 * (KIP-848). Version 1 adds each member's protocol.
 */

import { ErrorCode } from "../../../base/errors.ts";
import type { TopicPartitions } from "../../../coordinator/groups/consumer/topic_partitions.ts";
import {
  consumerGroupDescribeRequest,
  consumerGroupDescribeResponse,
} from "../../../protocol/messages/consumer_group_describe.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { authorizedOperations, NOT_ASKED } from "../shared/authorized_operations.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import { RepeatedAnswers } from "../shared/repeated_keys.ts";
import type { Broker } from "../shared/served_broker.ts";

const MemberType = { CLASSIC: 0, CONSUMER: 1 } as const;

export function consumerGroupDescribeHandler(
  { groups, topics }: Pick<Broker, "groups" | "topics">,
): CheckingHandler<ValueOf<typeof consumerGroupDescribeRequest>, InputOf<typeof consumerGroupDescribeResponse>> {
  /** Adds topic names. Omits deleted topics, whose names are unknown. */
  const named = (partitions: TopicPartitions) => ({
    topicPartitions: Array.from(partitions).flatMap(([topicId, indexes]) => {
      const topicName = topics.readable.getById(topicId)?.name;
      return topicName === undefined ? [] : { topicId, topicName, partitions: [...indexes].sort((a, b) => a - b) };
    }),
  });
  return {
    request: consumerGroupDescribeRequest,
    response: consumerGroupDescribeResponse,
    largeReplies: true,
    handle(request, _, access) {
      const describe = (groupId: string) => {
        if (!access.allows("Describe", "group", groupId)) {
          return { ...ABSENT, groupId, errorCode: ErrorCode.GROUP_AUTHORIZATION_FAILED };
        }
        const group = groups.of(groupId).describeConsumer(groupId);
        if ("errorCode" in group) return { ...ABSENT, ...group, groupId };
        const topicIds = new Set(
          group.members.flatMap(({ assigned, target }) => [...assigned.keys(), ...target.keys()]),
        );
        const names = [...topicIds].flatMap((topicId) => topics.readable.getById(topicId)?.name ?? []);
        if (!names.every((name) => access.allows("Describe", "topic", name))) {
          const errorMessage = "the group consumes topics that the client may not describe";
          return { ...ABSENT, groupId, errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED, errorMessage };
        }
        return {
          errorCode: ErrorCode.NONE,
          errorMessage: null,
          groupId,
          groupState: group.phase,
          groupEpoch: group.epoch,
          assignmentEpoch: group.targetEpoch,
          assignorName: group.assignor,
          members: group.members.map(({ assigned, target, topicNames, regex, isClassic, ...member }) => ({
            ...member,
            subscribedTopicNames: [...topicNames],
            subscribedTopicRegex: regex ?? "",
            assignment: named(assigned),
            targetAssignment: named(target),
            memberType: isClassic ? MemberType.CLASSIC : MemberType.CONSUMER,
          })),
          authorizedOperations: request.includeAuthorizedOperations
            ? authorizedOperations(access, "group", groupId)
            : NOT_ASKED,
        };
      };
      const answers = new RepeatedAnswers();
      return { throttleTimeMs: 0, groups: request.groupIds.map((id) => answers.of(id, () => describe(id))) };
    },
  };
}

const ABSENT = { errorMessage: null, groupState: "", groupEpoch: 0, assignmentEpoch: 0, assignorName: "", members: [] };
