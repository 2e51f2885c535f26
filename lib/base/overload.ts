/**
 * Tells whether a thread is overloaded, from how late its timers fire. The cause may be too much work, or too little CPU.
 *
 * On an overloaded thread, each step of an asynchronous task waits for a long turn of the event loop. A task with a
 * deadline can avoid those waits by blocking the thread for its steps; see {@link Overload.block}.
 */

import { atNextTick, type Clock, nextTickMs, type Timer } from "./clock.ts";

/** An idle broker wakes up at this interval anyway. */
const TICK_MS = 250;
const LATE_MS = 100;
/** A thread is overloaded while this many of its recent ticks were late. A single pause is no overload. */
const LATE_TICKS = 3;
const RECENT_TICKS = 8;
/** After blocking for this long, a thread has to reach its next tick before it may block again. */
const MAX_BLOCKED_MS = 1000;

/** Watches the calling thread from its construction until `stop`. */
export class Overload {
  /** Whether each recent tick was late. */
  #ticks: boolean[] = [];
  /** The time spent in {@link block} since the last tick. */
  #blockedMs = 0;
  #timer: Timer;

  constructor(private readonly clock: Clock) {
    this.#timer = this.#scheduleTick();
  }

  get isOverloaded(): boolean {
    return this.#ticks.filter((isLate) => isLate).length >= LATE_TICKS;
  }

  /** Whether a task with a deadline should run its next step through {@link block}. */
  get shouldBlock(): boolean {
    return this.isOverloaded && this.#blockedMs < MAX_BLOCKED_MS;
  }

  /** Runs a blocking call. Its time does not count as load, so a slow volume cannot prolong an overload. */
  block<T>(call: () => T): T {
    const startMs = this.clock.monotonicMs();
    try {
      return call();
    } finally {
      this.#blockedMs += this.clock.monotonicMs() - startMs;
    }
  }

  stop(): void {
    this.#timer.cancel();
    this.#ticks = [];
  }

  #scheduleTick(): Timer {
    const { clock } = this;
    const dueMs = nextTickMs(clock, TICK_MS);
    return atNextTick(clock, TICK_MS, () => {
      const lateMs = clock.monotonicMs() - dueMs - this.#blockedMs;
      this.#ticks = [...this.#ticks, lateMs >= LATE_MS].slice(-RECENT_TICKS);
      this.#blockedMs = 0;
      this.#timer = this.#scheduleTick();
    });
  }
}
