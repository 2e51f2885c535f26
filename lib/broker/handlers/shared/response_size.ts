/** The size of responses with records. */

import { clientOf } from "../../../base/client.ts";
import type { RequestContext } from "../../../network/server/handler.ts";
import type { Broker } from "./served_broker.ts";

/** Each response of a session repeats its unknown and forbidden partitions. A session with more of these ends. */
export const MAX_REFUSED_IN_SESSION = 100;
/** Responses shrink as their client's memory runs out, down to this size. */
export const MIN_RESPONSE_BYTES = 1 << 20;

/** Returns how many of the bytes that a client asks for one response may have. */
export function maxResponseBytes(broker: Broker, context: RequestContext, askedBytes: number): number {
  return Math.min(
    askedBytes,
    broker.config.get("fetch.max.bytes"),
    broker.quotas.maxFetchBytes(context),
    Math.max(Math.floor(broker.memory.responses.roomFor(clientOf(context)) / 2), MIN_RESPONSE_BYTES),
  );
}
