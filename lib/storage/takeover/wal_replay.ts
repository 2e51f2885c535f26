/**
 * Completes a former leader's last segment from that leader's write-ahead log.
 *
 * The replay writes the very bytes that the write-back would have written. So it may be repeated, it mends a torn
 * write-back, and it does not race with a deposed leader or a late successor. The records keep their leader epoch.
 *
 * If the WAL is damaged, the partition opens without the lost records, and *awaits* the WAL: a file in its folder names the
 * WAL and the segment, and holds the producer snapshot from before the loss. Each later takeover looks into the WAL again.
 */

import { Buffer } from "node:buffer";
import { repairAdviceAt } from "../../base/advice.ts";
import {
  type AwaitedWal,
  awaitedWalName,
  type PartitionState,
  pendingWalPointers,
  segmentStem,
} from "../../partition_state.ts";
import { readAt } from "../../volume/disk/copy_file.ts";
import type { Fence } from "../../volume/fence.ts";
import { SNAPSHOT_NAME } from "../side_files/producer_snapshot.ts";
import { checkpointFile, readCheckpoint } from "../side_files/recovery_checkpoint.ts";
import { examineAwaited, examinePending, type Examiner, type Patch, type WalLoss } from "./wal_examination.ts";

export interface WalReplayOptions extends Omit<Examiner, "disk" | "folder"> {
  readonly fence: Fence;
  /** The fenced folder's state. */
  readonly state: PartitionState;
}

export interface WalReplay {
  readonly bytes: number;
  /** The offset below which the WAL shows the log to have been synced; 0 if it has no entries. */
  readonly syncedOffset: number;
  /** What the last segment lacks even so; null if nothing. */
  readonly loss: WalLoss | null;
}

/**
 * Replays the entries that the folder's pending pointers refer to; durable when it resolves.
 * @throws {DiskError} also if the records are in a file that cannot be read. That may pass, so a person has to decide.
 */
export async function replayWal({ fence, state, ...options }: WalReplayOptions): Promise<WalReplay> {
  const examiner = { ...options, disk: fence.disk, folder: fence.folder };
  const replay = { bytes: 0, syncedOffset: 0, loss: null as WalLoss | null };
  for (const pointer of pendingWalPointers(state)) {
    const { patches, syncedOffset, loss } = await examinePending(examiner, state, pointer);
    if (loss?.readError) throw Object.assign(loss.readError, { message: unreadableText(loss, fence.folder) });
    if (patches.length > 0) replay.bytes += await applyPatches(fence, state.live.at(-1)!.stem, patches);
    replay.syncedOffset = Math.max(replay.syncedOffset, syncedOffset);
    replay.loss ??= loss;
  }
  return replay;
}

function unreadableText({ readError }: WalLoss, folder: string): string {
  return `${readError!.path} cannot be read: put a good copy there, or ${repairAdviceAt(folder)}`;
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
 * Fills in what the awaited WALs have by now; durable when it resolves. The side files are first set back to before the
 * loss, so that the next scan learns of the returned records and of their transactions.
 * @returns the WALs that are still awaited, and whether any file has changed
 * @throws {DiskError}
 */
export async function replayAwaitedWals(
  { fence, state, ...options }: WalReplayOptions,
): Promise<{ awaited: AwaitedWal[]; hasChanged: boolean }> {
  const examiner = { ...options, disk: fence.disk, folder: fence.folder };
  const outcome = { awaited: [] as AwaitedWal[], hasChanged: false };
  // The earliest segment comes last, so that the scan begins there.
  for (const awaited of state.awaitedWals.toSorted((a, b) => b.baseOffset - a.baseOffset)) {
    const examined = await examineAwaited(examiner, state, awaited);
    if (examined === null) continue;
    const stem = segmentStem(awaited.epoch, awaited.baseOffset);
    if (!await hasPatches(fence, stem, examined.patches)) {
      await setSideFilesBack(fence, awaited, outcome.awaited);
      await applyPatches(fence, stem, examined.patches);
      outcome.hasChanged = true;
    }
    if (examined.loss !== null) outcome.awaited.push(awaited);
  }
  return outcome;
}

/** @param later the WALs that later segments await. Their snapshots lack the records that return now. */
async function setSideFilesBack(fence: Fence, awaited: AwaitedWal, later: readonly AwaitedWal[]): Promise<void> {
  const { disk, folder } = fence;
  const { baseOffset, epoch } = awaited;
  const snapshot = await disk.readFile(`${folder}/${awaitedWalName(awaited)}`);
  const { value: former } = await readCheckpoint(disk, folder);
  const checkpoint = {
    segmentBase: baseOffset,
    position: 0,
    highWatermark: baseOffset,
    leaderEpoch: epoch,
    logStartOffset: former?.logStartOffset ?? 0,
    damaged: former?.damaged?.filter((name) => !name.startsWith(segmentStem(epoch, baseOffset))),
  };
  // Without a snapshot, the scan reads the whole log.
  if (snapshot.length === 0) await fence.remove([`${folder}/${SNAPSHOT_NAME}`]);
  const snapshots = [...snapshot.length > 0 ? [SNAPSHOT_NAME] : [], ...later.map(awaitedWalName)];
  await fence.replace([
    ...snapshots.map((name) => ({ path: `${folder}/${name}`, bytes: snapshot })),
    checkpointFile(folder, checkpoint),
  ]);
}

async function hasPatches({ disk, folder }: Fence, stem: string, patches: readonly Patch[]): Promise<boolean> {
  for (const { position, bytes } of patches) {
    const found = new Uint8Array(bytes.length);
    await readAt(disk, `${folder}/${stem}.log`, position, found);
    if (Buffer.compare(found, bytes) !== 0) return false;
  }
  return true;
}

/** Resolves to the bytes written. */
async function applyPatches(fence: Fence, stem: string, patches: readonly Patch[]): Promise<number> {
  const file = await fence.open(`${fence.folder}/${stem}.log`, "write");
  try {
    for (const { position, bytes } of patches) await file.write(position, bytes);
    await file.sync();
  } finally {
    await file.close();
  }
  return patches.reduce((sum, { bytes }) => sum + bytes.length, 0);
}
