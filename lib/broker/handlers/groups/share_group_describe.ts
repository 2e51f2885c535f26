/** ShareGroupDescribe (1): the state, members and assignments of share groups (KIP-932). */

import {
  shareGroupDescribeRequest,
  shareGroupDescribeResponse,
} from "../../../protocol/messages/share_group_describe.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";
import { describeEach, withTopicNames } from "./managed_groups.ts";

export function shareGroupDescribeHandler(
  broker: Pick<Broker, "groups" | "topics">,
): CheckingHandler<ValueOf<typeof shareGroupDescribeRequest>, InputOf<typeof shareGroupDescribeResponse>> {
  return {
    request: shareGroupDescribeRequest,
    response: shareGroupDescribeResponse,
    largeReplies: true,
    isRepeatable: true,
    handle: (request, _, access) =>
      describeEach(request, access, { assignorName: "", members: [] }, (groupId) => {
        const group = broker.groups.of(groupId).find("share", groupId);
        if ("errorCode" in group) return group;
        const members = Array.from(group.members.values(), ({ memberId, metadata, current }) => ({
          ...metadata,
          memberId,
          memberEpoch: current.epoch,
          subscribedTopicNames: metadata.topicNames,
          assignment: withTopicNames(broker, current.assigned),
        }));
        const topics = members.flatMap(({ assignment }) =>
          assignment.topicPartitions.map(({ topicName }) => topicName)
        );
        return { group, fields: { assignorName: "simple", members }, topics };
      }),
  };
}
