/** Waits for work that is ready to run, in tests whose timers are on a simulated clock. */

import { nextTurn } from "../../lib/base/clock.ts";

/** Enough event loop turns for the runtime to poll its sockets, and for a pending `yieldToEventLoop` to end. */
const TURNS = 64;

/**
 * Resolves after a fixed number of turns of the event loop. `yieldToEventLoop` does not suit tests: it ends early on a
 * busy machine.
 */
export async function drainEventLoop(): Promise<void> {
  for (let turn = 0; turn < TURNS; turn++) await nextTurn();
}
