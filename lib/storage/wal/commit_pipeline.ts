/**
 * Lets the commits of a write-ahead log overlap, and completes them in order.
 *
 * A network volume is slow by its round trip, and not because it is busy. So a commit need not wait for the commit before.
 * The beginnings are spread evenly over the time of a sync, which bounds the commits to {@link LANES} for each such time.
 * On a fast disk, a commit ends before the next may overlap it.
 */

import type { Clock } from "../../base/clock.ts";
import { LANES } from "./commit_table.ts";

/** From this time of a sync on, commits gain from overlapping. No timer is shorter. */
const SLOW_SYNC_MS = 2;
/** The fastest of so many syncs counts as the volume's round trip. The others may have met a busy disk or thread. */
const SAMPLES = 16;

export class CommitPipeline {
  readonly #syncsMs = new Array<number>(SAMPLES).fill(0);
  #sampleCount = 0;
  #roundTripMs = 0;
  #inFlight = 0;
  #lastBeganMs = -Infinity;
  /** Resolves to whether the latest commit is durable. */
  #last = Promise.resolve(true);
  #onCompleted: (() => void) | null = null;

  constructor(private readonly clock: Clock) {}

  get isBusy(): boolean {
    return this.#inFlight > 0;
  }

  /** Whether commits gain from overlapping on this volume. */
  get isSlow(): boolean {
    return this.#roundTripMs >= SLOW_SYNC_MS;
  }

  /** Resolves when the commits so far have completed. */
  get drained(): Promise<unknown> {
    return this.#last;
  }

  /** Notes the time of a small write and its sync. */
  noteSync(tookMs: number): void {
    this.#syncsMs[this.#sampleCount++ % SAMPLES] = tookMs;
    this.#roundTripMs = Math.min(...this.#syncsMs);
  }

  /** Returns null if a commit may begin now, or else a promise after which to ask again. For one caller at a time. */
  whenReady(): Promise<void> | null {
    if (this.#inFlight === 0) return null;
    const spacingMs = Math.max(this.#roundTripMs / LANES, SLOW_SYNC_MS);
    const waitMs = Math.round(this.#lastBeganMs + spacingMs - this.clock.monotonicMs());
    const hasLane = this.#inFlight < LANES;
    if (hasLane && waitMs <= 0) return null;
    return new Promise((resolve) => {
      const timer = hasLane ? this.clock.schedule(waitMs, resolve) : null;
      this.#onCompleted = () => {
        timer?.cancel();
        resolve();
      };
    });
  }

  /**
   * Adds a commit that has just begun. A commit behind a failed commit fails too, since its logs may have a gap.
   * @param writing resolves to whether the commit's own bytes are durable. Must not reject.
   * @param complete called after that of all earlier commits
   */
  add(writing: Promise<boolean>, complete: (isDurable: boolean) => void): void {
    const earlier = this.#inFlight++ > 0 ? this.#last : true;
    const beganMs = this.#lastBeganMs = this.clock.monotonicMs();
    this.#last = writing.then(async (isWritten) => {
      if (isWritten) this.noteSync(this.clock.monotonicMs() - beganMs);
      const isDurable = await earlier && isWritten;
      this.#inFlight--;
      this.#onCompleted?.();
      this.#onCompleted = null;
      complete(isDurable);
      return isDurable;
    });
  }
}
