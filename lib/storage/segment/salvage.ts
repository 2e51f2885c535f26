/** Rewrites a segment without its unreadable records. Consumers then skip those offsets, as after compaction. */

import { contains } from "../../base/offset_range.ts";
import { baseOffset, nextOffset, setBaseOffset, sizeInBytes } from "../../protocol/records/batch.ts";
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
}

/**
 * Writes the valid batches into the empty `file`, which is then synced and closed. Resolves to its size. A lost abort
 * marker is made again: a consumer would otherwise drop the producer's later transactions too.
 * @throws {DiskError}
 */
export async function salvage(
  { segment, source, sourceBytes, aborted }: DamagedSegment,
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
        0,
      );
      setBaseOffset(marker, 0, lastOffset);
      await append(marker);
    }
  };
  try {
    await checkRecords(source, wholeSegment(segment, sourceBytes), async (bytes, start) => {
      if (baseOffset(bytes, start) > offset) await skipTo(baseOffset(bytes, start));
      await append(bytes.subarray(start, start + sizeInBytes(bytes, start)));
    });
    await skipTo(segment.endOffset);
    if (offset < segment.endOffset) await append(closingBatch(segment.baseOffset, segment.endOffset));
    await file.sync();
  } finally {
    await file.close();
  }
  return sizeBytes;
}
