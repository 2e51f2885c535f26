/**
 * What is known about the times of a segment's records. Retention deletes by these times, so weaker evidence never
 * replaces stronger evidence. Timestamps are ms since 1970, and −1 stands for none.
 */

/** Facts about a segment's timestamps that come from its records, and not from the index or the batch headers. */
export interface VerifiedTimes {
  readonly maxTimestamp: number;
  /** Whether some batch has no timestamp. */
  readonly hasUntimedBatches: boolean;
  /** Whether a batch header's max timestamp disagrees with its records. kaas's Rust implementation accepts that. */
  readonly hasWrongTimestamps: boolean;
}

export class SegmentTimes implements VerifiedTimes {
  /** The timestamp of the first batch; also −1 if unknown. Decides only when to roll and to compact. */
  firstTimestamp = -1;
  #maxTimestamp = -1;
  #hasUntimedBatches = false;
  #hasWrongTimestamps = false;
  #evidence: "index" | "headers" | "records" = "index";
  #appendedMs = -1;
  #appendedMonotonicMs = Infinity;

  /** The most reliable source that has confirmed `maxTimestamp`. Only `records` is enough to delete by age. */
  get evidence(): "index" | "headers" | "records" {
    return this.#evidence;
  }
  get maxTimestamp(): number {
    return this.#maxTimestamp;
  }
  get hasUntimedBatches(): boolean {
    return this.#hasUntimedBatches;
  }
  get hasWrongTimestamps(): boolean {
    return this.#hasWrongTimestamps;
  }
  /** The wall-clock time of this leader's last append. */
  get appendedMs(): number {
    return this.#appendedMs;
  }

  /** Returns how long ago this leader last appended; 0 if it never has. No jump of the wall clock changes that. */
  unwrittenForMs(monotonicMs: number): number {
    return Math.max(0, monotonicMs - this.#appendedMonotonicMs);
  }

  /** Notes a validated batch that is appended at `position`. */
  appended(position: number, timestamp: number, nowMs: number, monotonicMs: number): void {
    if (position === 0) this.firstTimestamp = timestamp;
    if (timestamp < 0) this.#hasUntimedBatches = true;
    this.#maxTimestamp = Math.max(this.#maxTimestamp, timestamp);
    this.#appendedMs = nowMs;
    this.#appendedMonotonicMs = monotonicMs;
  }

  /** Notes the largest timestamp of the time index. */
  indexed(maxTimestamp: number): void {
    if (this.#evidence === "index") this.#maxTimestamp = maxTimestamp;
  }

  /** Notes that the batch headers agree with the time index. */
  confirmedByHeaders(): void {
    if (this.#evidence === "index") this.#evidence = "headers";
  }

  /** Notes what a reading of all records has shown. */
  verified({ maxTimestamp, hasUntimedBatches, hasWrongTimestamps }: VerifiedTimes): void {
    this.#maxTimestamp = maxTimestamp;
    this.#hasUntimedBatches = hasUntimedBatches;
    this.#hasWrongTimestamps = hasWrongTimestamps;
    this.#evidence = "records";
  }
}
