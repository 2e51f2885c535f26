/**
 * A clock that notices when the wall clock is ahead of the time that has elapsed, or of the volume's clock. Nothing tells
 * a wrong clock from one that was just corrected, not even the timestamps of clients, which may share it. So the earlier
 * reading decides what expires, until a restart. New records age regardless; see `storage/log/retention.ts`.
 */

import type { Clock } from "./clock.ts";

/** The machine's uptime is known only to the second. */
const TOLERANCE_MS = 5000;
/** A smaller lead hardly delays retention, and file servers are often a few minutes off. */
const NOTABLE_LEAD_MS = 15 * 60_000;

export class GuardedClock implements Clock {
  readonly wallMs: Clock["wallMs"];
  readonly monotonicMs: Clock["monotonicMs"];
  readonly schedule: Clock["schedule"];
  /** The wall-clock time at which the machine is believed to have started. */
  #bootMs: number;
  #reference = "the time that has elapsed since this broker started";

  /** @param uptimeMs unlike monotonic time, this goes on while a laptop sleeps */
  constructor(clock: Clock, private readonly uptimeMs: () => number) {
    this.wallMs = clock.wallMs.bind(clock);
    this.monotonicMs = clock.monotonicMs.bind(clock);
    this.schedule = clock.schedule.bind(clock);
    this.#bootMs = clock.wallMs() - uptimeMs();
  }

  leadMs(): number {
    const leadMs = this.wallMs() - this.#bootMs - this.uptimeMs();
    return leadMs > TOLERANCE_MS ? leadMs : 0;
  }

  /** Covers a clock that was already ahead at the start. @param writtenMs the time of a file that was just written */
  compareWithVolume(writtenMs: number): void {
    const bootMs = Math.round(writtenMs) - this.uptimeMs();
    if (this.#bootMs - bootMs < NOTABLE_LEAD_MS) return;
    this.#bootMs = bootMs;
    this.#reference = "the volume's clock";
  }

  /** Returns a message for `kaas health` while the wall clock is far ahead. */
  problems(): string[] {
    const leadMs = this.leadMs();
    if (leadMs < NOTABLE_LEAD_MS) return [];
    return [
      `the clock is ${(leadMs / 3_600_000).toFixed(1)} hours ahead of ${this.#reference}, so older data expires that ` +
      "much later; if a clock is wrong, correct it; if this machine has only slept, nothing needs to be done",
    ];
  }
}
