/** The parts of a takeover that bring back the lost records whose files an operator has put back. */

import { contains, difference, intersection, type OffsetRange, rangeOf } from "../../base/offset_range.ts";
import { parseLostSegment } from "../../partition_state.ts";
import { baseOffset, isTransactional } from "../../protocol/records/batch.ts";
import { copyInto } from "../../volume/disk/copy_file.ts";
import { ignoreDiskError } from "../../volume/disk/disk.ts";
import type { Fence } from "../../volume/fence.ts";
import { checkRecords } from "../segment/record_check.ts";
import { type Segment, SKIPPED_OFFSETS } from "../segment/segment.ts";
import { replaceSegment } from "./awaited_wals.ts";
import type { PartitionFolder } from "./partition_folder.ts";
import { examineSealed, patchedSource } from "./wal_examination.ts";

/**
 * Durably completes a crashed leader's last segment that has returned (see `LostSegment`): adds the records that were
 * only in the WAL, and lets consumers pass the offsets that were skipped. May be repeated after a crash.
 * @throws {DiskError}
 */
export async function completeLostSegments(fence: Fence, { state, names }: PartitionFolder): Promise<void> {
  for (const name of names) {
    const lost = parseLostSegment(name);
    if (lost === null) continue;
    const candidates = state.live.filter(({ epoch, baseOffset }) =>
      epoch >= lost.epoch && baseOffset >= lost.baseOffset && baseOffset < lost.baseOffset + SKIPPED_OFFSETS
    );
    const segment = candidates.findLast(({ epoch }) => epoch === candidates[0].epoch);
    if (!segment?.endOffset || segment.isRemote) continue;
    const path = `${fence.folder}/${name}`;
    const piece = { segmentBase: lost.baseOffset, position: lost.position, batches: await fence.disk.readFile(path) };
    const { mended, gaps } = await examineSealed(fence, segment, {
      pieces: [piece],
      syncedOffset: 0,
      isEndKnown: true,
    });
    if (mended !== null) {
      const { patches, sizeBytes: end } = mended;
      await replaceSegment(
        fence,
        segment,
        (file, to) => copyInto(fence.disk, patchedSource(file, patches, end), to, { end }),
      );
    }
    if (gaps.length === 0) await fence.remove([path]);
  }
}

/** Reads the local segments that had lost offsets, and returns those offsets that can be read now. */
export async function findReturned(segments: readonly Segment[], lost: readonly OffsetRange[]) {
  const returned: OffsetRange[] = [];
  let hasTransactions = false;
  for (const segment of segments) {
    const lacked = intersection(lost, rangeOf(segment));
    if (lacked.length === 0 || segment.isRemote) continue;
    const check = () =>
      checkRecords(segment.file, segment.range("checksums"), (bytes, start) => {
        const wasLost = lacked.some((range) => contains(range, baseOffset(bytes, start)));
        hasTransactions ||= wasLost && isTransactional(bytes, start);
      });
    const gaps = (await segment.load().then(check).catch(ignoreDiskError))?.gaps ?? lacked;
    segment.isDamaged = gaps.length > 0;
    returned.push(...difference(lacked, gaps));
  }
  return { returned, hasTransactions };
}
