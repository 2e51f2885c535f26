/** Throttles a compaction pass and makes it yield. The pass reports its I/O and polls `isDue` frequently. */
export interface Pace {
  /** Counts bytes read from a log or written to a new segment. */
  moved(bytes: number): void;
  /** Whether the pass has run too long without yielding, or has exceeded its I/O rate. */
  isDue(): boolean;
  /** Yields for at most a fraction of a second. May need to be called repeatedly. */
  pause(): Promise<void>;
}

/** Aborts a pass because the log is closing or leadership has ended. Not a failure. */
export class CleaningInterrupted extends Error {
  override readonly name = "CleaningInterrupted";
}

/** Thrown when a pass finds an invalid batch, or its output would exceed the maximum segment size. */
export class UncleanableError extends Error {
  override readonly name = "UncleanableError";
}
