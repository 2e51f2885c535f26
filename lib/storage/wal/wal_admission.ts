/**
 * Decides whether small commits go to the write-ahead log. A few logs on a fast disk do better without: they sync their
 * own segments, write nothing twice, and need no replay. The WAL is worthwhile if many logs can share a sync, or if a
 * batch would otherwise wait for a slow sync of its own log.
 */

/** The logs with small commits are counted in periods of this length. */
const PERIOD_MS = 1000;

export class WalAdmission {
  readonly #recentIds = new Set<number>();
  #periodEndMs = -Infinity;
  #wantedUntilMs = -Infinity;

  /** @param fewLogs the WAL is used once more than this many logs have small commits within one period */
  constructor(private readonly fewLogs: number) {}

  /**
   * Notes a small commit of a log, and returns whether that commit should go to the WAL.
   * @param meetsSlowSync whether a slow sync is under way that the commit could overlap
   */
  admits(logId: number, nowMs: number, meetsSlowSync: boolean): boolean {
    if (nowMs >= this.#periodEndMs) {
      this.#periodEndMs = nowMs + PERIOD_MS;
      this.#recentIds.clear();
    }
    const isDecided = this.#wantedUntilMs > this.#periodEndMs;
    if (!isDecided && (meetsSlowSync || this.#recentIds.add(logId).size > this.fewLogs)) {
      this.#wantedUntilMs = this.#periodEndMs + PERIOD_MS;
    }
    return nowMs < this.#wantedUntilMs;
  }
}
