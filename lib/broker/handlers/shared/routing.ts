/**
 * Sends clients away from a broker that has lost its session. Such a broker may be cut off from the volume, and would
 * then go on naming itself as leader and coordinator. A closed connection makes every client ask another broker.
 */

import { CloseConnection } from "../../../network/server/handler.ts";
import type { GuardedHandler } from "./guard.ts";
import type { Broker } from "./served_broker.ts";

/** Returns whether a broker has no session, and knows of others that may have one. */
export function isCutOff({ nodeId, session, cluster }: Pick<Broker, "nodeId" | "session" | "cluster">): boolean {
  return session.confirm() === false && cluster.nodeIds().some((id) => id !== nodeId);
}

/** Wraps the handler of an API that tells clients where to send their requests. */
export function routing(broker: Broker, handler: GuardedHandler): GuardedHandler {
  return {
    ...handler,
    handle(request, context) {
      if (isCutOff(broker)) throw new CloseConnection("this broker has no session");
      return handler.handle(request, context);
    },
  };
}
