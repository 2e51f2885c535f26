/**
 * Decides which brokers are evidently dead, long before their sessions expire. A wrong verdict costs a move and never a
 * record (see `../lease/revocation.ts`), so the evidence need not be proof:
 *
 * - The broker's address, at which this session has answered before, refuses connections, and the observer's own network
 *   is not to blame (see `Refusal` in `../membership/heartbeats.ts`).
 * - Or the broker is silent both on the network and on the volume.
 *
 * A broker whose volume stalls still answers, and a broker without a network still renews its session. So neither a stall
 * for everybody nor an observer that is cut off leads to a verdict. Nor does an overload: the broker's record says how slow
 * it is, and an observer that is slow itself judges by the time at which it read the volume.
 */

import type { Clock } from "../../base/clock.ts";
import type { LeaseWatch } from "../lease/lease_watch.ts";
import type { BrokerRecord } from "../membership/broker_record.ts";
import type { Heartbeats } from "../membership/heartbeats.ts";

/**
 * The silence after which a broker counts as dead, as a fraction of the session timeout. A live broker renews its
 * session four times per timeout.
 */
const SILENT_FRACTION = 1 / 3;
/** A broker that is merely busy answers within this time. */
const MIN_SILENT_MS = 3000;
/** An overloaded broker may be silent for this many times as long as it has recently taken to look at its sockets. */
const SILENT_POLLS = 2;
/** An observer reads the leases of silent brokers at least this often, unless it is overloaded. */
const READ_INTERVAL_MS = 500;
/** An observer that has not looked for this long may have been paused, together with the broker. */
const MAX_GAP_MS = 1000;
/**
 * If a broker was revoked for silence and has returned, silence does not get it revoked again for this long. Its
 * session has to expire instead.
 */
const FLAPPING_WINDOW_MS = 10 * 60_000;

export type Evidence = "refuses connections" | "is silent";

export class FailureDetector {
  /** All times are monotonic ms. */
  #lookedMs = -Infinity;
  #watchingSinceMs = 0;
  /** The last verdict on each node. */
  readonly #verdicts = new Map<
    number,
    { readonly epoch: number; readonly evidence: Evidence; readonly atMs: number }
  >();

  constructor(
    private readonly clock: Clock,
    private readonly brokers: LeaseWatch<BrokerRecord>,
    private readonly heartbeats: Heartbeats,
  ) {}

  /** Returns why a broker with a valid session should count as dead, or undefined. Call several times a second. */
  evidenceAgainst(record: BrokerRecord): Evidence | undefined {
    const nowMs = this.clock.monotonicMs();
    if (nowMs - this.#lookedMs > MAX_GAP_MS) this.#watchingSinceMs = nowMs;
    this.#lookedMs = nowMs;
    const evidence = this.#evidence(record, nowMs);
    const last = this.#verdicts.get(record.nodeId);
    // Only repeated silence suggests a false alarm. Refused connections always count, as in a crash loop.
    const isFlapping = evidence === "is silent" && last?.evidence === evidence && last.epoch < record.epoch &&
      nowMs - last.atMs < FLAPPING_WINDOW_MS;
    if (evidence === undefined || isFlapping) return undefined;
    this.#verdicts.set(record.nodeId, { epoch: record.epoch, evidence, atMs: nowMs });
    return evidence;
  }

  #evidence(record: BrokerRecord, nowMs: number): Evidence | undefined {
    const contact = this.heartbeats.contactWith(record);
    if (contact === undefined) return undefined;
    if (contact.isRefused && !record.isClosing) return "refuses connections";
    const sinceMs = Math.max(contact.lastMs, this.brokers.renewedAtMs(record.holder), this.#watchingSinceMs);
    const untilMs = Math.min(nowMs, this.brokers.currentAsOfMs + READ_INTERVAL_MS);
    const overloadedMs = SILENT_POLLS * (record.silence?.pollMs ?? 0);
    const limitMs = Math.max(MIN_SILENT_MS, SILENT_FRACTION * record.durationMs, overloadedMs);
    return untilMs - sinceMs >= limitMs ? "is silent" : undefined;
  }
}
