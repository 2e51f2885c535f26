/**
 * A log that commits to the write-ahead log does not touch its own files, and so would not notice that they are gone.
 * So once a second, it *visits* its segment before the next commit. If the log has no pointer yet, the visit is a sync of
 * the segment, which is quicker than making a pointer. A log that gets a record only now and then thus never needs one.
 *
 * The visits of all logs are rationed, since thousands of them would cost what the write-ahead log saves.
 */

import type { WalLog } from "./wal_log.ts";

const PERIOD_MS = 1000;

export class SegmentVisits {
  #periodEndMs = -Infinity;
  #left = 0;

  constructor(private readonly perSecond: number) {}

  /** Returns whether a log is to visit its segment now, and counts that visit. */
  grants(log: WalLog, nowMs: number): boolean {
    if (nowMs - log.visitedAtMs < PERIOD_MS) return false;
    if (nowMs >= this.#periodEndMs) {
      this.#periodEndMs = nowMs + PERIOD_MS;
      this.#left = this.perSecond;
    }
    if (this.#left === 0) return false;
    this.#left--;
    log.visitedAtMs = nowMs;
    return true;
  }
}
