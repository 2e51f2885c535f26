/**
 * Finds the brokers that have lost their network, but not the volume. They are drained, so they close their partitions
 * themselves and nothing is fenced. The evidence is all in the broker records, so a controller that is itself cut off
 * comes to the same verdict.
 *
 * A broker that no majority reaches is drained only if another broker is better off:
 *
 *     the other broker is     has served clients since the outage  drains the broker
 *     reached by a majority   yes                                  always
 *     reached by a majority   no                                   if that has served no client since
 *     not reached either      yes                                  if that has served none since, and was once reached
 *     not reached either      no                                   never
 *
 * A shortage of CPU looks like a network fault. A busy process may look at its sockets only once a second, and the first
 * heartbeat to a broker that has just started needs a connection and a login. So such waits do not count as silence.
 */

import type { Clock } from "../../base/clock.ts";
import type { Assignment } from "../membership/assignment.ts";
import { brokerIdByName, type BrokerRecord, type Silence } from "../membership/broker_record.ts";
import { brokerIdOf, workerOf } from "../membership/worker_ids.ts";

// The following durations are multiples of the session timeout, in which a session is renewed four times.
// A broker counts as unreachable when no majority has reached it for this long.
const SILENT = 0.5;
/** Client traffic within this time after a network failure is ignored: requests were in flight, and reports lag. */
const AFTERMATH = 0.3;
/**
 * How long a broker must stay suspect before it is drained. Brokers report the same failure at different times, so each
 * must have renewed its session in between.
 */
const CONFIRMED = 0.4;
/** How long a drained broker must be free of suspicion, so that a flapping link keeps it drained. */
const HEALED = 3;
/** How often each side looks at its sockets for a connection, a login and a heartbeat, with one retry. */
const POLLS_PER_CONTACT = 10;

export class UnreachableBrokers {
  /** The latest renewal of each broker, and when that was first seen. All times are monotonic ms. */
  readonly #renewals = new Map<number, { readonly renewals: number; readonly atMs: number }>();
  readonly #suspectSinceMs = new Map<number, number>();
  /** The drained brokers, and when each was last suspect. */
  #drained = new Map<number, number>();

  constructor(private readonly clock: Clock) {}

  /** Returns whether a node's broker is to be drained. */
  has(nodeId: number): boolean {
    return this.#drained.has(brokerIdOf(nodeId));
  }

  /** Starts from the verdicts of an earlier controller. */
  inherit(assignment: Assignment | null): void {
    const unreachable = assignment?.brokers.filter(({ unreachable }) => unreachable) ?? [];
    this.#drained = new Map(unreachable.map(({ id }) => [brokerIdByName(id), this.clock.monotonicMs()]));
    this.#suspectSinceMs.clear();
  }

  /** @param live the records of the live brokers that are not being drained for another reason */
  observe(live: readonly BrokerRecord[]): void {
    const nowMs = this.clock.monotonicMs();
    const judged = live.filter(({ nodeId, silence }) => workerOf(nodeId) === 0 && silence).map((one) =>
      withWorkers(one, live)
    );
    const witnesses = judged.map((record) => this.#atWorst(record, nowMs));
    for (const [at, { nodeId, durationMs, silence }] of judged.entries()) {
      if (witnesses.toSpliced(at, 1).some((other) => isBetterOff(other, silence!, durationMs))) {
        const sinceMs = this.#suspectSinceMs.get(nodeId) ?? nowMs;
        this.#suspectSinceMs.set(nodeId, sinceMs);
        if (this.has(nodeId) || nowMs - sinceMs >= CONFIRMED * durationMs) this.#drained.set(nodeId, nowMs);
      } else {
        this.#suspectSinceMs.delete(nodeId);
        if (nowMs - (this.#drained.get(nodeId) ?? nowMs) >= HEALED * durationMs) this.#drained.delete(nodeId);
      }
    }
    const isNoneLeft = live.every(({ nodeId }) => this.has(nodeId));
    for (const nodeId of new Set([...this.#drained.keys(), ...this.#suspectSinceMs.keys()])) {
      const isJudged = judged.some((record) => record.nodeId === nodeId);
      if (!isJudged) this.#suspectSinceMs.delete(nodeId);
      if (!isJudged || (isNoneLeft && !this.#suspectSinceMs.has(nodeId))) this.#drained.delete(nodeId);
    }
  }

  /** Returns a broker's reported silence plus the age of that report. This assumes the worst: it may have died. */
  #atWorst({ nodeId, renewals, silence }: BrokerRecord, nowMs: number): Silence {
    if (this.#renewals.get(nodeId)?.renewals !== renewals) this.#renewals.set(nodeId, { renewals, atMs: nowMs });
    const ageMs = nowMs - this.#renewals.get(nodeId)!.atMs;
    return { ...silence!, brokersMs: silence!.brokersMs + ageMs, clientsMs: silence!.clientsMs + ageMs };
  }
}

/** Returns the record of a broker's first worker, with the most recent client traffic of any of its workers. */
function withWorkers(first: BrokerRecord, live: readonly BrokerRecord[]): BrokerRecord {
  const workers = live.filter(({ nodeId }) => brokerIdOf(nodeId) === first.nodeId);
  const clientsMs = Math.min(...workers.map(({ silence }) => silence?.clientsMs ?? Infinity));
  return { ...first, silence: { ...first.silence!, clientsMs } };
}

function isBetterOff(other: Silence, own: Silence, sessionMs: number): boolean {
  const isReached = ({ brokersMs }: Silence) => brokersMs < SILENT * sessionMs;
  const hasServed = ({ clientsMs }: Silence) => clientsMs < own.brokersMs - AFTERMATH * sessionMs;
  const [ownDelayMs, otherDelayMs] = [own, other].map(({ pollMs = 0 }) => POLLS_PER_CONTACT * pollMs);
  if (own.brokersMs < SILENT * sessionMs + ownDelayMs + otherDelayMs) return false;
  // All logins at an overloaded broker may time out. Draining it would only overload the next.
  if (ownDelayMs > SILENT * sessionMs && hasServed(own)) return false;
  if (isReached(other) && other.wasReached) return hasServed(other) || !hasServed(own);
  return hasServed(other) && !hasServed(own) && own.wasReached;
}
