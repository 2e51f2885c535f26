/**
 * Measures who still reaches this broker. Brokers send each other heartbeats, and each renewal of a session carries the
 * result over the volume. See `controller/unreachable_brokers.ts` for the verdict.
 *
 * Dedicated controllers do not count: a controller may share the machine that is cut off.
 */

import { type Clock, onTicks, type Timer } from "../../base/clock.ts";
import type { Component } from "../../base/lifecycle.ts";
import type { LeaseWatch } from "../lease/lease_watch.ts";
import type { BrokerRecord, Silence } from "./broker_record.ts";
import type { Heartbeats } from "./heartbeats.ts";
import type { Membership } from "./membership.ts";
import { workerOf } from "./worker_ids.ts";

const PROBES_PER_SESSION = 8;

export interface ReachabilityOptions {
  readonly clock: Clock;
  readonly sessionMs: number;
  readonly membership: Membership;
  readonly brokers: LeaseWatch<BrokerRecord>;
  readonly heartbeats: Heartbeats;
  /** Returns a number that grows while clients write or read. */
  clientActivity(): number;
  /** Resolves when this process has looked at its sockets. */
  nextSocketPoll(): Promise<void>;
}

/** A broker's first worker probes for all. The other workers measure only their clients. */
export class Reachability implements Component {
  /** In monotonic ms. */
  #reachedAtMs = 0;
  #servedAtMs = 0;
  #wasReached = false;
  #activity = 0;
  /** The waits for a socket poll that began in the last session timeout. */
  #polls: { readonly beganMs: number; endedMs?: number }[] = [];
  #timer: Timer | null = null;

  constructor(private readonly options: ReachabilityOptions) {}

  start(): void {
    const { clock, sessionMs, membership, heartbeats } = this.options;
    this.#reachedAtMs = this.#servedAtMs = clock.monotonicMs();
    membership.report.addSource(() => ({ silence: this.#measure() }));
    this.#timer = onTicks(clock, sessionMs / PROBES_PER_SESSION, () => {
      this.#measure();
      void this.#timeSocketPoll();
      for (const nodeId of this.#peers()) heartbeats.probe(nodeId);
    });
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Returns the first worker of each other live broker. */
  #peers(): number[] {
    const { brokers, membership } = this.options;
    if (workerOf(membership.nodeId) > 0) return [];
    const live = brokers.observations().filter(({ alive, record }) => alive && workerOf(record.nodeId) === 0);
    return live.map(({ record }) => record.nodeId).filter((nodeId) => nodeId !== membership.nodeId);
  }

  async #timeSocketPoll(): Promise<void> {
    const { clock, nextSocketPoll } = this.options;
    this.#polls = [...this.#polls, { beganMs: clock.monotonicMs() }].slice(-PROBES_PER_SESSION);
    const poll = this.#polls.at(-1)!;
    await nextSocketPoll();
    poll.endedMs = clock.monotonicMs();
  }

  #measure(): Silence {
    const { clock, membership, heartbeats, clientActivity } = this.options;
    const nowMs = clock.monotonicMs();
    // Nobody sends heartbeats to a broker without a session, so that time says nothing about its network.
    if (membership.current() === null) this.#reachedAtMs = nowMs;
    if (this.#activity !== clientActivity()) this.#servedAtMs = nowMs;
    this.#activity = clientActivity();
    // Together with this broker, the first half of its peers is a majority.
    const heardAtMs = this.#peers().map((nodeId) => heartbeats.heardAtMs.get(nodeId) ?? -1).sort((a, b) => b - a);
    const majorityAtMs = heardAtMs[Math.ceil(heardAtMs.length / 2) - 1] ?? nowMs;
    this.#wasReached ||= heardAtMs.length > 0 && majorityAtMs >= 0;
    this.#reachedAtMs = Math.max(this.#reachedAtMs, majorityAtMs);
    return {
      brokersMs: Math.round(nowMs - this.#reachedAtMs),
      clientsMs: Math.round(nowMs - this.#servedAtMs),
      wasReached: this.#wasReached,
      pollMs: Math.round(Math.max(0, ...this.#polls.map(({ beganMs, endedMs = nowMs }) => endedMs - beganMs))),
    };
  }
}
