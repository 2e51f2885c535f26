/**
 * Keeps a broker that has been replaced from answering with its old state, such as the end of a log or the epoch of a
 * producer. A client would act on that answer: reset its offset, or give up as fenced.
 */

import { andThen } from "../../../base/async/yielding.ts";
import type { GuardedHandler } from "./guard.ts";
import type { Broker } from "./served_broker.ts";

/**
 * Wraps a handler so that it runs after a check for a revocation. Finding a revocation ends the session, so the handler
 * then answers that this broker is not the leader or coordinator.
 */
export function verified({ session }: Pick<Broker, "session">, handler: GuardedHandler): GuardedHandler {
  return {
    ...handler,
    handle: (request, context) => andThen(session.verify(), () => handler.handle(request, context)),
  };
}
