/** A clock whose timers fire late, as on an overloaded thread. */

import type { Clock, Timer } from "../../../lib/base/clock.ts";

export class LateClock implements Clock {
  /** Added to the delay of each new timer. */
  lateMs = 0;

  constructor(private readonly clock: Clock) {}

  wallMs(): number {
    return this.clock.wallMs();
  }

  monotonicMs(): number {
    return this.clock.monotonicMs();
  }

  schedule(delayMs: number, fire: () => void): Timer {
    return this.clock.schedule(delayMs + this.lateMs, fire);
  }
}
