/** SyncGroup (0–5): the leader of a classic group submits the assignment, and each member receives its part. */

import { ErrorCode } from "../../../base/errors.ts";
import { refusedSync } from "../../../coordinator/groups/classic/replies.ts";
import { deferReply, type Handler } from "../../../network/server/handler.ts";
import { syncGroupRequest, syncGroupResponse } from "../../../protocol/messages/sync_group.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { Broker } from "../shared/served_broker.ts";

/** First version that requires the protocol type and name (KIP-559). */
const PROTOCOL_SINCE = 5;

export function syncGroupHandler(
  { groups }: Pick<Broker, "groups">,
): Handler<ValueOf<typeof syncGroupRequest>, InputOf<typeof syncGroupResponse>> {
  return {
    request: syncGroupRequest,
    response: syncGroupResponse,
    overloadError: ErrorCode.COORDINATOR_NOT_AVAILABLE,
    handle(request, { apiVersion }) {
      const { groupId, groupInstanceId: instanceId, ...sync } = request;
      if (apiVersion >= PROTOCOL_SINCE && (sync.protocolType === null || sync.protocolName === null)) {
        return { throttleTimeMs: 0, ...refusedSync(ErrorCode.INCONSISTENT_GROUP_PROTOCOL) };
      }
      const syncing = groups.of(groupId).sync(groupId, { ...sync, instanceId });
      return deferReply(syncing.then((reply) => {
        // The Java consumer fails on this error. As in Kafka, make the member rejoin instead.
        const isLoading = reply.errorCode === ErrorCode.COORDINATOR_LOAD_IN_PROGRESS;
        return { throttleTimeMs: 0, ...isLoading ? refusedSync(ErrorCode.REBALANCE_IN_PROGRESS) : reply };
      }));
    },
  };
}
