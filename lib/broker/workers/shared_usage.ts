/** What the workers of a broker use together: quotas, connections and file descriptors. */

import type { Random } from "../../base/clock.ts";
import { type BucketLimits, TokenBucket } from "../../security/quotas/token_bucket.ts";
import { type TableMemory, tableMemory, updateRow } from "./shared_table.ts";

export interface UsageMemory {
  readonly counts: TableMemory;
  readonly buckets: TableMemory;
  readonly descriptorLimit: Int32Array<SharedArrayBuffer>;
}

/** Allocates the memory of a broker that has used nothing yet. */
export function usageMemory(random: Random): UsageMemory {
  const descriptorLimit = new Int32Array(new SharedArrayBuffer(4));
  return { counts: tableMemory(random), buckets: tableMemory(random), descriptorLimit };
}

/** One worker's access to the usage of all. */
export class SharedUsage {
  /** @param clockOffsetMs how far the first worker's monotonic clock is ahead of this one's */
  constructor(readonly memory: UsageMemory, private readonly clockOffsetMs = 0) {}

  /** Adds to a count, which starts at 0. Returns the sum. */
  readonly count = (key: string, added: number): number =>
    updateRow(this.memory.counts, key, (row) => row[0] = Math.max(0, row[0] + added));

  /** Returns the bucket of a quota. */
  readonly bucket = (key: string): TokenBucket => new SharedBucket(this.memory.buckets, key, this.clockOffsetMs);
}

/** The table evicts by a row's first number, so full buckets go first. Nothing is lost: a new bucket is full. */
const FULL_AT_MS = 0;
const TOKENS = 1;
const FILLED_AT_MS = 2;

class SharedBucket extends TokenBucket {
  constructor(private readonly table: TableMemory, private readonly key: string, private readonly offsetMs: number) {
    super(0);
  }

  protected override change(taken: number, limits: BucketLimits, nowMs: number): number {
    return updateRow(this.table, this.key, (row) => {
      this.tokens = row[FULL_AT_MS] === 0 ? Infinity : row[TOKENS];
      this.filledAtMs = row[FILLED_AT_MS];
      // Workers' clocks differ a little. If time could go back, the same interval would refill the bucket twice.
      row[FILLED_AT_MS] = Math.max(this.filledAtMs, nowMs + this.offsetMs);
      row[TOKENS] = super.change(taken, limits, row[FILLED_AT_MS]);
      row[FULL_AT_MS] = row[FILLED_AT_MS] + (limits.burstSeconds - row[TOKENS] / limits.rate) * 1000;
      return row[TOKENS];
    });
  }
}
