/** BrokerHeartbeat (0–2): a heartbeat from another process of the cluster. See `heartbeats.ts`. */

import type { Handler } from "../../../network/server/handler.ts";
import { brokerHeartbeatRequest, brokerHeartbeatResponse } from "../../../protocol/messages/broker_heartbeat.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { Broker } from "../shared/served_broker.ts";

export function brokerHeartbeatHandler(
  broker: Pick<Broker, "heartbeats">,
): Handler<ValueOf<typeof brokerHeartbeatRequest>, InputOf<typeof brokerHeartbeatResponse>> {
  return {
    request: brokerHeartbeatRequest,
    response: brokerHeartbeatResponse,
    betweenBrokers: true,
    handle: (request) => broker.heartbeats.answer(request),
  };
}
