/**
 * Divides the event loop among clients. Callers await {@link Yielder.beforeNext} before each step, and report its time.
 *
 * Work goes in rounds, with timers and socket events in between. A client gets one slice of each round, however many
 * connections it has, and waiting clients take turns. A step cannot be interrupted. After a long step, its client is
 * paused, since an acknowledgement or the renewal of a session needs many rounds.
 */

import { currentClient } from "../client.ts";
import { afterMicrotasks, sleep, systemClock, yieldToEventLoop } from "../clock.ts";

/** The time of one client in a round, and of all clients together. */
export const SLICE_MS = 10;
const ROUND_MS = 2 * SLICE_MS;
/** A client that has used this much of a round is paused for half as long. */
const LONG_MS = 50;
const MAX_REST_MS = 100;

/** The scheduler of one event loop. Costs two lookups for each step while nobody has to wait. */
export class Yielder {
  /** How often a step had to wait. */
  waits = 0;
  /** The time that each client has used of this round. */
  #spent = new Map<string, number>();
  #roundMs = 0;
  /** The client whose turn is next comes first. */
  readonly #waiting = new Map<string, Set<() => void>>();
  readonly #resting = new Set<string>();
  /** The queue of pauses. They run one at a time, so that the long steps of several clients cannot run back to back. */
  #rests = Promise.resolve();
  #isServing = false;

  constructor(
    private readonly yieldToOthers: () => Promise<void> = yieldToEventLoop,
    private readonly rest: (ms: number) => Promise<void> = (ms) => sleep(systemClock, ms),
  ) {}

  /** Returns null if the client's next step may start now, or else a promise that resolves when it may. */
  beforeNext(client = currentClient()): Promise<void> | null {
    if (this.#hasTime(client)) return null;
    this.waits++;
    return new Promise((resolve) => {
      this.#waiting.set(client, (this.#waiting.get(client) ?? new Set<() => void>()).add(resolve));
      void this.#serve();
    });
  }

  /** Records a step that took `ms`. */
  worked(ms: number, client = currentClient()): void {
    if (!(ms > 0)) return;
    const spentMs = (this.#spent.get(client) ?? 0) + ms;
    this.#spent.set(client, spentMs);
    this.#roundMs += ms;
    if (spentMs < LONG_MS || this.#resting.has(client)) return;
    this.#resting.add(client);
    this.#rests = this.#rests.then(async () => {
      await this.rest(Math.min(spentMs / 2, MAX_REST_MS));
      this.#resting.delete(client);
      void this.#serve();
    });
  }

  #hasTime(client: string): boolean {
    return this.#roundMs < ROUND_MS && (this.#spent.get(client) ?? 0) < SLICE_MS && !this.#resting.has(client);
  }

  async #serve(): Promise<void> {
    if (this.#isServing) return;
    this.#isServing = true;
    while (this.#waiting.keys().some((client) => !this.#resting.has(client))) {
      await this.yieldToOthers();
      this.#spent = new Map();
      this.#roundMs = 0;
      // A client that is put back comes up again in this loop, after the others.
      for (const [client, steps] of this.#waiting) {
        if (!this.#hasTime(client)) continue;
        const [resume] = steps;
        steps.delete(resume);
        this.#waiting.delete(client);
        if (steps.size > 0) this.#waiting.set(client, steps);
        resume();
        await afterMicrotasks();
      }
    }
    this.#isServing = false;
  }
}

/** Number of request items started without yielding. */
const AT_ONCE = 1000;

/** Maps the nested lists of a request, which may have hundreds of thousands of items. One instance per request. */
export class YieldingItems {
  readonly #yielder = new Yielder();
  #begun = 0;

  /** Works like `Promise.all(items.map(run))`, but yields periodically while it starts the items. */
  async map<T, R>(items: readonly T[], run: (item: T) => R | Promise<R>): Promise<R[]> {
    const parts: Promise<R[]>[] = [];
    for (let start = 0; start < items.length; start += AT_ONCE) {
      const turn = this.#yielder.beforeNext();
      if (turn !== null) await turn;
      const some = items.slice(start, start + AT_ONCE);
      this.#begun += some.length;
      if (this.#begun >= AT_ONCE) {
        this.#begun = 0;
        this.#yielder.worked(SLICE_MS);
      }
      const part = Promise.all(some.map(run));
      // A part may reject before it is awaited.
      part.catch(() => {});
      parts.push(part);
    }
    return (await Promise.all(parts)).flat();
  }
}

/** Like `Promise.resolve(value).then(next)`, but synchronous if `value` is not a promise. */
export function andThen<T, R>(value: T | Promise<T>, next: (value: T) => R | Promise<R>): R | Promise<R> {
  return value instanceof Promise ? value.then(next) : next(value);
}
