/**
 * A partition whose write-ahead log is damaged opens without the lost records, and *awaits* that WAL: a file in its folder
 * names the WAL and the segment, and holds the producer snapshot from before the loss. Each later takeover looks into the
 * WAL again, until the records have returned, have been deleted, or are given up by `kaas repair`.
 *
 * The segment is sealed by then, and clones and snapshots may share its file. So a copy takes its place, in these steps:
 *
 * 1. Set the side files back to before the loss, and remove the segment's indexes. A crash leaves a longer scan.
 * 2. Put the copy in place. The scan that follows learns of its records and transactions.
 */

import {
  type AwaitedWal,
  awaitedWalName,
  logFileName,
  segmentFileName,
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

/** A WAL that is still awaited. */
export interface StillAwaited extends AwaitedWal {
  /** The offset after the last lost record; Infinity if that is unknown. */
  readonly endOffset: number;
}

/**
 * Durably notes that a segment awaits a WAL.
 * @param snapshotOffset that of the producer snapshot, which is kept if it lies in the segment. Compaction may change
 * the segments before.
 * @throws {DiskError}
 */
export async function awaitWal(fence: Fence, awaited: AwaitedWal, snapshotOffset: number): Promise<void> {
  const { disk, folder } = fence;
  const keepsSnapshot = snapshotOffset >= awaited.baseOffset;
  const bytes = keepsSnapshot ? await disk.readFile(`${folder}/${SNAPSHOT_NAME}`) : new Uint8Array(0);
  await fence.replace([{ path: `${folder}/${awaitedWalName(awaited)}`, bytes }]);
}

/**
 * Fills in what the awaited WALs have by now, and closes the gaps that were given up; durable when it resolves.
 * @returns the WALs that are still awaited, and whether any file has changed
 * @throws {DiskError}
 */
export async function settleAwaitedWals(
  { fence, state, ...options }: WalReplayOptions,
): Promise<{ awaited: StillAwaited[]; hasChanged: boolean }> {
  const examiner = { ...options, disk: fence.disk, folder: fence.folder };
  const outcome = { awaited: [] as StillAwaited[], hasChanged: false };
  // The earliest segment comes last, so that the scan begins there.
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

/** @param later the WALs that later segments await. Their snapshots lack the records that return now. */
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

/** @param copy creates the temporary from the present file, with durable content */
async function replaceSegment(
  fence: Fence,
  { epoch, baseOffset }: AwaitedWal,
  copy: (file: FileHandle, temporary: TemporaryPath) => Promise<void>,
): Promise<void> {
  const path = `${fence.folder}/${logFileName(epoch, baseOffset)}`;
  await fence.write([path], async (temporary) => {
    const file = await fence.open(path, "read");
    await copy(file, temporary).finally(() => file.close());
  });
  await fence.sync();
}
