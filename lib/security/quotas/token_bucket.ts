/**
 * A token bucket whose level may go negative; refills pay off the debt. The bucket does no I/O and reads no clock. The
 * rate is passed to each call, because quotas can change while a bucket is in use.
 */

/** A bucket's refill rate and capacity. */
export interface BucketLimits {
  /** Tokens added per second; positive. */
  readonly rate: number;
  /** Capacity, in seconds of refill; positive. */
  readonly burstSeconds: number;
}

/** A token bucket that starts full. */
export class TokenBucket {
  protected tokens = Infinity;
  protected filledAtMs: number;

  /** @param nowMs monotonic, as in all methods */
  constructor(nowMs: number) {
    this.filledAtMs = nowMs;
  }

  /** Refills the bucket and returns the available tokens; negative if it is in debt. */
  level(limits: BucketLimits, nowMs: number): number {
    return this.change(0, limits, nowMs);
  }

  /** Takes `count` tokens, going into debt if needed. Returns the ms until the debt is paid, or 0. */
  take(count: number, limits: BucketLimits, nowMs: number): number {
    return waitMs(-this.change(count, limits, nowMs), limits.rate);
  }

  /** Returns the ms until the debt is paid, or 0 if there is none. */
  debtMs(limits: BucketLimits, nowMs: number): number {
    return waitMs(-this.level(limits, nowMs), limits.rate);
  }

  /** Returns whether the bucket is at capacity, like a new one. */
  isFull(limits: BucketLimits, nowMs: number): boolean {
    return this.level(limits, nowMs) >= limits.rate * limits.burstSeconds;
  }

  /** Refills the bucket, takes tokens, and returns its level. */
  protected change(taken: number, limits: BucketLimits, nowMs: number): number {
    const gained = Math.max(0, nowMs - this.filledAtMs) / 1000 * limits.rate;
    this.filledAtMs = nowMs;
    return this.tokens = Math.min(limits.rate * limits.burstSeconds, this.tokens + gained) - taken;
  }
}

/** Returns the ms needed to refill `missing` tokens, rounded up and capped to an int32; 0 if none are missing. */
export function waitMs(missing: number, rate: number): number {
  return missing <= 0 ? 0 : Math.min(0x7fff_ffff, Math.ceil(missing / rate * 1000));
}
