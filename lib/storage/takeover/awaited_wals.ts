/**
 * A partition whose write-ahead log is damaged opens without the lost records, and *awaits* that WAL: a file in its
 * folder names the WAL and the segment, and holds the producer snapshot from before the loss. Each later takeover reads
 * the WAL again, until the records have returned, have been deleted, or are given up by `kaas repair`.
 *
 * The segment is sealed by then, and clones and snapshots may have hard links to its file. So recovered records go into
 * a copy of the segment, in these steps:
 *
 * 1. Reset the checkpoint and the producer snapshot to before the loss, and remove the segment's indexes. A crash here
 *    only lengthens the next scan.
 * 2. Rename the copy over the segment. The takeover's scan then finds the recovered records and their transactions.
 */

import { intersection } from "../../base/offset_range.ts";
import {
  type AwaitedWal,
  awaitedWalName,
  logFileName,
  segmentFileName,
  type SegmentName,
  segmentStem,
  SNAPSHOT_NAME,
} from "../../partition_state.ts";
import { copyInto } from "../../volume/disk/copy_file.ts";
import type { FileHandle } from "../../volume/disk/disk.ts";
import type { Fence, TemporaryPath } from "../../volume/fence.ts";
import { salvage } from "../segment/salvage.ts";
import { checkpointFile, readCheckpoint } from "../side_files/recovery_checkpoint.ts";
import { examineAwaited, patchedSource } from "./wal_examination.ts";
import type { WalReplayOptions } from "./wal_replay.ts";

export interface StillAwaited extends AwaitedWal {
  /** The offset after the last lost record; Infinity if that is unknown. */
  readonly endOffset: number;
}

/**
 * Durably creates the file which says that a segment lacks records of a damaged WAL.
 * @param snapshotOffset the offset of the current producer snapshot. The file gets a copy of the snapshot unless that
 *   offset is in an earlier segment, which compaction may change.
 * @throws {DiskError}
 */
export async function awaitWal(fence: Fence, awaited: AwaitedWal, snapshotOffset: number): Promise<void> {
  const { disk, folder } = fence;
  const keepsSnapshot = snapshotOffset >= awaited.baseOffset;
  const bytes = keepsSnapshot ? await disk.readFile(`${folder}/${SNAPSHOT_NAME}`) : new Uint8Array(0);
  await fence.replace([{ path: `${folder}/${awaitedWalName(awaited)}`, bytes }]);
}

/**
 * Durably restores the records that have reappeared in awaited WALs, and closes the gaps that `kaas repair` gave up.
 * @returns the WALs that are still awaited, and whether any file has changed
 * @throws {DiskError}
 */
export async function settleAwaitedWals(
  { fence, state, ...options }: WalReplayOptions,
): Promise<{ awaited: StillAwaited[]; hasChanged: boolean }> {
  const examiner = { ...options, disk: fence.disk, folder: fence.folder };
  const outcome = { awaited: [] as StillAwaited[], hasChanged: false };
  // Newest segment first. Each repair resets the checkpoint to its segment, and the scan must begin at the oldest.
  for (const awaited of state.awaitedWals.toSorted((a, b) => b.baseOffset - a.baseOffset)) {
    const { mended, loss } = await examineAwaited(examiner, state, awaited);
    const givesUp = awaited.isGivenUp && loss !== null;
    if (mended !== null || givesUp) {
      const { baseOffset, endOffset } = state.live.find(({ baseOffset }) => baseOffset === awaited.baseOffset)!;
      await setSideFilesBack(fence, awaited, outcome.awaited);
      await replaceSegment(fence, awaited, async (file, temporary) => {
        const sourceBytes = mended?.sizeBytes ?? await file.size();
        const source = patchedSource(file, mended?.patches ?? [], sourceBytes);
        if (!givesUp) return await copyInto(fence.disk, source, temporary, { end: sourceBytes });
        const damaged = { segment: { baseOffset, endOffset: endOffset! }, source, sourceBytes, aborted: [] };
        await salvage(damaged, await fence.disk.open(temporary, "create"));
      });
      outcome.hasChanged = true;
    }
    if (loss !== null && !givesUp) outcome.awaited.push({ ...awaited, endOffset: loss.gaps.at(-1)!.endOffset });
  }
  return outcome;
}

/**
 * Resets the checkpoint and the producer snapshot, so that the next scan reads the repaired segment.
 * @param later the WALs that later segments await. Their saved snapshots lack the restored records, so are reset too.
 */
async function setSideFilesBack(fence: Fence, awaited: AwaitedWal, later: readonly AwaitedWal[]): Promise<void> {
  const { disk, folder } = fence;
  const { baseOffset, epoch } = awaited;
  const stem = segmentStem(epoch, baseOffset);
  const snapshot = await disk.readFile(`${folder}/${awaitedWalName(awaited)}`);
  const { value: former } = await readCheckpoint(disk, folder);
  const checkpoint = {
    segmentBase: baseOffset,
    position: 0,
    highWatermark: baseOffset,
    leaderEpoch: epoch,
    logStartOffset: former?.logStartOffset ?? 0,
    damaged: former?.damaged?.filter((name) => name !== segmentFileName(stem, "log")),
    lost: former?.lost && intersection(former.lost, { firstOffset: 0, endOffset: baseOffset }),
  };
  // Without a snapshot, the scan reads the whole log.
  const hasSnapshot = snapshot.length > 0;
  const removed = [
    segmentFileName(stem, "index"),
    segmentFileName(stem, "timeindex"),
    ...hasSnapshot ? [] : [SNAPSHOT_NAME],
  ];
  const replaced = [...later.map(awaitedWalName), ...hasSnapshot ? [SNAPSHOT_NAME] : []];
  await fence.remove(removed.map((name) => `${folder}/${name}`));
  await fence.replace([
    ...replaced.map((name) => ({ path: `${folder}/${name}`, bytes: snapshot })),
    checkpointFile(folder, checkpoint),
  ]);
}

/** @param copy reads the segment's current `file`, and writes and syncs the replacement at `temporary` */
export async function replaceSegment(
  fence: Fence,
  { epoch, baseOffset }: SegmentName,
  copy: (file: FileHandle, temporary: TemporaryPath) => Promise<void>,
): Promise<void> {
  const path = `${fence.folder}/${logFileName(epoch, baseOffset)}`;
  await fence.write([path], async (temporary) => {
    const file = await fence.open(path, "read");
    await copy(file, temporary).finally(() => file.close());
  });
  await fence.sync();
}
