/**
 * The machine's clock, without the time in which this process did not run.
 *
 * A broker has many timeouts of a second or less. On this clock, a pause of the machine lets none of them expire. The
 * wall clock stays real, so the broker sees the pause as it sees a suspended machine.
 */

import { type Clock, repeat, systemClock } from "../../../lib/base/clock.ts";

const TICK_MS = 25;
/** A longer gap between two readings is a pause, and counts as this much. */
const MAX_STEP_MS = 100;

let lastMs = systemClock.monotonicMs();
let pausedMs = 0;

function monotonicMs(): number {
  const nowMs = systemClock.monotonicMs();
  pausedMs += Math.max(0, nowMs - lastMs - MAX_STEP_MS);
  lastMs = nowMs;
  return nowMs - pausedMs;
}

repeat(systemClock, TICK_MS, monotonicMs);

export const steadyClock: Clock = {
  wallMs: systemClock.wallMs,
  monotonicMs,
  schedule(delayMs, fire) {
    const dueMs = monotonicMs() + delayMs;
    const fireIfDue = () => {
      const leftMs = dueMs - monotonicMs();
      if (leftMs > 1) timer = systemClock.schedule(leftMs, fireIfDue);
      else fire();
    };
    let timer = systemClock.schedule(delayMs, fireIfDue);
    return { cancel: () => timer.cancel() };
  },
};
