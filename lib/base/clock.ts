/** Injectable time and randomness, so that tests and simulations control both. Imports nothing. */

/** A pending timer. Cancelling a timer that has fired is harmless. */
export interface Timer {
  cancel(): void;
}

/** The source of all time. */
export interface Clock {
  /** Returns wall-clock time in ms since 1970; may jump. For timestamps only. */
  wallMs(): number;
  /** Returns monotonic time in ms since an arbitrary start; may pause while the machine is suspended. */
  monotonicMs(): number;
  /** Calls `fire` once after `delayMs`. The timer does not keep the process alive; see {@link keepAlive}. */
  schedule(delayMs: number, fire: () => void): Timer;
  /** Returns by how much the wall clock is suspected to be ahead; see {@link expiryMs}. Absent if nobody watches it. */
  leadMs?(): number;
}

/**
 * Returns the wall-clock time to compare with before something expires for good. It leaves out a jump ahead, so it may
 * be too early, and must not be stored.
 */
export function expiryMs(clock: Clock): number {
  return clock.wallMs() - (clock.leadMs?.() ?? 0);
}

/** The source of all randomness. */
export interface Random {
  /** Returns a number in [0, 1). */
  next(): number;
  /** Returns a random (version 4) UUID in canonical form. */
  uuid(): string;
}

/** Resolves after `delayMs` on `clock`; rejects with the signal's reason when aborted. */
export function sleep(clock: Clock, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) return reject(signal.reason);
    const abort = () => {
      timer.cancel();
      reject(signal?.reason);
    };
    const timer = clock.schedule(delayMs, () => {
      signal?.removeEventListener("abort", abort);
      resolve();
    });
    signal?.addEventListener("abort", abort, { once: true });
  });
}

export interface PollOptions {
  readonly intervalMs: number;
  /** Default: no limit. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Polls `condition`, at once and then after each interval, and resolves to whether it came true. The result is false
 * only after a poll that began when the time was up, so a pause of the process cannot cause a timeout.
 * @throws what `condition` throws, or the signal's reason
 */
export async function until(
  clock: Clock,
  condition: () => boolean | Promise<boolean>,
  { intervalMs, timeoutMs = Infinity, signal }: PollOptions,
): Promise<boolean> {
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  const leftMs = () => Math.max(0, Math.ceil(deadlineMs - clock.monotonicMs()));
  for (;;) {
    const isLast = leftMs() === 0;
    if (await condition()) return true;
    if (isLast) return false;
    await sleep(clock, Math.min(intervalMs, leftMs()), signal);
  }
}

/** A time in ms. A function is evaluated before every wait. */
type Interval = number | (() => number);

/**
 * Calls `run` repeatedly until the timer is cancelled. Each interval starts when the previous run has finished, so runs
 * never overlap.
 */
export function repeat(clock: Clock, intervalMs: Interval, run: () => unknown): Timer {
  return repeating((ms, fire) => clock.schedule(ms, fire), intervalMs, run);
}

/** When periodic work first runs, unless its interval is shorter. A process may restart more often than that interval. */
export const FIRST_RUN_MS = 60_000;

/** Returns an interval for {@link repeat} whose first wait is at most {@link FIRST_RUN_MS}. */
export function soonThen(intervalMs: () => number): Interval {
  let waits = 0;
  return () => waits++ === 0 ? Math.min(FIRST_RUN_MS, intervalMs()) : intervalMs();
}

/** Like {@link repeat}, at the multiples of `intervalMs`; see {@link atNextTick}. */
export function onTicks(clock: Clock, intervalMs: Interval, run: () => unknown): Timer {
  return repeating((ms, fire) => atNextTick(clock, ms, fire), intervalMs, run);
}

function repeating(schedule: Clock["schedule"], intervalMs: Interval, run: () => unknown): Timer {
  let timer: Timer;
  let isCancelled = false;
  const wait = () => {
    if (isCancelled) return;
    timer = schedule(typeof intervalMs === "number" ? intervalMs : intervalMs(), () => {
      let running: unknown;
      try {
        running = run();
      } catch (error) {
        reportError(error); // a failed run must end neither this loop nor the loops that share its tick
      }
      if (running instanceof Promise) void running.finally(wait);
      else wait();
    });
  };
  wait();
  return {
    cancel() {
      isCancelled = true;
      timer.cancel();
    },
  };
}

/** A timer may fire this much too early. */
const TIMER_SLACK_MS = 2;

/** The pending ticks of each clock, by monotonic ms. */
const ticks = new WeakMap<Clock, Map<number, { readonly timer: Timer; readonly waiting: Set<() => void> }>>();

/** Returns the next multiple of `intervalMs`, in monotonic ms. */
export function nextTickMs(clock: Clock, intervalMs: number): number {
  return (Math.floor((clock.monotonicMs() + TIMER_SLACK_MS) / intervalMs) + 1) * intervalMs;
}

/**
 * Calls `fire` at the next multiple of `intervalMs`. All that wait for the same moment share one timer, since a wake-up
 * costs an idle process more than a poll.
 */
export function atNextTick(clock: Clock, intervalMs: number, fire: () => void): Timer {
  const nowMs = clock.monotonicMs();
  const dueMs = nextTickMs(clock, intervalMs);
  const coming = ticks.get(clock) ?? ticks.set(clock, new Map()).get(clock)!;
  const tick = coming.get(dueMs) ?? {
    waiting: new Set(),
    timer: clock.schedule(Math.ceil(dueMs - nowMs), () => {
      coming.delete(dueMs);
      for (const fire of tick.waiting) fire();
    }),
  };
  coming.set(dueMs, tick);
  tick.waiting.add(fire);
  return {
    cancel() {
      if (!tick.waiting.delete(fire) || tick.waiting.size > 0) return;
      tick.timer.cancel();
      coming.delete(dueMs);
    },
  };
}

/** A stored time that exceeds its timeout by more than this is taken for a clock error. */
const CREDIBLE_OVERRUN_MS = 15 * 60_000;

/**
 * Returns the ms since a wall-clock time that another process stored, for a timeout of `limitMs`. Processes share no
 * monotonic time, and the wall clock may have been set. So a time in the future counts as now, and a timeout that seems
 * to have run out long ago has up to 15 minutes left.
 */
export function inheritedAgeMs(clock: Clock, storedWallMs: number, limitMs: number): number {
  const ageMs = clock.wallMs() - storedWallMs;
  return Math.max(0, ageMs > limitMs + CREDIBLE_OVERRUN_MS ? limitMs - CREDIBLE_OVERRUN_MS : ageMs);
}

/** The callbacks that wait for each pending promise. */
const watchers = new WeakMap<Promise<unknown>, Set<() => void>>();

/**
 * Calls `fire` when `work` settles. Unlike `then`, it can be cancelled, so a promise that never settles does not keep
 * all its former waiters in memory.
 */
export function whenSettled(work: Promise<unknown>, fire: () => void): Timer {
  const waiting = watchers.get(work) ?? watch(work);
  waiting.add(fire);
  return { cancel: () => waiting.delete(fire) };
}

function watch(work: Promise<unknown>): Set<() => void> {
  const waiting = new Set<() => void>();
  const fireAll = () => {
    watchers.delete(work);
    for (const fire of waiting) fire();
  };
  watchers.set(work, waiting);
  work.then(fireAll, fireAll);
  return waiting;
}

/** Resolves to whether `work` finishes within `timeoutMs`; rejects if it fails in that time. The work is not stopped. */
export function finishesWithin(clock: Clock, timeoutMs: number, work: Promise<unknown>): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const timer = clock.schedule(Math.max(timeoutMs, 0), () => {
      watcher.cancel();
      resolve(false);
    });
    const watcher = whenSettled(work, () => {
      timer.cancel();
      work.then(() => resolve(true), reject);
    });
  });
}

