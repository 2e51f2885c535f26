/**
 * A member can outlive its group, through a reset. Kafka's answer to its heartbeat, GROUP_ID_NOT_FOUND, is fatal to
 * clients. A test broker answers UNKNOWN_MEMBER_ID instead, on which they join again. A join keeps Kafka's answer.
 */

import { ErrorCode } from "../../lib/base/errors.ts";
import { type AnyHandler, DeferredReply, deferReply, type Reply } from "../../lib/network/server/handler.ts";
import type { Part } from "./error_codes.ts";

const HEARTBEAT = /^(Consumer|Share|Streams)GroupHeartbeatRequest$/;

/** Returns the handler to use in place of a broker's own. */
export function rejoining(handler: AnyHandler): AnyHandler {
  if (!HEARTBEAT.test(handler.request.name)) return handler;
  return {
    ...handler,
    async handle(request, context) {
      const reply = await handler.handle(request, context);
      return request.memberEpoch === 0 ? reply : asUnknownMember(reply);
    },
  };
}

function asUnknownMember(reply: Reply<Part>): Reply<Part> {
  if (reply instanceof DeferredReply) return deferReply(reply.reply.then(asUnknownMember));
  const isGone = reply !== null && "errorCode" in reply && reply.errorCode === ErrorCode.GROUP_ID_NOT_FOUND;
  return isGone ? { ...reply, errorCode: ErrorCode.UNKNOWN_MEMBER_ID } : reply;
}
