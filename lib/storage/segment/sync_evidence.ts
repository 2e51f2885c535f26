/**
 * Lets recovery distinguish damage from an unfinished write, without a second write or sync.
 *
 * A stored batch is a *continuation* if bytes before it may have been unsynced when it was written. The sign bit of its
 * leader epoch says so: the CRC does not cover that field, and readers clear the bit. Any other batch proves that
 * everything before it was durable, in the segment or in the write-ahead log, which is replayed first. No torn sector
 * can clear the bit alone, because the field lies between the batch's length and magic.
 *
 * Example: offsets 100 and 101 share a sync, so 101 is a continuation. After a crash, 100 is unreadable. If only 101
 * follows, the write may be unfinished. If 102 follows without the bit, then 100 was synced, and is damaged.
 *
 * See Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage" (FAST 2018), section 3.3.3, also for why
 * the last write cannot be decided.
 */

import { leaderEpoch, setLeaderEpoch } from "../../protocol/records/batch.ts";

const SIGN_BIT = 1 << 31;

/** Sets or clears the continuation bit of the batch at `start`. Keeps −1, which other writers store for "no epoch". */
export function setContinuation(bytes: Uint8Array, start: number, isContinuation: boolean): void {
  const stored = leaderEpoch(bytes, start);
  if (stored !== -1) setLeaderEpoch(bytes, start, isContinuation ? stored | SIGN_BIT : stored & ~SIGN_BIT);
}

/** Whether the batch at `start` was written by the leader of `epoch` after all bytes before it were synced. */
export function followsSync(bytes: Uint8Array, start: number, epoch: number): boolean {
  return leaderEpoch(bytes, start) === epoch;
}
