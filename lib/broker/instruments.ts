/**
 * Hooks for a program that embeds a broker. Only the npm package's test cluster uses them; no flag, setting or request
 * leads here, and the code that injects faults is not in the executable.
 */

import type { Clock } from "../base/clock.ts";
import type { Connection } from "../network/server/connection.ts";
import type { AnyHandler } from "../network/server/handler.ts";
import type { Broker } from "./handlers/shared/served_broker.ts";

/** The objects of a running broker that the hooks can access. */
export interface BrokerInternals {
  readonly broker: Broker;
  readonly connections: ReadonlySet<Connection>;
  /** Runs retention and compaction now. */
  maintainLogs(): Promise<void>;
}

export interface Instruments {
  /** The clock of groups and transactions. Unlike the broker's own, it can skip ahead without ending any lease. */
  readonly coordinatorClock: Clock;
  /** Returns the handler to use in place of `handler`. */
  wrap(handler: AnyHandler, broker: Broker): AnyHandler;
  /** Called before the broker accepts connections. */
  attach(internals: BrokerInternals): void;
}
