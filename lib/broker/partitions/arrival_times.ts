/**
 * Remembers roughly when the records of a partition became readable. A timestamp cannot tell for how long a record has
 * waited, since a producer may give it any time.
 */

/** Records that arrive within this time share a window. */
const WINDOW_MS = 5000;
const MAX_WINDOWS = 32;
/** A wait is long from here on. That is more than any common interval between commits: Kafka Connect has 60 s. */
export const LONG_WAIT_MS = 90_000;

/** Records from `offset` up to that of the next window arrived between two monotonic times. */
interface Window {
  readonly offset: number;
  readonly firstMs: number;
  lastMs: number;
}

export class ArrivalTimes {
  readonly #windows: Window[] = [];

  /** @param sinceMs when the notes begin. All other records have arrived by then */
  constructor(private readonly sinceMs: number) {}

  /** Notes that records from `offset` on have become readable. */
  add(offset: number, nowMs: number): void {
    const windows = this.#windows;
    const last = windows.at(-1);
    if (last !== undefined && nowMs - last.firstMs < WINDOW_MS) return void (last.lastMs = nowMs);
    windows.push({ offset, firstMs: nowMs, lastMs: nowMs });
    if (windows.length <= MAX_WINDOWS) return;
    // Joins the two that are shortest for their age, so that the error stays a small part of each waiting time.
    const spans = windows.slice(1).map(({ lastMs }, at) =>
      (lastMs - windows[at].firstMs) / (nowMs - windows[at].firstMs)
    );
    const at = spans.indexOf(Math.min(...spans));
    windows[at].lastMs = windows.splice(at + 1, 1)[0].lastMs;
  }

  /**
   * Returns for how long a record has waited. That is its age, unless it is known to have arrived at another time.
   * Returns null if nothing tells whether the wait is long.
   */
  waitedMs(offset: number, ageMs: number, nowMs: number): number | null {
    const window = this.#windows.findLast((one) => one.offset <= offset);
    if (window) return Math.min(Math.max(ageMs, nowMs - window.lastMs), nowMs - window.firstMs);
    const notedMs = nowMs - this.sinceMs;
    // A record that was here before its own timestamp has come from a clock that is ahead.
    return notedMs < LONG_WAIT_MS && ageMs < notedMs - WINDOW_MS ? null : Math.max(ageMs, notedMs);
  }
}
