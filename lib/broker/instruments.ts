/**
 * Hooks for a program that embeds a broker. Only `kaas test-broker` uses them. No flag, setting or request of an ordinary
 * broker leads here.
 */

import type { Clock } from "../base/clock.ts";
import type { Connection } from "../network/server/connection.ts";
import type { AnyHandler } from "../network/server/handler.ts";
import type { AccessPolicy, Caller } from "../security/authorization/authorizer.ts";
import type { Broker } from "./handlers/shared/served_broker.ts";

/** The objects of a running broker that the hooks can access. */
export interface BrokerInternals {
  readonly broker: Broker;
  readonly connections: ReadonlySet<Connection>;
  /** Runs retention and compaction now. */
  maintainLogs(): Promise<void>;
  /** Reads the assignment now, as if a controller had announced one. */
  pollAssignment(): void;
  /** Closes the listeners and all connections, as the end of the process would. Resolves when the ports are free. */
  closeSockets(): Promise<void>;
}

export interface Instruments {
  /** The clock of committed offsets and transactions. It can skip ahead without ending any lease or session. */
  readonly coordinatorClock: Clock;
  /** Returns the ID that a topic must get when it is created, if any. */
  formerTopicId(name: string): string | undefined;
  /** Returns what decides a caller's access, in place of the ACLs alone. */
  policyFor(caller: Caller, acls: AccessPolicy): AccessPolicy;
  /** Returns the handlers to use in place of the broker's own. */
  wrap(handlers: readonly AnyHandler[], broker: Broker): AnyHandler[];
  /** Called before the broker accepts connections. */
  attach(internals: BrokerInternals): void;
}
