/** Writes a segment from the valid batches of several copies. Consumers skip what is given up, as after compaction. */

import { contains, difference, intersection, type OffsetRange, rangeOf, union } from "../../base/offset_range.ts";
import {
  baseOffset,
  HEADER_BYTES,
  nextOffset,
  NO_TIMESTAMP,
  setBaseOffset,
  sizeInBytes,
} from "../../protocol/records/batch.ts";
import { concatenate } from "../../protocol/records/concatenate.ts";
import { buildEndTransactionMarker } from "../../protocol/records/control.ts";
import type { FileHandle } from "../../volume/disk/disk.ts";
import type { AbortedTransaction } from "../segment/aborted_transactions.ts";
import { scanBatches, type ScanSource } from "../segment/batch_scan.ts";
import { isFiller } from "../segment/fingerprint.ts";
import { checkRecords, closingBatch, wholeSegment } from "../segment/record_check.ts";

const WRITE_BYTES = 1 << 20;

/** A file with the batches from `baseOffset` to `endOffset`, which may be damaged. */
export interface SegmentCopy {
  readonly file: ScanSource;
  readonly bytes: number;
  readonly baseOffset: number;
  readonly endOffset: number;
  /** The batches below this offset must not be used. */
  readonly firstOffset?: number;
}

export interface SalvageOptions {
  readonly segment: { readonly baseOffset: number; readonly endOffset: number };
  /** An offset comes from the first copy that is not damaged there. */
  readonly copies: readonly SegmentCopy[];
  /** The aborted transactions whose markers are, or were, in the segment. */
  readonly aborted: readonly AbortedTransaction[];
  /** The offsets that were given up before, and stay out even if a copy has them. */
  readonly givenUp?: readonly OffsetRange[] | undefined;
  /** The offsets that may be given up; by default all. Any other gap stays in the new file as damage. */
  readonly dispensable?: readonly OffsetRange[];
  /** A copy whose batch headers are all intact. Damage is kept as it is there, so that the new file is recognized too. */
  readonly damaged?: SegmentCopy | undefined;
}

/**
 * Writes into the empty `file`, which is then synced and closed. Resolves to its size, and to the offsets that no copy
 * has. A lost abort marker is made again: a consumer would otherwise drop the producer's later transactions too. That
 * marker has no timestamp, so retention counts its age from the repair.
 * @throws {DiskError}
 */
export async function salvage(options: SalvageOptions, file: FileHandle) {
  const { segment, aborted, damaged, givenUp = [], dispensable = [rangeOf(segment)] } = options;
  const gaps: OffsetRange[] = [];
  const unwritten: Uint8Array[] = [];
  let writtenBytes = 0;
  let sizeBytes = 0;
  let offset = segment.baseOffset;
  const flush = async () => {
    await file.write(writtenBytes, concatenate(unwritten.splice(0)));
    writtenBytes = sizeBytes;
  };
  const append = (bytes: Uint8Array) => {
    unwritten.push(bytes);
    sizeBytes += bytes.length;
  };
  /** Returns false if the offsets up to `endOffset` stay damaged. */
  const skipTo = (endOffset: number): boolean => {
    const hole = { firstOffset: offset, endOffset };
    if (difference(intersection(gaps, hole), [...givenUp, ...dispensable]).length > 0) return false;
    for (const { producerId, lastOffset } of aborted.filter(({ lastOffset }) => contains(hole, lastOffset))) {
      const marker = buildEndTransactionMarker(
        { result: "abort", producerId, producerEpoch: 0, coordinatorEpoch: 0 },
        NO_TIMESTAMP,
      );
      setBaseOffset(marker, 0, lastOffset);
      append(marker);
      offset = lastOffset + 1;
    }
    return true;
  };
  let unread = damaged && wholeSegment(damaged, damaged.bytes);
  const keepDamageTo = async (endOffset: number): Promise<void> => {
    // Without a record, zeros are what makes a scan see damage, and not a gap that compaction has left.
    if (!damaged || !unread) return append(new Uint8Array(HEADER_BYTES));
    const end = await scanBatches(damaged.file, { ...unread, verify: "headers" }, async (header, at, position) => {
      if (baseOffset(header, at) >= endOffset) return true;
      if (baseOffset(header, at) < offset) return;
      const bytes = new Uint8Array(sizeInBytes(header, at));
      await damaged.file.read(position, bytes);
      append(bytes);
      if (sizeBytes - writtenBytes >= WRITE_BYTES) await flush();
    });
    unread = { ...unread, position: end.position, minOffset: end.nextOffset };
  };
  const copyRange = async (range: OffsetRange, [copy, ...others]: readonly SegmentCopy[]): Promise<void> => {
    if (copy === undefined) return void gaps.push(range);
    const [own] = intersection([range], { ...copy, firstOffset: Math.max(copy.baseOffset, copy.firstOffset ?? 0) });
    if (own === undefined) return await copyRange(range, others);
    const lacked = [{ firstOffset: range.firstOffset, endOffset: own.firstOffset }];
    const copyLacked = async () => {
      for (const gap of intersection(union(lacked.splice(0)), range)) await copyRange(gap, others);
    };
    const onGap = (gap: OffsetRange) => void lacked.push(...intersection([gap], own));
    await checkRecords(copy.file, { ...wholeSegment(copy, copy.bytes), onGap }, async (bytes, at) => {
      const first = baseOffset(bytes, at);
      if (first >= own.endOffset) return true;
      if (first < own.firstOffset) return onGap({ firstOffset: first, endOffset: nextOffset(bytes, at) });
      if (lacked.length > 0) await copyLacked();
      if (!isFiller(bytes, at) && givenUp.some((one) => contains(one, first))) return;
      if (first > offset && !skipTo(first)) await keepDamageTo(first);
      append(bytes.slice(at, at + sizeInBytes(bytes, at)));
      offset = nextOffset(bytes, at);
      if (sizeBytes - writtenBytes >= WRITE_BYTES) await flush();
    });
    lacked.push({ firstOffset: own.endOffset, endOffset: range.endOffset });
    await copyLacked();
  };
  try {
    if (segment.baseOffset < segment.endOffset) await copyRange(rangeOf(segment), options.copies);
    if (!skipTo(segment.endOffset)) await keepDamageTo(segment.endOffset);
    else if (offset < segment.endOffset) append(closingBatch(segment.baseOffset, segment.endOffset));
    await flush();
    await file.sync();
  } finally {
    await file.close();
  }
  return { sizeBytes, gaps: difference(union(gaps), givenUp) };
}
