/** Distributions of durations. Recording one allocates nothing. */

import type { Clock } from "../clock.ts";

/** Each bucket is 9 % wider than the one before. */
const PER_DOUBLING = 8;
const SHORTEST_MS = 2 ** -7;
/** The last bucket takes everything above nine minutes. */
const BUCKETS = 26 * PER_DOUBLING + 1;
const WINDOW_MS = 30_000;

/** The upper bounds of exported histograms: 0.25 ms to 33 s. */
export const HISTOGRAM_BOUNDS_MS = Array.from({ length: 18 }, (_, at) => 2 ** (at - 2));

function bucketOf(ms: number): number {
  return ms <= SHORTEST_MS ? 0 : Math.min(Math.ceil(Math.log2(ms / SHORTEST_MS) * PER_DOUBLING), BUCKETS - 1);
}

/** The durations of one kind of work. */
export class Timings {
  count = 0;
  sumMs = 0;
  readonly #counts = new Float64Array(BUCKETS);
  /** The counts when the previous window and the current one began. */
  readonly #atPrevious = new Float64Array(BUCKETS);
  readonly #atCurrent = new Float64Array(BUCKETS);
  #windowEndMs = -Infinity;

  constructor(private readonly clock: Pick<Clock, "monotonicMs">) {}

  /** Records the time since the monotonic `startMs`. Returns the present monotonic time. */
  recordSince(startMs: number): number {
    const nowMs = this.clock.monotonicMs();
    const ms = Math.max(0, nowMs - startMs);
    this.#advance(nowMs);
    this.#counts[bucketOf(ms)]++;
    this.count++;
    this.sumMs += ms;
    return nowMs;
  }

  /** Returns a quantile of the last 30 to 60 seconds in ms, up to 9 % too high; null if nothing was recorded then. */
  recent(quantile: number): number | null {
    this.#advance(this.clock.monotonicMs());
    const counts = this.#counts.map((count, at) => count - this.#atPrevious[at]);
    let rank = Math.ceil(quantile * counts.reduce((sum, count) => sum + count));
    return rank === 0 ? null : SHORTEST_MS * 2 ** (counts.findIndex((count) => (rank -= count) <= 0) / PER_DOUBLING);
  }

  /** Returns how many durations were at most each of {@link HISTOGRAM_BOUNDS_MS}, followed by their total number. */
  cumulativeCounts(): number[] {
    let sum = 0;
    const sums = this.#counts.map((count) => sum += count);
    return [...HISTOGRAM_BOUNDS_MS.map((ms) => sums[bucketOf(ms)]), sum];
  }

  #advance(nowMs: number): void {
    if (nowMs < this.#windowEndMs) return;
    const follows = nowMs < this.#windowEndMs + WINDOW_MS;
    this.#atPrevious.set(follows ? this.#atCurrent : this.#counts);
    this.#atCurrent.set(this.#counts);
    this.#windowEndMs = (follows ? this.#windowEndMs : nowMs) + WINDOW_MS;
  }
}

/** Timings by name. The names must come from a small, fixed set. */
export class NamedTimings extends Map<string, Timings> {
  /** `names` exist from the start, so that a rate includes their first event. */
  constructor(private readonly clock: Pick<Clock, "monotonicMs">, names: readonly string[] = []) {
    super();
    for (const name of names) this.of(name);
  }

  /** Returns the timings of this name, creating them if needed. */
  of(name: string): Timings {
    let timings = this.get(name);
    if (timings === undefined) this.set(name, timings = new Timings(this.clock));
    return timings;
  }
}
