/**
 * The *surplus* of a log: the bytes at the start of its first segment that are deleted, have expired, or exceed
 * `retention.bytes`. Normally they wait until the whole segment can go, but a volume that is short of space cannot wait.
 */

import { expiryMs } from "../../base/clock.ts";
import { ErrorCode } from "../../base/errors.ts";
import { baseOffset, sizeInBytes } from "../../protocol/records/batch.ts";
import { scanBatches } from "../segment/batch_scan.ts";
import type { Segment } from "../segment/segment.ts";
import type { LogConfig } from "./log_config.ts";
import type { LogState } from "./log_state.ts";
import { advanceLogStartOffset, type TrimOperations } from "./log_trim.ts";
import { isRetentionChanged } from "./retention.ts";
import type { SegmentIndexing } from "./segment_indexing.ts";
import type { SegmentChangeParts } from "./tiering.ts";

/** A smaller surplus is not worth freeing. */
export const MIN_SURPLUS_BYTES = 64 << 10;

/** An estimate. To free `bytes`, the other `keptBytes` of the segment must be copied. */
export interface Surplus {
  readonly bytes: number;
  readonly keptBytes: number;
}

/** Estimates the surplus without reading records. @throws {DiskError} */
export async function surplusOf(state: LogState, indexing: SegmentIndexing): Promise<Surplus> {
  await state.loadSegments();
  const { first } = state.segments;
  if (first.hasStub || first.isRemote) return { bytes: 0, keptBytes: 0 };
  if (state.logStartOffset > first.baseOffset || expires(state.config)) await indexing.indexes(first);
  const offsets = first.indexes?.offsets;
  const keptOffset = Math.max(state.logStartOffset, unexpiredOffsetOf(state, first));
  const entry = offsets?.floorByOffset(keptOffset - first.baseOffset) ?? -1;
  const bytes = Math.min(first.sizeBytes, Math.max(entry < 0 ? 0 : offsets!.positionAt(entry), excessBytesOf(state)));
  return { bytes, keptBytes: first.sizeBytes - bytes };
}

/**
 * Advances the log start offset inside the first segment, past what retention does not keep. Resolves to whether that
 * segment then begins with a deleted batch. @throws {DiskError}
 */
export async function deleteSurplus(
  { state, sync, indexing }: Pick<SegmentChangeParts, "state" | "sync" | "indexing">,
  rolling: TrimOperations,
): Promise<boolean> {
  const { segments: { first }, config } = state;
  const excessBytes = excessBytesOf(state);
  if (state.refusal() !== null || await rolling.flush() !== ErrorCode.NONE) return false;
  const isStopped = (): boolean =>
    state.phase !== "leading" || state.damage.holdsRemovals || isRetentionChanged(config, state.config);
  // As in retention, an index is no evidence for a deletion, unless it was made from the records.
  if (unexpiredOffsetOf(state, first) > state.logStartOffset && first !== state.active) {
    await indexing.verifyTimestamps(first);
  }
  let keptOffset = first.times.evidence === "records" ? unexpiredOffsetOf(state, first) : 0;
  let secondOffset = Infinity;
  await scanBatches(first.file, first.range("checksums"), (bytes, start, position) => {
    if (position > 0) secondOffset = Math.min(secondOffset, baseOffset(bytes, start));
    if (position > 0 && position <= excessBytes) keptOffset = Math.max(keptOffset, baseOffset(bytes, start));
    return isStopped() || (position > 0 && position + sizeInBytes(bytes, start) > excessBytes);
  });
  if (isStopped()) return false;
  const errorCode = await advanceLogStartOffset(state, sync, Math.min(keptOffset, state.highWatermark), rolling);
  return errorCode === ErrorCode.NONE && state.segments.first === first && state.logStartOffset >= secondOffset;
}

function expires({ deletes, retentionMs }: LogConfig): boolean {
  return deletes && retentionMs >= 0;
}

/** Returns the offset below which all records of `segment` have expired, by its loaded time index. */
function unexpiredOffsetOf({ config, clock, damage }: LogState, segment: Segment): number {
  // The age of records that are lost, or have no timestamps, is not known.
  if (!expires(config) || segment.times.hasUntimedBatches || damage.isDamaged(segment)) return segment.baseOffset;
  return segment.baseOffset + (segment.indexes?.times.olderUpTo(expiryMs(clock) - config.retentionMs) ?? -1) + 1;
}

function excessBytesOf({ config, segments }: LogState): number {
  if (!config.deletes || config.retentionBytes < 0) return 0;
  return segments.all.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) - config.retentionBytes;
}
