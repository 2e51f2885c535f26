/** ShareAcknowledge (1–2): acknowledges records without fetching, and responds when that is durable. */

import { ErrorCode } from "../../../base/errors.ts";
import { deferReply } from "../../../network/server/handler.ts";
import {
  shareAcknowledgeRequest,
  shareAcknowledgeResponse,
  ShareSessionEpoch,
} from "../../../protocol/messages/share_fetch.ts";
import type { InputOf } from "../../../protocol/schema.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";
import { acknowledge, type AcknowledgeRequest, byTopic, namedPartitions } from "./acknowledgements.ts";

export function shareAcknowledgeHandler(
  broker: Broker,
): CheckingHandler<AcknowledgeRequest, InputOf<typeof shareAcknowledgeResponse>> {
  return {
    request: shareAcknowledgeRequest,
    response: shareAcknowledgeResponse,
    async handle(request, context, access) {
      const { sessions, rulesOf } = broker.shares;
      const session = sessions.resume(request.groupId!, request.memberId!, request.shareSessionEpoch);
      const named = namedPartitions(request);
      const { saved } = await acknowledge(broker, request, context, access, named);
      const closed = request.shareSessionEpoch === ShareSessionEpoch.close && sessions.close(session);
      return deferReply(
        Promise.all([saved, closed]).then(([refusals]) => {
          const parts = named.map((one, at) => ({
            ...one,
            errorCode: refusals[at]?.errorCode ?? ErrorCode.NONE,
            errorMessage: refusals[at]?.message ?? null,
          }));
          return { ...byTopic(broker, context, parts), acquisitionLockTimeoutMs: rulesOf(request.groupId!).lockMs };
        }),
      );
    },
  };
}
