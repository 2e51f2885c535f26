/** ShareGroupHeartbeat (1): a member of a share group joins, renews its session, subscribes or leaves (KIP-932). */

import { ErrorCode } from "../../../base/errors.ts";
import { SHARE_DEFAULTS } from "../../../coordinator/groups/share/share_group.ts";
import {
  shareGroupHeartbeatRequest,
  shareGroupHeartbeatResponse,
} from "../../../protocol/messages/share_group_heartbeat.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";
import { heartbeatResponse, memberClientOf, requireDescribe } from "./managed_groups.ts";

export function shareGroupHeartbeatHandler(
  { groups }: Pick<Broker, "groups">,
): CheckingHandler<ValueOf<typeof shareGroupHeartbeatRequest>, InputOf<typeof shareGroupHeartbeatResponse>> {
  return {
    request: shareGroupHeartbeatRequest,
    response: shareGroupHeartbeatResponse,
    overloadError: ErrorCode.COORDINATOR_NOT_AVAILABLE,
    handle({ groupId, subscribedTopicNames: topicNames, ...member }, context, access) {
      requireDescribe(access, topicNames);
      const coordinator = groups.of(groupId);
      const reply = coordinator.shareHeartbeat(groupId, {
        ...SHARE_DEFAULTS,
        ...member,
        ...memberClientOf(context),
        topicNames,
      });
      return heartbeatResponse(reply, coordinator.settingsOf(groupId).share);
    },
  };
}
