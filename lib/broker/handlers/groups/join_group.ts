/** JoinGroup (0–9): a member joins the next generation of a classic group. */

import { ErrorCode } from "../../../base/errors.ts";
import { deferReply } from "../../../network/server/handler.ts";
import { joinGroupRequest, joinGroupResponse } from "../../../protocol/messages/join_group.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";

/** First version in which a new member must rejoin with the id it is given (KIP-394). */
const KNOWN_ID_SINCE = 4;
/** First version in which the protocol type and name may be null. */
const NULLABLE_SINCE = 7;
/** First version in which the leader can skip the assignment (KIP-814). */
const SKIP_ASSIGNMENT_SINCE = 9;

export function joinGroupHandler(
  { groups }: Pick<Broker, "groups">,
): CheckingHandler<ValueOf<typeof joinGroupRequest>, InputOf<typeof joinGroupResponse>> {
  return {
    request: joinGroupRequest,
    response: joinGroupResponse,
    overloadError: ErrorCode.COORDINATOR_NOT_AVAILABLE,
    denied: (_, errorCode, { apiVersion }) => ({
      throttleTimeMs: 0,
      errorCode,
      generationId: -1,
      protocolType: null,
      protocolName: noProtocol(apiVersion),
      leader: "",
      skipAssignment: false,
      memberId: "",
      members: [],
    }),
    handle(request, { apiVersion, clientId, clientHost }) {
      const { groupId, memberId, groupInstanceId, protocolType, protocols, sessionTimeoutMs } = request;
      const rebalanceTimeoutMs = apiVersion === 0 ? sessionTimeoutMs : Math.max(0, request.rebalanceTimeoutMs);
      const joining = groups.of(groupId).join(groupId, {
        memberId,
        protocolType,
        needsKnownId: apiVersion >= KNOWN_ID_SINCE,
        knowsSkipAssignment: apiVersion >= SKIP_ASSIGNMENT_SINCE,
        metadata: {
          instanceId: groupInstanceId,
          clientId: clientId ?? "",
          clientHost: `/${clientHost}`,
          sessionTimeoutMs,
          rebalanceTimeoutMs,
          protocols,
        },
      });
      return deferReply(joining.then((reply) => ({
        throttleTimeMs: 0,
        ...reply,
        members: [...reply.members],
        protocolName: reply.protocolName ?? noProtocol(apiVersion),
      })));
    },
  };
}

function noProtocol(apiVersion: number): string | null {
  return apiVersion < NULLABLE_SINCE ? "" : null;
}
