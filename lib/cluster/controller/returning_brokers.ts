/**
 * Decides whether balancing waits for a broker that has restarted. Pure.
 *
 * In a rolling restart, a broker that got its partitions back at once would hand some on again with the next restart.
 * Clients that retry only a few times then fail, so those moves wait until the brokers have stopped changing.
 *
 * A broker is *returning* from the end of its session until a rebalance may include it. The assignment has that mark,
 * so it outlasts the controller. An older controller drops the mark, and balances at once.
 */

import type { Assignment } from "../membership/assignment.ts";

interface Member {
  readonly id: string;
  readonly alive: boolean;
  readonly draining: boolean;
  readonly brokerEpoch: number;
}

export interface Returns {
  /** Whether no automatic rebalance may begin. */
  readonly defersRebalance: boolean;
  /** The brokers to mark in the next assignment. */
  readonly returning: ReadonlySet<string>;
  /** Those of them that have come back since the previous assignment. */
  readonly justReturned: ReadonlySet<string>;
}

/** @param mayWait false once the brokers have been unchanged for long enough, and while a rebalance runs */
export function returnsOf(previous: Assignment | null, brokers: readonly Member[], mayWait: boolean): Returns {
  const before = new Map(previous?.brokers.map((broker) => [broker.id, broker]));
  const wasAlive = ({ id }: Member): boolean => (before.get(id)?.health ?? "dead") !== "dead";
  const keepsSession = (broker: Member): boolean =>
    broker.alive && wasAlive(broker) && before.get(broker.id)!.brokerEpoch === broker.brokerEpoch;
  // If no session is left, the whole cluster starts. All count as new then, or the first would keep every partition.
  const marked = brokers.some(keepsSession)
    ? brokers.filter((broker) => before.get(broker.id)?.returning || (wasAlive(broker) && !keepsSession(broker)))
    : [];
  const eligible = brokers.filter(({ alive, draining }) => alive && !draining);
  // A new broker, or one whose drain was cancelled, does not wait. Its rebalance serves the returning ones too.
  const isJoining = (broker: Member): boolean =>
    keepsSession(broker) ? before.get(broker.id)!.health === "draining" : !marked.includes(broker);
  const defersRebalance = mayWait && eligible.some((broker) => marked.includes(broker)) && !eligible.some(isJoining);
  const returning = marked.filter(({ alive }) => defersRebalance || !alive);
  return {
    defersRebalance,
    returning: new Set(returning.map(({ id }) => id)),
    justReturned: new Set(returning.flatMap((broker) => broker.alive && !keepsSession(broker) ? broker.id : [])),
  };
}
