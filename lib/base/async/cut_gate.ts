/**
 * Cuts the state of several processes at one moment, without any of them waiting for another.
 *
 * Each process is told a short *window* of its own clock that contains the moment. It cuts at the window's start, and
 * lets no change become visible before the window's end. So nothing after a cut is seen before all processes have cut.
 * This is the commit wait of Corbett et al., "Spanner" (OSDI 2012), once for each cut.
 */

import { type Clock, sleep } from "../clock.ts";

/** In monotonic ms of the process that cuts. */
export interface CutWindow {
  readonly fromMs: number;
  readonly untilMs: number;
}

export const MAX_WINDOW_MS = 50;
/** How far ahead a cut may be planned. */
export const MAX_LEAD_MS = 2000;

export class CutGate {
  #planned: { readonly fromMs: number; cut(): void } | null = null;
  #pause: Promise<void> | null = null;
  #closed: PromiseWithResolvers<never> | null = null;

  constructor(private readonly clock: Clock) {}

  get isClosed(): boolean {
    return this.#closed !== null;
  }

  /** Resolves to the result of `cut`. Returns null if the window has begun, is out of bounds, or another is planned. */
  cutAt<T>({ fromMs, untilMs }: CutWindow, cut: () => T): Promise<T> | null {
    const { clock } = this;
    const leadMs = fromMs - clock.monotonicMs();
    const isPossible = leadMs >= 0 && leadMs <= MAX_LEAD_MS && untilMs - fromMs <= MAX_WINDOW_MS;
    if (!isPossible || this.#planned !== null || this.#pause !== null) return null;
    return new Promise((resolve) => {
      this.#planned = {
        fromMs,
        cut: () => {
          this.#planned = null;
          this.#pause = this.#reached(untilMs).then(() => void (this.#pause = null));
          resolve(Promise.try(cut));
        },
      };
      void this.#reached(fromMs).then(() => this.cutIfDue());
    });
  }

  /** To be called before any change of what a cut captures, since a timer may be late. */
  cutIfDue(): void {
    if (this.#planned !== null && this.clock.monotonicMs() >= this.#planned.fromMs) this.#planned.cut();
  }

  /** Returns whether a change must await {@link opened}, and ask again, before it becomes visible. */
  holds(): boolean {
    this.cutIfDue();
    return this.opened !== null;
  }

  get opened(): Promise<void> | null {
    return this.#closed?.promise ?? this.#pause;
  }

  /** Lets no change become visible any more. Cuts remain possible. */
  close(): void {
    this.#closed ??= Promise.withResolvers();
    this.#closed.promise.catch(() => {});
  }

  /** Fails the changes that wait at a closed gate, so that the process can stop. */
  abort(error: Error): void {
    this.#closed?.reject(error);
  }

  /** A timer may also fire early. */
  async #reached(timeMs: number): Promise<void> {
    const { clock } = this;
    while (clock.monotonicMs() < timeMs) await sleep(clock, Math.ceil(timeMs - clock.monotonicMs()));
  }
}
