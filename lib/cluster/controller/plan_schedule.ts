/**
 * Decides when the controller plans. A plan may visit every partition, and holds up the moves in progress. So only
 * new input triggers a plan at once. Work left by the last plan, or a withdrawn request, waits for `FOLLOW_UP_MS`.
 */

import type { Assignment } from "../membership/assignment.ts";

const FOLLOW_UP_MS = 100;
/** Stalls expire without new input. The moves that follow must not wait for some unrelated change. */
const IDLE_MS = 60_000;

/** What a plan depends on, besides the topics. */
export interface PlanBasis {
  /** A fingerprint of the brokers, the controller epoch and the planning inputs. */
  readonly state: string;
  /** A fingerprint of each released partition and each manually chosen leader. */
  readonly requests: ReadonlySet<string>;
  readonly previous: Assignment | null;
  /** Whether a live broker has yet to apply `previous`. */
  readonly isBehind: boolean;
  /** Monotonic time. */
  readonly atMs: number;
}

/** Remembers the last plan. */
export class PlanSchedule {
  #last: (PlanBasis & { readonly next: Assignment | null; readonly awaitsBrokers: boolean }) | null = null;

  isDue({ state, requests, previous, isBehind, atMs }: PlanBasis): boolean {
    const last = this.#last;
    if (last === null || previous !== (last.next ?? last.previous) || atMs - last.atMs >= IDLE_MS) return true;
    if (state !== last.state || !requests.isSubsetOf(last.requests) || (last.awaitsBrokers && !isBehind)) return true;
    return (last.next !== null || requests.size < last.requests.size) && atMs - last.atMs >= FOLLOW_UP_MS;
  }

  /**
   * Records a plan.
   * @param next null if it changed nothing
   * @param awaitsBrokers whether it left partitions unassigned until all brokers have caught up
   */
  planned(basis: PlanBasis, next: Assignment | null, awaitsBrokers: boolean): void {
    this.#last = { ...basis, next, awaitsBrokers };
  }

  /** Makes the next plan due. */
  reset(): void {
    this.#last = null;
  }
}
