/** GetTelemetrySubscriptions and PushTelemetry (KIP-714). As in Kafka, they need no rights. */

import { andThen } from "../../../base/async/yielding.ts";
import type { Handler } from "../../../network/server/handler.ts";
import {
  getTelemetrySubscriptionsRequest,
  getTelemetrySubscriptionsResponse,
} from "../../../protocol/messages/get_telemetry_subscriptions.ts";
import { pushTelemetryRequest, pushTelemetryResponse } from "../../../protocol/messages/push_telemetry.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { Broker } from "../shared/served_broker.ts";

export function getTelemetrySubscriptionsHandler(
  broker: Pick<Broker, "telemetry">,
): Handler<ValueOf<typeof getTelemetrySubscriptionsRequest>, InputOf<typeof getTelemetrySubscriptionsResponse>> {
  return {
    request: getTelemetrySubscriptionsRequest,
    response: getTelemetrySubscriptionsResponse,
    isListedFor: () => broker.telemetry.isEnabled,
    handle: ({ clientInstanceId }, context) => broker.telemetry.subscribe(clientInstanceId, context),
  };
}

export function pushTelemetryHandler(
  broker: Pick<Broker, "telemetry" | "yielder" | "clock">,
): Handler<ValueOf<typeof pushTelemetryRequest>, InputOf<typeof pushTelemetryResponse>> {
  return {
    request: pushTelemetryRequest,
    response: pushTelemetryResponse,
    isListedFor: () => broker.telemetry.isEnabled,
    handle: (request, context) =>
      // A small push can decompress to a large one.
      andThen(broker.yielder.beforeNext(), () => {
        const startMs = broker.clock.monotonicMs();
        const errorCode = broker.telemetry.push(request, context);
        broker.yielder.worked(broker.clock.monotonicMs() - startMs);
        return { throttleTimeMs: 0, errorCode };
      }),
  };
}
