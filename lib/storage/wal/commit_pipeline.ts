/**
 * Lets the commits of a write-ahead log overlap, and completes them in order.
 *
 * On a network volume, a sync is slow because of latency rather than load. So a commit need not wait for the previous
 * one. Commits start at even intervals, at most {@link LANES} within the duration of one sync. On a fast disk, each
 * commit ends before the next may start.
 *
 * Volumes limit or bill their syncs, so overlapping commits start at least {@link MIN_INTERVAL_MS} apart on average. An
 * *expedited* commit does not wait for its interval, as long as earlier, longer intervals keep that average.
 *
 * A producer whose window is full expedites a commit, and answers its responses with the next full window. If the first
 * of those requests took a commit by itself, each window would use two of the limited syncs. So when an expedited
 * commit completes, the next waits up to {@link REFILL_MS} longer, to be expedited too.
 */

import type { Clock } from "../../base/clock.ts";
import { LANES } from "./commit_table.ts";

/** Commits overlap only if a sync takes at least this long. Timers cannot measure shorter intervals. */
const MIN_INTERVAL_MS = 2;
/** The most time that long intervals can save for expedited commits. Bounds a burst to two extra commits. */
const MAX_SAVED_MS = 2 * MIN_INTERVAL_MS;
/** How long a producer gets to fill its window again. */
const REFILL_MS = 2;
/** Waits are rounded to whole milliseconds, so a commit may begin this early. The next interval makes up for that. */
const ROUNDING_MS = 0.5;
/** The volume's round trip is the fastest of this many recent syncs. The rest may have met a busy disk or thread. */
const SAMPLES = 16;

export class CommitPipeline {
  readonly #syncsMs = new Array<number>(SAMPLES).fill(0);
  #sampleCount = 0;
  #roundTripMs = 0;
  #inFlight = 0;
  #lastBeganMs = -Infinity;
  /** By how much the recent intervals exceeded the minimum, in sum. */
  #savedMs = 0;
  #isExpedited = false;
  /** Until this monotonic time, only an expedited commit may begin. Set at most once for each commit that waits. */
  #refillEndMs: number | null = null;
  /** Resolves to whether the latest commit is durable. */
  #last = Promise.resolve(true);
  /** Makes the caller of {@link whenReady} ask again. */
  #wake = () => {};

  constructor(private readonly clock: Clock) {}

  get isBusy(): boolean {
    return this.#inFlight > 0;
  }

  /** Whether commits gain from overlapping on this volume. */
  get isSlow(): boolean {
    return this.#roundTripMs >= MIN_INTERVAL_MS;
  }

  /** Resolves when the commits so far have completed. */
  get drained(): Promise<unknown> {
    return this.#last;
  }

  /** Records how long a commit took, to estimate the volume's round trip. */
  #noteSync(tookMs: number): void {
    this.#syncsMs[this.#sampleCount++ % SAMPLES] = tookMs;
    this.#roundTripMs = Math.min(...this.#syncsMs);
  }

  /** Asks for the next commit to begin as early as the bound on syncs allows. */
  expedite(): void {
    this.#isExpedited = true;
    this.#wake();
  }

  /** The monotonic time from which the next commit may begin, if a lane is free. */
  get #nextBeginMs(): number {
    const refillEndMs = this.#refillEndMs ?? -Infinity;
    if (this.#inFlight === 0) return this.#isExpedited ? -Infinity : refillEndMs;
    const earliestMs = this.#lastBeganMs + MIN_INTERVAL_MS - this.#savedMs;
    if (this.#isExpedited) return earliestMs;
    const evenMs = this.#lastBeganMs + Math.max(this.#roundTripMs / LANES, MIN_INTERVAL_MS);
    return Math.max(earliestMs, evenMs, refillEndMs);
  }

  /** Returns null if a commit may begin now, or else a promise after which to ask again. For one caller at a time. */
  whenReady(): Promise<void> | null {
    const waitMs = Math.round(this.#nextBeginMs - this.clock.monotonicMs());
    const hasLane = this.#inFlight < LANES;
    if (hasLane && waitMs <= 0) return null;
    return new Promise((resolve) => {
      const timer = hasLane ? this.clock.schedule(waitMs, resolve) : null;
      this.#wake = () => {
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
    const beganMs = this.clock.monotonicMs();
    const savedMs = this.#savedMs + (beganMs - this.#lastBeganMs) - MIN_INTERVAL_MS;
    this.#savedMs = Math.min(Math.max(savedMs, -ROUNDING_MS), MAX_SAVED_MS);
    this.#lastBeganMs = beganMs;
    const isExpedited = this.#isExpedited;
    this.#isExpedited = false;
    this.#refillEndMs = null;
    this.#last = writing.then(async (isWritten) => {
      if (isWritten) this.#noteSync(this.clock.monotonicMs() - beganMs);
      const isDurable = await earlier && isWritten;
      this.#inFlight--;
      if (isExpedited && this.isSlow) this.#refillEndMs ??= this.clock.monotonicMs() + REFILL_MS;
      this.#wake();
      complete(isDurable);
      return isDurable;
    });
  }
}
