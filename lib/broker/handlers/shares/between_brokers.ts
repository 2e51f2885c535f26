/** The requests with which brokers serve share groups together. */

import { ErrorCode } from "../../../base/errors.ts";
import { deferReply } from "../../../network/server/handler.ts";
import {
  appendDeadLettersRequest,
  appendDeadLettersResponse,
  shareStateRequest,
  shareStateResponse,
  verifyShareTopicRequest,
  verifyShareTopicResponse,
} from "../../../protocol/messages/share_offsets.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";

/** Served by the leader of the partitions. */
export function shareStateHandler(
  broker: Broker,
): CheckingHandler<ValueOf<typeof shareStateRequest>, InputOf<typeof shareStateResponse>> {
  return {
    request: shareStateRequest,
    response: shareStateResponse,
    betweenBrokers: true,
    handle: (request) =>
      deferReply(broker.shares.state(request).then((results) => ({ errorCode: ErrorCode.NONE, results }))),
  };
}

/** Served by the group's coordinator. */
export function verifyShareTopicHandler(
  broker: Broker,
): CheckingHandler<ValueOf<typeof verifyShareTopicRequest>, InputOf<typeof verifyShareTopicResponse>> {
  return {
    request: verifyShareTopicRequest,
    response: verifyShareTopicResponse,
    betweenBrokers: true,
    handle: ({ groupId, topic }) => broker.groups.of(groupId).shareTopics.verify(groupId, topic),
  };
}

/** Served by the leader of the partition. */
export function appendDeadLettersHandler(
  broker: Broker,
): CheckingHandler<ValueOf<typeof appendDeadLettersRequest>, InputOf<typeof appendDeadLettersResponse>> {
  return {
    request: appendDeadLettersRequest,
    response: appendDeadLettersResponse,
    betweenBrokers: true,
    hasRecords: true,
    handle: (request) => deferReply(broker.shares.deadLetters.append({ ...request, batch: request.batch.slice() })),
  };
}
