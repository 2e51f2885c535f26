/**
 * Another process may *revoke* a lease at any time, and needs no proof that the holder is dead.
 *
 * - The revoker removes the holder's owner folder (see `lib/volume/fence.ts`), and then waits for {@link revocationWaitMs}.
 * - The holder acknowledges a durable change only if it has found that folder with a check that began at most
 *   {@link permitMs} before the change was durable.
 *
 * So whatever the holder acknowledges was durable before the revoker's wait ended, and a successor reads it. The removal
 * needs no free space, and waits for no NFS delegation. No cache answers the check.
 */

import { type Clock, sleep } from "../../base/clock.ts";
import { DiskError } from "../../volume/disk/disk.ts";
import { type Fence, FencedError } from "../../volume/fence.ts";

const MAX_PERMIT_MS = 400;
/** Allows for clocks that run at different rates, and for timers that fire early. */
const CLOCK_TOLERANCE = 1.1;
/** The pause after a check that has failed with a volume error. */
const RETRY_MS = 20;

/** Returns for how long one check permits acknowledgements. All versions that run together must agree on this. */
function permitMs(durationMs: number): number {
  return Math.min(MAX_PERMIT_MS, durationMs / 4);
}

/** Returns how long after its revocation a lease of this duration counts as ended. */
export function revocationWaitMs(durationMs: number): number {
  return CLOCK_TOLERANCE * permitMs(durationMs);
}

export interface Moment {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

export function momentOf(clock: Clock): Moment {
  return { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
}

interface Check {
  readonly began: Moment;
  /** Resolves to whether the lease was found unrevoked. */
  readonly outcome: PromiseWithResolvers<boolean>;
}

/** Lets the holder of a lease check for a revocation. Checks run one at a time, and only on demand. */
export class RevocationCheck {
  readonly #permitMs: number;
  #passed: Moment = { monotonicMs: -Infinity, wallMs: -Infinity };
  #running: Check | null = null;
  #isOver = false;

  constructor(
    private readonly options: { clock: Clock; fence: Pick<Fence, "check">; durationMs: number; onRevoked(): void },
  ) {
    this.#permitMs = permitMs(options.durationMs);
  }

  /**
   * Returns whether what is durable now may be acknowledged. A check that is slow delays the answer, and still counts. The
   * answer is synchronous while checks keep up.
   */
  permits(): boolean | Promise<boolean> {
    if (this.#isOver) return false;
    const ageMs = this.#ageOf(this.#passed);
    if (ageMs >= this.#permitMs / 2) this.#running ??= this.#begin();
    if (ageMs < this.#permitMs) return true;
    const { began, outcome } = this.#running!;
    if (this.#ageOf(began) < this.#permitMs) return outcome.promise;
    return outcome.promise.then((isHeld) =>
      isHeld && !this.#isOver && (this.#running ??= this.#begin()).outcome.promise
    );
  }

  /** Makes pending and future calls of {@link permits} return false. */
  stop(): void {
    this.#isOver = true;
    this.#running?.outcome.resolve(false);
  }

  /** The monotonic clock stands still in a suspended machine, and the wall clock may have been set back. */
  #ageOf({ monotonicMs, wallMs }: Moment): number {
    const { clock } = this.options;
    const wallAgeMs = clock.wallMs() - wallMs;
    return wallAgeMs < 0 ? Infinity : Math.max(wallAgeMs, clock.monotonicMs() - monotonicMs);
  }

  #begin(): Check {
    const check = { began: momentOf(this.options.clock), outcome: Promise.withResolvers<boolean>() };
    this.#run(check).catch(reportError);
    return check;
  }

  async #run({ began, outcome }: Check): Promise<void> {
    const { clock, fence, onRevoked } = this.options;
    while (!this.#isOver) {
      try {
        await fence.check();
        this.#passed = began;
        this.#running = null;
        return outcome.resolve(true);
      } catch (error) {
        if (error instanceof FencedError) return onRevoked();
        if (!(error instanceof DiskError)) reportError(error);
        await sleep(clock, RETRY_MS);
      }
    }
  }
}
