/** Heartbeat (0–4): renews a classic member's session and notifies it of a rebalance. */

import { finishesWithin } from "../../../base/clock.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { deferReply, type Handler } from "../../../network/server/handler.ts";
import { heartbeatRequest, heartbeatResponse } from "../../../protocol/messages/heartbeat.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { Broker } from "../shared/served_broker.ts";

/** How long a heartbeat waits for its coordinator to load, in ms. */
const LOAD_WAIT_MS = 2000;

export function heartbeatHandler(
  { clock, groups }: Pick<Broker, "clock" | "groups">,
): Handler<ValueOf<typeof heartbeatRequest>, InputOf<typeof heartbeatResponse>> {
  return {
    request: heartbeatRequest,
    response: heartbeatResponse,
    handle({ groupId, memberId, groupInstanceId, generationId }) {
      const heartbeat = () => groups.of(groupId).heartbeat(groupId, memberId, groupInstanceId, generationId);
      const errorCode = heartbeat();
      if (errorCode !== ErrorCode.COORDINATOR_LOAD_IN_PROGRESS) return { throttleTimeMs: 0, errorCode };
      // The Java consumer fails on this error. Kafka reports success instead: sessions restart after loading.
      return deferReply(
        finishesWithin(clock, LOAD_WAIT_MS, groups.of(groupId).loaded).then(() => {
          const code = heartbeat();
          return { throttleTimeMs: 0, errorCode: code === errorCode ? ErrorCode.NONE : code };
        }),
      );
    },
  };
}
