/** BrokerHeartbeat (0–2): another broker reports a change on the volume. See `broker_heartbeats.ts`. */

import type { Handler } from "../../../network/server/handler.ts";
import { brokerHeartbeatRequest, brokerHeartbeatResponse } from "../../../protocol/messages/broker_heartbeat.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { Broker } from "../shared/served_broker.ts";

export function brokerHeartbeatHandler(
  broker: Pick<Broker, "heartbeats" | "session">,
): Handler<ValueOf<typeof brokerHeartbeatRequest>, InputOf<typeof brokerHeartbeatResponse>> {
  return {
    request: brokerHeartbeatRequest,
    response: brokerHeartbeatResponse,
    betweenBrokers: true,
    handle: (request) => ({
      throttleTimeMs: 0,
      errorCode: 0,
      isCaughtUp: broker.heartbeats.received(request),
      isFenced: !broker.session.isValid(),
      shouldShutDown: false,
    }),
  };
}