/** Resolves with the result of `work`, or with `late` after `timeoutMs`. A timeout does not cancel the work. */
export async function within<T>(clock: Clock, timeoutMs: number, work: Promise<T>, late: T): Promise<T> {
  return await finishesWithin(clock, timeoutMs, work) ? work : late;
}

/** Resolves in the next iteration of the event loop, when the promises that are ready have run. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** Resolves when the promises that are ready have run, before any other task. */
export function afterMicrotasks(): Promise<void> {
  return new Promise((resolve) => queueMicrotask(() => process.nextTick(resolve)));
}

/** While the event loop is busy, the runtime polls its sockets only once every 61 iterations. */
const TURNS_PER_SOCKET_POLL = 64;
/** Turns are long while the broker has much work of its own. Work that yields still keeps its part of the thread. */
const MAX_YIELD_MS = 10;

/**
 * Yields to the event loop until ready tasks and socket events have run. Takes a fraction of the 2 ms of the shortest
 * timer. For long work that would otherwise block the process.
 */
export async function yieldToEventLoop(): Promise<void> {
  const deadlineMs = performance.now() + MAX_YIELD_MS;
  for (let turn = 0; turn < TURNS_PER_SOCKET_POLL && performance.now() < deadlineMs; turn++) await nextTurn();
}

/** Resolves when the runtime has polled its sockets. That takes seconds in a process that is short of CPU. */
export async function nextSocketPoll(): Promise<void> {
  for (let turn = 0; turn < TURNS_PER_SOCKET_POLL; turn++) await nextTurn();
}

/** With a longer delay, `setTimeout` fires at once. */
const MAX_TIMEOUT_MS = 2 ** 31 - 1;

/** The machine's own clock. */
export const systemClock: Clock = {
  wallMs: () => Date.now(),
  monotonicMs: () => performance.now(),
  schedule(delayMs, fire) {
    if (delayMs > MAX_TIMEOUT_MS) {
      let timer: Timer = systemClock.schedule(MAX_TIMEOUT_MS, () => {
        timer = systemClock.schedule(delayMs - MAX_TIMEOUT_MS, fire);
      });
      return { cancel: () => timer.cancel() };
    }
    const id = setTimeout(fire, Math.max(delayMs, 0));
    Deno.unrefTimer(id as unknown as number);
    return { cancel: () => clearTimeout(id) };
  },
};

/** Keeps the process alive until `work` settles. Work that waits only for a clock's timer would end with the process. */
export function keepAlive<T>(work: Promise<T>): Promise<T> {
  const alive = setInterval(() => {}, MAX_TIMEOUT_MS);
  return work.finally(() => clearInterval(alive));
}

/** The machine's own randomness. */
export const systemRandom: Random = {
  next: () => Math.random(),
  uuid: () => crypto.randomUUID(),
};
