/**
 * ConsumerGroupDescribe (0–1): the state and members of consumer-protocol groups, with current and target assignments
 * (KIP-848). Version 1 adds each member's protocol.
 */

import {
  consumerGroupDescribeRequest,
  consumerGroupDescribeResponse,
} from "../../../protocol/messages/consumer_group_describe.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";
import { describeEach, withTopicNames } from "./managed_groups.ts";

const MemberType = { CLASSIC: 0, CONSUMER: 1 } as const;

export function consumerGroupDescribeHandler(
  broker: Pick<Broker, "groups" | "topics">,
): CheckingHandler<ValueOf<typeof consumerGroupDescribeRequest>, InputOf<typeof consumerGroupDescribeResponse>> {
  return {
    request: consumerGroupDescribeRequest,
    response: consumerGroupDescribeResponse,
    largeReplies: true,
    isRepeatable: true,
    handle: (request, _, access) =>
      describeEach(request, access, { assignorName: "", members: [] }, (groupId) => {
        const group = broker.groups.of(groupId).describeConsumer(groupId);
        if ("errorCode" in group) return group;
        const members = group.members.map(({ assigned, target, topicNames, regex, isClassic, ...member }) => ({
          ...member,
          subscribedTopicNames: topicNames,
          subscribedTopicRegex: regex ?? "",
          assignment: withTopicNames(broker, assigned),
          targetAssignment: withTopicNames(broker, target),
          memberType: isClassic ? MemberType.CLASSIC : MemberType.CONSUMER,
        }));
        const topics = members.flatMap((
          one,
        ) => [...one.assignment.topicPartitions, ...one.targetAssignment.topicPartitions]).map(({ topicName }) =>
          topicName
        );
        return { group, fields: { assignorName: group.assignor, members }, topics };
      }),
  };
}
