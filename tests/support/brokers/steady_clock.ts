/**
 * The machine's clock, without the time in which this process did not run.
 *
 * A broker has many timeouts of a second or less. On this clock, a pause of the machine lets none of them expire. The
 * wall clock stays real, so the broker sees the pause as it sees a suspended machine.
 */

import { type Clock, systemClock, type Timer } from "../../../lib/base/clock.ts";

const TICK_MS = 25;
/** A longer gap between two readings is a pause, and counts as this much. */
const MAX_STEP_MS = 100;
const MAX_TIMEOUT_MS = 2 ** 31 - 1;

let lastMs = systemClock.monotonicMs();
let pausedMs = 0;

function monotonicMs(): number {
  const nowMs = systemClock.monotonicMs();
  pausedMs += Math.max(0, nowMs - lastMs - MAX_STEP_MS);
  lastMs = nowMs;
  return nowMs - pausedMs;
}

Deno.unrefTimer(setInterval(monotonicMs, TICK_MS) as unknown as number);

/**
 * Like `setTimeout`, but exempt from Deno's leak check. A stopped broker leaves some timers to the end of its process,
 * and the check would blame them on whichever test is running when they fire.
 */
function scheduleUnchecked(delayMs: number, fire: () => void): Timer {
  const signal = AbortSignal.timeout(Math.min(Math.max(delayMs, 0), MAX_TIMEOUT_MS));
  signal.addEventListener("abort", fire);
  return { cancel: () => signal.removeEventListener("abort", fire) };
}

export const steadyClock: Clock = {
  wallMs: systemClock.wallMs,
  monotonicMs,
  schedule(delayMs, fire) {
    const dueMs = monotonicMs() + delayMs;
    const fireIfDue = () => {
      const leftMs = dueMs - monotonicMs();
      if (leftMs > 1) timer = scheduleUnchecked(leftMs, fireIfDue);
      else fire();
    };
    let timer = scheduleUnchecked(delayMs, fireIfDue);
    return { cancel: () => timer.cancel() };
  },
};
