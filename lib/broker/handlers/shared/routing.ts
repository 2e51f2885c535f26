/**
 * Sends clients away from a broker that has lost its session. Such a broker may be cut off from the volume, and would
 * then continue naming itself as leader and coordinator. A closed connection makes every client ask another broker.
 */

import { until } from "../../../base/clock.ts";
import { ConnectionRegistry } from "../../../network/server/connection_registry.ts";
import { CloseConnection, type ConnectionState } from "../../../network/server/handler.ts";
import { GuardedDisk } from "../../../volume/isolation/guarded_disk.ts";
import type { GuardedHandler } from "./guard.ts";
import type { Broker } from "./served_broker.ts";

const POLL_MS = 100;
/** How long the requests in flight may take to fail by themselves. */
const FINISH_MS = 250;

/** The connections that have been told where to send their requests. */
const answered = new WeakSet<ConnectionState>();

/** Returns whether a broker has no session, and knows of others that may have one. */
function isCutOff({ nodeId, session, cluster }: Pick<Broker, "nodeId" | "session" | "cluster">): boolean {
  return session.confirm() === false && cluster.nodeIds().some((id) => id !== nodeId);
}

/** Wraps the handler of an API that tells clients where to send their requests. */
export function routing(broker: Broker, handler: GuardedHandler): GuardedHandler {
  return {
    ...handler,
    handle(request, context) {
      // franz-go takes a close before the first response for a missing SASL authentication, and fails its records.
      if (answered.has(context.connectionState) && isCutOff(broker)) {
        throw new CloseConnection("this broker has no session on the volume");
      }
      answered.add(context.connectionState);
      return handler.handle(request, context);
    },
  };
}

/**
 * After the session is lost, closes the client connections if the volume hangs or the session does not return in time.
 * A request that waits for the volume would otherwise block its connection, and keep its client from moving on.
 */
export async function closeIfVolumeHangs(
  broker: Broker,
  disk: GuardedDisk,
  clients: ConnectionRegistry,
): Promise<void> {
  const timeoutMs = 2 * broker.config.get("broker.session.timeout.ms");
  await until(broker.clock, () => !isCutOff(broker) || disk.hang !== null, { intervalMs: POLL_MS, timeoutMs });
  if (isCutOff(broker)) await clients.finish(FINISH_MS);
}
