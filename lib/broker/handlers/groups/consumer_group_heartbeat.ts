/**
 * ConsumerGroupHeartbeat (0–1): a consumer-protocol member joins, renews its session, changes its subscription,
 * acknowledges revocations, or leaves (KIP-848). Since version 1, members generate their own ids (KIP-1082) and may
 * subscribe by regex.
 */

import { ErrorCode, KafkaError } from "../../../base/errors.ts";
import type { HeartbeatReply } from "../../../coordinator/groups/consumer/consumer_replies.ts";
import { PartitionsBuilder, type TopicPartitions } from "../../../coordinator/groups/consumer/topic_partitions.ts";
import { later } from "../../../network/server/handler.ts";
import {
  consumerGroupHeartbeatRequest,
  consumerGroupHeartbeatResponse,
} from "../../../protocol/messages/consumer_group_heartbeat.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { consumerSettingsOf } from "../../shards/group_coordinators.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";

type Request = ValueOf<typeof consumerGroupHeartbeatRequest>;
type Response = InputOf<typeof consumerGroupHeartbeatResponse>;

export function consumerGroupHeartbeatHandler(
  { groups, config }: Pick<Broker, "groups" | "config">,
): CheckingHandler<Request, Response> {
  return {
    request: consumerGroupHeartbeatRequest,
    response: consumerGroupHeartbeatResponse,
    handle(request, { apiVersion, clientId, clientHost, principal }, access) {
      if (request.subscribedTopicNames?.some((name) => !access.allows("Describe", "topic", name))) {
        throw new KafkaError(ErrorCode.TOPIC_AUTHORIZATION_FAILED);
      }
      const reply = groups.of(request.groupId).consumerHeartbeat(
        request.groupId,
        {
          memberId: request.memberId,
          memberEpoch: request.memberEpoch,
          instanceId: request.instanceId,
          rackId: request.rackId,
          clientId: clientId ?? "",
          clientHost: `/${clientHost}`,
          user: principal.name,
          rebalanceTimeoutMs: request.rebalanceTimeoutMs,
          topicNames: request.subscribedTopicNames,
          regex: request.subscribedTopicRegex,
          assignor: request.serverAssignor,
          owned: ownedOf(request.topicPartitions),
        },
        apiVersion,
      );
      const answer = (given: HeartbeatReply) =>
        responseOf(given, consumerSettingsOf(config, request.groupId).heartbeatIntervalMs);
      return reply instanceof Promise ? later(reply.then(answer)) : answer(reply);
    },
  };
}

function responseOf({ assignment, ...reply }: HeartbeatReply, intervalMs: number): Response {
  const topicPartitions = Array.from(assignment ?? [], ([topicId, partitions]) => ({
    topicId,
    partitions: [...partitions],
  }));
  return {
    throttleTimeMs: 0,
    ...reply,
    heartbeatIntervalMs: reply.errorCode === ErrorCode.NONE && reply.memberEpoch > 0 ? intervalMs : 0,
    assignment: assignment === null ? null : { topicPartitions },
  };
}

function ownedOf(given: Request["topicPartitions"]): TopicPartitions | null {
  if (given === null) return null;
  const owned = new PartitionsBuilder();
  for (const { topicId, partitions } of given) for (const partition of partitions) owned.add(topicId, partition);
  return owned.build();
}
