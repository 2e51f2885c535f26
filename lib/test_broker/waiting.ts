/** The one way in which a test's calls wait. */

import { sleep, systemClock } from "../base/clock.ts";

const MAX_INTERVAL_MS = 25;
const MAX_SHOWN = 20;

/**
 * Waits until `obstacles` returns none. It is asked often at first, since most waits are short.
 * @throws {Error} with the last obstacles
 */
export async function waitFor(
  what: string,
  timeoutMs: number,
  obstacles: () => readonly string[] | Promise<readonly string[]>,
): Promise<void> {
  const startMs = systemClock.monotonicMs();
  for (;;) {
    const waitedMs = systemClock.monotonicMs() - startMs;
    const left = await obstacles();
    const spentMs = systemClock.monotonicMs() - startMs - waitedMs;
    if (left.length === 0) return;
    if (waitedMs >= timeoutMs) {
      const lines = left.length > MAX_SHOWN
        ? [...left.slice(0, MAX_SHOWN), `and ${left.length - MAX_SHOWN} more`]
        : left;
      throw new Error([`timed out after ${timeoutMs} ms waiting ${what}:`, ...lines].join("\n  "));
    }
    // The clients that are waited for need this thread too.
    await sleep(systemClock, Math.max(Math.min(waitedMs / 20, MAX_INTERVAL_MS), Math.min(spentMs, waitedMs)));
  }
}
