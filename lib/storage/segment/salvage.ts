/** Rewrites a segment without its unreadable records. Consumers then skip those offsets, as after compaction. */

import { contains, type OffsetRange } from "../../base/offset_range.ts";
import {
  baseOffset,
  isControl,
  nextOffset,
  NO_TIMESTAMP,
  recordsCount,
  roundedMaxTimestamp,
  setBaseOffset,
  sizeInBytes,
} from "../../protocol/records/batch.ts";
import { buildEndTransactionMarker } from "../../protocol/records/control.ts";
import type { FileHandle } from "../../volume/disk/disk.ts";
import type { AbortedTransaction } from "./aborted_transactions.ts";
import type { ScanSource } from "./batch_scan.ts";
import { checkRecords, closingBatch, wholeSegment } from "./record_check.ts";

export interface DamagedSegment {
  readonly segment: { readonly baseOffset: number; readonly endOffset: number };
  readonly source: ScanSource;
  readonly sourceBytes: number;
  /** The aborted transactions whose markers are, or were, in the segment. */
  readonly aborted: readonly AbortedTransaction[];
  /** Called for each range of offsets that is left out. Throws to refuse that. */
  onGap?(gap: OffsetRange): void;
}

/** Whether the batch at `start` is of the kind that {@link salvage} puts into a gap. */
export function isFiller(bytes: Uint8Array, start: number): boolean {
  return recordsCount(bytes, start) === 0 || (isControl(bytes, start) && roundedMaxTimestamp(bytes, start) <= 0);
}

/**
 * Writes the valid batches into the empty `file`, which is then synced and closed. Resolves to its size. A lost abort
 * marker is made again: a consumer would otherwise drop the producer's later transactions too. That marker has no
 * timestamp, so retention counts its age from the repair. Up to version 0.6.0, its timestamp was 0.
 * @throws {DiskError}
 */
export async function salvage(
  { segment, source, sourceBytes, aborted, onGap }: DamagedSegment,
  file: FileHandle,
): Promise<number> {
  let sizeBytes = 0;
  let offset = segment.baseOffset;
  const append = async (batch: Uint8Array) => {
    await file.write(sizeBytes, batch);
    sizeBytes += batch.length;
    offset = nextOffset(batch);
  };
  const skipTo = async (endOffset: number) => {
    const hole = { firstOffset: offset, endOffset };
    for (const { producerId, lastOffset } of aborted.filter(({ lastOffset }) => contains(hole, lastOffset))) {
      const marker = buildEndTransactionMarker(
        { result: "abort", producerId, producerEpoch: 0, coordinatorEpoch: 0 },
        NO_TIMESTAMP,
      );
      setBaseOffset(marker, 0, lastOffset);
      await append(marker);
    }
  };
  try {
    await checkRecords(
      source,
      { ...wholeSegment(segment, sourceBytes), onGap, onCorrected() {} },
      async (bytes, start) => {
        if (baseOffset(bytes, start) > offset) await skipTo(baseOffset(bytes, start));
        await append(bytes.subarray(start, start + sizeInBytes(bytes, start)));
      },
    );
    await skipTo(segment.endOffset);
    if (offset < segment.endOffset) await append(closingBatch(segment.baseOffset, segment.endOffset));
    await file.sync();
  } finally {
    await file.close();
  }
  return sizeBytes;
}
