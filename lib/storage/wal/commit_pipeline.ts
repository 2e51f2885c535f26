/**
 * Lets the commits of a write-ahead log overlap, and completes them in order.
 *
 * On a network volume, a sync is slow because of latency rather than load. So a commit need not wait for the previous
 * one. Commits start at even intervals, at most {@link LANES} within the duration of one sync. On a fast disk, each
 * commit ends before the next may start.
 */

import type { Clock } from "../../base/clock.ts";
import { LANES } from "./commit_table.ts";

/** Commits overlap only if a sync takes at least this long. Timers cannot measure shorter intervals. */
const SLOW_SYNC_MS = 2;
/** The volume's round trip is the fastest of this many recent syncs. The rest may have met a busy disk or thread. */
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

  /** Records how long a small write and its sync took, to estimate the volume's round trip. */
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
   * Adds a commit that has just begun. If an earlier commit in flight fails, so does this commit: a log may have a gap.
   * @param writing resolves to whether the commit's own bytes are durable. Must not reject.
   * @param complete called after all earlier commits have completed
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
