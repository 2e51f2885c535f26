/** The parts of a takeover that bring back the lost records whose files an operator has put back. */

import { difference, intersection, type OffsetRange, rangeOf, union } from "../../base/offset_range.ts";
import { logFileName, parseLostSegment } from "../../partition_state.ts";
import { baseOffset, isTransactional, nextOffset } from "../../protocol/records/batch.ts";
import { copyInto } from "../../volume/disk/copy_file.ts";
import { ignoreDiskError } from "../../volume/disk/disk.ts";
import type { LogDamage } from "../segment/log_damage.ts";
import { checkRecords, pastBadSectors } from "../segment/record_check.ts";
import { isFiller } from "../segment/salvage.ts";
import { type Segment, SKIPPED_OFFSETS } from "../segment/segment.ts";
import type { PartitionFolder } from "./partition_folder.ts";
import { asidePath, type Leader, rewriteSegment } from "./set_aside.ts";
import { examineSealed, patchedSource } from "./wal_examination.ts";

/**
 * Durably completes a crashed leader's last segment that has returned (see `LostSegment`): adds the records that were
 * only in the WAL, and lets consumers pass the offsets that were skipped. May be repeated after a crash.
 * @throws {DiskError}
 */
export async function completeLostSegments(leader: Leader, { state, names }: PartitionFolder): Promise<void> {
  const { fence } = leader;
  for (const name of names) {
    const lost = parseLostSegment(name);
    if (lost === null) continue;
    const candidates = state.live.filter(({ epoch, baseOffset }) =>
      epoch >= lost.epoch && baseOffset >= lost.baseOffset && baseOffset < lost.baseOffset + SKIPPED_OFFSETS
    );
    // Without a manifest, the recorded epoch is too low. Otherwise a higher epoch is that of a later leader's segment.
    const [first] = candidates;
    if (first?.epoch !== lost.epoch && first?.baseOffset !== lost.baseOffset) continue;
    const segment = candidates.findLast(({ epoch }) => epoch === first.epoch)!;
    if (segment.endOffset === null) continue;
    const path = `${fence.folder}/${name}`;
    const piece = { segmentBase: lost.baseOffset, position: lost.position, batches: await fence.disk.readFile(path) };
    const tail = { pieces: [piece], syncedOffset: 0, isEndKnown: true };
    const { mended, gaps } = await examineSealed(fence, segment, tail, lost.baseOffset);
    if (mended !== null) {
      const { patches, sizeBytes: end } = mended;
      await rewriteSegment(
        leader,
        segment,
        (file, to) => copyInto(fence.disk, patchedSource(file, patches, end), to, { end }),
      );
    }
    if (gaps.length === 0) await stopAwaitingSegment(leader, name);
  }
}

/** Ends the wait for a lost segment. The file of that name may have the only copy of some records, so it is kept. */
export async function stopAwaitingSegment(leader: Leader, name: string): Promise<void> {
  const { fence, fence: { disk, folder } } = leader;
  const { epoch, baseOffset } = parseLostSegment(name)!;
  const path = `${folder}/${name}`;
  if ((await disk.stat(path)).size === 0) await fence.remove([path]);
  else await fence.move(path, await asidePath(leader, `${folder}/${logFileName(epoch, baseOffset)}`));
}

/**
 * Reads the local segments that have lacked records, and takes the offsets that can be read now out of `damage`.
 * Resolves to those of them that were not simply given up. After an error, the offsets stay lost.
 */
export async function findReturned(segments: readonly Segment[], damage: LogDamage) {
  const returned: OffsetRange[] = [];
  let hasTransactions = false;
  const examine = async (segment: Segment) => {
    await segment.load();
    const isListed = segment.listed.bytes === 0 || segment.sizeBytes === segment.listed.bytes;
    if (isListed && !damage.has("lost", segment)) return;
    // The copy that an earlier takeover has accepted may have been incomplete, like a last write that never finished.
    if (!isListed && hasSkipped(segment)) damage.add("lost", [rangeOf(segment)]);
    const givenUp = damage.offsets("given-up");
    let found: OffsetRange[] = [];
    const range = { ...segment.range("checksums"), onCorrected() {} };
    const { gaps } = await checkRecords(pastBadSectors(segment.file), range, (bytes, start) => {
      const batch = { baseOffset: baseOffset(bytes, start), endOffset: nextOffset(bytes, start) };
      if (isFiller(bytes, start) || !(damage.has("lost", batch) || damage.has("given-up", batch))) return;
      hasTransactions ||= isTransactional(bytes, start);
      if (damage.has("given-up", batch)) found = union([...found, rangeOf(batch)]);
    });
    const readable = difference(intersection(damage.offsets("lost"), rangeOf(segment)), gaps);
    returned.push(...found, ...difference(readable, givenUp));
    damage.remove("lost", readable);
    damage.remove("given-up", found);
    if (gaps.length === 0 && !segment.listed.isCompacted) segment.listed.bytes = 0;
  };
  for (const segment of segments.filter(({ isRemote }) => !isRemote)) {
    const hasLacked = damage.has("lost", segment) || damage.has("given-up", segment) || hasSkipped(segment);
    if (hasLacked) await examine(segment).catch(ignoreDiskError);
  }
  return { returned: union(returned), hasTransactions };
}

/** Whether the log skips offsets after this segment, because the end of its records was unknown. */
export function hasSkipped({ baseOffset, endOffset }: Segment): boolean {
  return endOffset !== Infinity && endOffset - baseOffset >= SKIPPED_OFFSETS;
}
