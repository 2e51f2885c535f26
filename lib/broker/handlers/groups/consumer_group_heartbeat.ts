/**
 * ConsumerGroupHeartbeat (0–1): a consumer-protocol member joins, renews its session, changes its subscription,
 * acknowledges revocations, or leaves (KIP-848). Since version 1, members generate their own ids (KIP-1082) and may
 * subscribe by regex.
 */

import { ErrorCode } from "../../../base/errors.ts";
import { PartitionsBuilder, type TopicPartitions } from "../../../coordinator/groups/membership/topic_partitions.ts";
import {
  consumerGroupHeartbeatRequest,
  consumerGroupHeartbeatResponse,
} from "../../../protocol/messages/consumer_group_heartbeat.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";
import { heartbeatResponse, memberClientOf, requireDescribe } from "./managed_groups.ts";

type Request = ValueOf<typeof consumerGroupHeartbeatRequest>;
type Response = InputOf<typeof consumerGroupHeartbeatResponse>;

export function consumerGroupHeartbeatHandler(
  { groups }: Pick<Broker, "groups">,
): CheckingHandler<Request, Response> {
  return {
    request: consumerGroupHeartbeatRequest,
    response: consumerGroupHeartbeatResponse,
    overloadError: ErrorCode.COORDINATOR_NOT_AVAILABLE,
    handle(request, context, access) {
      requireDescribe(access, request.subscribedTopicNames);
      const coordinator = groups.of(request.groupId);
      const reply = coordinator.consumerHeartbeat(
        request.groupId,
        {
          memberId: request.memberId,
          memberEpoch: request.memberEpoch,
          instanceId: request.instanceId,
          rackId: request.rackId,
          ...memberClientOf(context),
          user: context.principal.name,
          rebalanceTimeoutMs: request.rebalanceTimeoutMs,
          topicNames: request.subscribedTopicNames,
          regex: request.subscribedTopicRegex,
          assignor: request.serverAssignor,
          owned: ownedOf(request.topicPartitions),
        },
        context.apiVersion,
      );
      return heartbeatResponse(reply, coordinator.settingsOf(request.groupId).consumer);
    },
  };
}

function ownedOf(given: Request["topicPartitions"]): TopicPartitions | null {
  if (given === null) return null;
  const owned = new PartitionsBuilder();
  for (const { topicId, partitions } of given) for (const partition of partitions) owned.add(topicId, partition);
  return owned.build();
}
