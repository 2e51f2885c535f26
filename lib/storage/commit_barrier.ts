/**
 * The one step between *durable* and *acknowledged*, for logs, journals and share state. A change passes if
 *
 * - the session is still valid after the write. Otherwise a successor may have read the files without that change;
 * - the broker is not in the window of a cut (see below); and
 * - the broker is not frozen for the promotion of a standby.
 *
 * A *cut* captures the state of several brokers at one moment. Clocks differ, so each broker is told a short *window*
 * of its own clock that contains the moment, say 1,000 to 1,010 ms. The broker captures its state at 1,000, and
 * acknowledges nothing before 1,010. By then all brokers have cut, without waiting for each other, so no cut has the
 * effect of a change that another cut lacks. This is the commit wait of Corbett et al., "Spanner" (OSDI 2012).
 */

import { type Clock, sleep } from "../base/clock.ts";
import { FencedError } from "../volume/fence.ts";

/** The interval in which a broker acknowledges nothing because of a cut, in that broker's monotonic ms. */
export interface CutWindow {
  readonly fromMs: number;
  readonly untilMs: number;
}

export const MAX_WINDOW_MS = 50;
/** How far ahead a cut may be planned. */
export const MAX_LEAD_MS = 2000;

interface PlannedCut {
  readonly fromMs: number;
  cut(): void;
}

/** All logs and journals of a broker share one barrier. */
export class CommitBarrier {
  readonly #planned = new Set<PlannedCut>();
  readonly #holds = new Set<Promise<void>>();
  #frozen: PromiseWithResolvers<void> | null = null;
  /** The number of the attempt to promote a standby for which this broker is frozen; 0 if it is not frozen. */
  frozenFor = 0;

  /** Both callbacks return whether the broker's session is valid. `verifySession` also detects a revoked session. */
  constructor(
    private readonly clock: Clock,
    readonly confirmSession: () => boolean | Promise<boolean>,
    readonly verifySession: () => boolean | Promise<boolean>,
  ) {}

  /** Returns a barrier that checks no session, for a writer that acknowledges nothing, such as an offline tool. */
  static withoutSession(clock: Clock): CommitBarrier {
    return new CommitBarrier(clock, () => true, () => true);
  }

  get isFrozen(): boolean {
    return this.#frozen !== null;
  }

  /**
   * Calls `publish`, which makes a durable change visible. The call is synchronous unless the change has to wait.
   * @throws {FencedError} if the session has ended, or the broker stops while it is frozen
   */
  async pass(publish: () => void): Promise<void> {
    for (;;) {
      const isValid = this.verifySession();
      if (isValid !== true && !await isValid) throw new FencedError("the data folder", "the session has ended");
      this.cutIfDue();
      if (this.#holds.size === 0) return publish();
      await Promise.all(this.#holds);
    }
  }

  /** Lets no change pass before `released` resolves. */
  hold(released: Promise<void>): void {
    this.#holds.add(released);
    released.then(() => this.#holds.delete(released), () => {});
  }

  /** Runs `cut` at `fromMs`. Returns null instead if the window has begun, lies too far ahead or is too long. */
  cutAt<T>({ fromMs, untilMs }: CutWindow, cut: () => T): Promise<T> | null {
    const leadMs = fromMs - this.clock.monotonicMs();
    const isPossible = leadMs >= 0 && leadMs <= MAX_LEAD_MS && untilMs - fromMs <= MAX_WINDOW_MS;
    if (!isPossible) return null;
    return new Promise((resolve) => {
      this.#planned.add({
        fromMs,
        cut: () => {
          this.hold(this.#reached(untilMs));
          resolve(Promise.try(cut));
        },
      });
      void this.#reached(fromMs).then(() => this.cutIfDue());
    });
  }

  /** Runs the cuts whose window has begun. Call before changing state that a cut captures, since timers can be late. */
  cutIfDue(): void {
    if (this.#planned.size === 0) return;
    for (const planned of this.#planned) {
      if (this.clock.monotonicMs() < planned.fromMs) continue;
      this.#planned.delete(planned);
      planned.cut();
    }
  }

  /** Lets no change pass before {@link thaw}. Cuts remain possible. */
  freeze(attempt: number): void {
    this.frozenFor = Math.max(this.frozenFor, attempt);
    if (this.#frozen !== null) return;
    this.#frozen = Promise.withResolvers();
    this.hold(this.#frozen.promise);
  }

  thaw(): void {
    this.#frozen?.resolve();
    this.#frozen = null;
    this.frozenFor = 0;
  }

  /** Fails the changes that wait in a frozen broker, so that the process can stop. */
  abort(error: FencedError): void {
    this.#frozen?.reject(error);
  }

  /** Resolves at the monotonic time `timeMs`. Loops because a timer may fire early. */
  async #reached(timeMs: number): Promise<void> {
    const { clock } = this;
    while (clock.monotonicMs() < timeMs) await sleep(clock, Math.ceil(timeMs - clock.monotonicMs()));
  }
}
