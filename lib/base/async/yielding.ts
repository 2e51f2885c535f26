/**
 * Yielding for long synchronous work caused by one client: a 100 KiB batch may decompress to 128 MiB, and a request may
 * contain a hundred of them. Callers await {@link Yielder.beforeNext} before each step. After a long step, other tasks and
 * socket events run first, and waiting callers resume one at a time.
 */
import { yieldToEventLoop } from "../clock.ts";
import { Mutex } from "./mutex.ts";

/** Longest run without yielding, in ms. */
const LONG_MS = 5;

/** Yields to the event loop whenever steps add up to a long run, as many small requests can. */
export class Yielder {
  readonly #yieldToEventLoop: () => Promise<void>;
  #workedMs = 0;
  readonly #resuming = new Mutex();

  constructor(yieldToOthers: () => Promise<void> = yieldToEventLoop) {
    this.#yieldToEventLoop = yieldToOthers;
  }

  /** Returns null if the next step may start now, or else a promise that resolves when it may. */
  beforeNext(): Promise<void> | null {
    if (this.#workedMs < LONG_MS) return null;
    return this.#resuming.run(async () => {
      await this.#yieldToEventLoop();
      this.#workedMs = 0;
    });
  }

  /** Records a step that took `ms`. */
  worked(ms: number): void {
    this.#workedMs += Math.max(0, ms);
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
        this.#yielder.worked(Infinity);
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
