/** The APIs that only brokers may use. ApiVersions does not list them. */

import { ErrorCode } from "../../base/errors.ts";
import { deferReply, type Reply } from "../../network/server/handler.ts";
import { brokerHeartbeatRequest, brokerHeartbeatResponse } from "../../protocol/messages/broker_heartbeat.ts";
import { describeLagRequest, describeLagResponse } from "../../protocol/messages/describe_lag.ts";
import { forwardRegistryCallRequest, forwardRegistryCallResponse } from "../../protocol/messages/schema_registry.ts";
import {
  appendDeadLettersRequest,
  appendDeadLettersResponse,
  shareStateRequest,
  shareStateResponse,
  verifyShareTopicRequest,
  verifyShareTopicResponse,
} from "../../protocol/messages/share_offsets.ts";
import {
  abortTransactionsRequest,
  abortTransactionsResponse,
  EMPTY_INCREMENT_REPLY,
  incrementStepRequest,
  incrementStepResponse,
  restoreOffsetsRequest,
  restoreOffsetsResponse,
  snapshotStepRequest,
  snapshotStepResponse,
} from "../../protocol/messages/snapshots.ts";
import { Message } from "../../protocol/schema.ts";
import { commitRestored } from "../backup/snapshots/coordinator_calls.ts";
import { refusalOfFailure } from "../backup/snapshots/failures.ts";
import { answerForwarded } from "./schemas/registry_calls.ts";
import { brokersOnly, type CheckingHandler, type GuardedHandler, guardFor } from "./shared/guard.ts";
import type { Broker } from "./shared/served_broker.ts";

export function handlersBetweenBrokers(broker: Broker): GuardedHandler[] {
  const guard = guardFor(broker);
  const serve = <Req, Res>(
    request: Message<Req, unknown>,
    response: Message<unknown, Res>,
    handle: (request: Req) => Reply<NoInfer<Res>> | Promise<Reply<NoInfer<Res>>>,
    more: Pick<CheckingHandler<Req, NoInfer<Res>>, "hasRecords" | "denied"> = {},
  ) => guard({ request, response, handle, betweenBrokers: true, ...more }, brokersOnly);
  const withoutBackups = {
    ...EMPTY_INCREMENT_REPLY,
    errorCode: ErrorCode.INVALID_CONFIG,
    errorMessage: "it has no backup.url",
  };
  return [
    serve(brokerHeartbeatRequest, brokerHeartbeatResponse, (request) => broker.heartbeats.answer(request)),
    serve(forwardRegistryCallRequest, forwardRegistryCallResponse, (request) => answerForwarded(broker, request)),
    serve(snapshotStepRequest, snapshotStepResponse, (request) => broker.snapshots.participant.step(request)),
    serve(
      incrementStepRequest,
      incrementStepResponse,
      (request) => broker.backups()?.participant.step(request) ?? withoutBackups,
    ),

    // Served by the leaders of partitions.
    serve(
      describeLagRequest,
      describeLagResponse,
      async ({ positions }) => ({ results: await broker.measurements.probe.lagsOf(positions) }),
      { denied: () => ({ results: [] }) },
    ),
    serve(
      shareStateRequest,
      shareStateResponse,
      (request) => deferReply(broker.shares.state(request).then((results) => ({ errorCode: ErrorCode.NONE, results }))),
    ),
    serve(
      appendDeadLettersRequest,
      appendDeadLettersResponse,
      (request) => deferReply(broker.shares.deadLetters.append({ ...request, batch: request.batch.slice() })),
      { hasRecords: true },
    ),

    // Served by coordinators.
    serve(
      verifyShareTopicRequest,
      verifyShareTopicResponse,
      ({ groupId, topic }) => broker.groups.of(groupId).shareTopics.verify(groupId, topic),
    ),
    serve(
      restoreOffsetsRequest,
      restoreOffsetsResponse,
      (request) => commitRestored(broker, request).catch((error) => ({ ...refusalOfFailure(error), activeGroups: [] })),
    ),
    serve(
      abortTransactionsRequest,
      abortTransactionsResponse,
      async (request) => ({ errorCode: await broker.transactions.ofShard(request.shard).abortIn(request) }),
    ),
  ];
}
