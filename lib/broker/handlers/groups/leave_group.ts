/** LeaveGroup (0–5): removes one member (up to version 2) or several. Static members may be named by instance id. */

import { ErrorCode } from "../../../base/errors.ts";
import { deferReply, type Handler } from "../../../network/server/handler.ts";
import { leaveGroupRequest, leaveGroupResponse } from "../../../protocol/messages/leave_group.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { Broker } from "../shared/served_broker.ts";

/** First version that takes several members. */
const SEVERAL_SINCE = 3;

export function leaveGroupHandler(
  { groups }: Pick<Broker, "groups">,
): Handler<ValueOf<typeof leaveGroupRequest>, InputOf<typeof leaveGroupResponse>> {
  return {
    request: leaveGroupRequest,
    response: leaveGroupResponse,
    handle({ groupId, memberId, members }, { apiVersion }) {
      const leaving = apiVersion < SEVERAL_SINCE ? [{ memberId, groupInstanceId: null }] : members;
      const responseOf = (outcome: ErrorCode | ErrorCode[]) => {
        if (!Array.isArray(outcome)) return { throttleTimeMs: 0, errorCode: outcome, members: [] };
        if (apiVersion < SEVERAL_SINCE) return { throttleTimeMs: 0, errorCode: outcome[0], members: [] };
        const left = leaving.map((one, at) => ({
          memberId: one.memberId,
          groupInstanceId: one.groupInstanceId,
          errorCode: outcome[at],
        }));
        return { throttleTimeMs: 0, errorCode: ErrorCode.NONE, members: left };
      };
      const outcome = groups.of(groupId).leave(groupId, leaving);
      return outcome instanceof Promise ? deferReply(outcome.then(responseOf)) : responseOf(outcome);
    },
  };
}
