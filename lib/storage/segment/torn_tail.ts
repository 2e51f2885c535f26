/**
 * Tells a torn tail from damage.
 *
 * A record is acknowledged after everything up to it is synced. A checkpoint, the manifest's high watermark, a later
 * segment, the offset of a handover and the first batch of a commit (`sync_evidence.ts`) are also written only after the
 * data before them is synced. Bytes below any of these are therefore *durable*: damage there was caused by the volume.
 * Damage past all of them is in the last write before a crash, and counts as unfinished.
 */

import { baseOffset, lastOffsetDelta } from "../../protocol/records/batch.ts";
import {
  type BatchVisitor,
  findNextValidBatch,
  scanBatches,
  scanPastDamage,
  type ScanRange,
  type ScanResult,
  type ScanSource,
  validBatchAt,
} from "./batch_scan.ts";
import { followsSync } from "./sync_evidence.ts";

/** The bytes at the end of a log that no acknowledged record can be in, as far as the log shows. */
export interface TornTail {
  /** Where the tail begins in the file, and the offset that a batch there would have. */
  readonly position: number;
  readonly offset: number;
  readonly bytes: number;
  /** Whether the tail may be more than an unfinished write, for example because it has valid batches. */
  readonly isWorthKeeping: boolean;
}

export interface LogEnd extends ScanResult {
  /** The offset of the first damage that acknowledged data follows; null if there is none. */
  readonly gapOffset: number | null;
  readonly tail: TornTail | null;
}

/**
 * Scans the last segment to its end, which is before a torn tail, but after any other damage.
 * @param epoch the segment's leader epoch
 * @param syncedOffset the offset below which the log is known to have been synced
 * @throws {DiskError}
 */
export async function scanToEnd(
  source: ScanSource,
  range: ScanRange,
  { epoch, syncedOffset }: { readonly epoch: number; readonly syncedOffset: number },
  visit: BatchVisitor,
): Promise<LogEnd> {
  for (let from = range, gapOffset: number | null = null;;) {
    const result = await scanBatches(source, from, visit);
    if (result.stop !== "corrupt" && result.stop !== "incomplete") return { ...result, gapOffset, tail: null };
    const { position, nextOffset: offset } = result;
    const batch = await validBatchAt(source, position, range.endPosition);
    // Only the base offset is wrong. A torn write would have left zeros in its first bytes.
    if (batch !== null && [0, 1, 2, 3, 4, 5, 6].every((bytes) => baseOffset(batch) !== offset % 256 ** bytes)) {
      gapOffset ??= offset;
      from = { ...range, position: position + batch.length, minOffset: offset + lastOffsetDelta(batch) + 1 };
      continue;
    }
    const rest = { ...range, position, minOffset: offset };
    const next = await findNextValidBatch(source, rest);
    const provesSync: BatchVisitor = (bytes, start) => followsSync(bytes, start, epoch);
    const isDurable = offset < syncedOffset || (await scanPastDamage(source, rest, provesSync)).stop === "stopped";
    if (!isDurable || next.kind !== "batch") {
      // The pages of one write may be stored out of order, so even valid batches after the damage prove nothing.
      const isWorthKeeping = isDurable || next.kind === "batch" || next.kind === "nested" ||
        batch !== null;
      return { ...result, gapOffset, tail: { position, offset, bytes: range.endPosition - position, isWorthKeeping } };
    }
    gapOffset ??= offset;
    from = { ...range, position: next.position, minOffset: next.baseOffset };
  }
}
