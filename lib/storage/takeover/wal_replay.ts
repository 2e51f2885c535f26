/**
 * Completes a former leader's last segment from that leader's write-ahead log.
 *
 * The replay writes the very bytes that the write-back would have written. So it may be repeated, it repairs a torn
 * write-back, and it does not race with a deposed leader or a late successor. The records keep their leader epoch.
 * `awaited_wals.ts` deals with the records that a damaged WAL has lost.
 */

import { repairAdviceAt } from "../../base/advice.ts";
import { type PartitionState, pendingWalPointers, segmentFileName } from "../../partition_state.ts";
import type { Fence } from "../../volume/fence.ts";
import { examinePending, type Examiner, type WalExamination, type WalLoss } from "./wal_examination.ts";

export interface WalReplayOptions extends Omit<Examiner, "disk" | "folder"> {
  readonly fence: Fence;
  readonly state: PartitionState;
}

/**
 * Reads the WAL entries that the folder's pending pointers refer to. Open the segment only afterwards: a former leader
 * that is alive may move records from the WAL to the segment meanwhile, and they would be missed in both.
 * @throws {DiskError} also if the records are in a file that cannot be read. The error may be transient, so only an
 *   operator may decide to give those records up.
 */
export async function readWalReplay({ fence, state, ...options }: WalReplayOptions): Promise<WalExamination> {
  const examiner = { ...options, disk: fence.disk, folder: fence.folder };
  let replay: WalExamination = { patches: [], syncedOffset: 0, loss: null };
  for (const pointer of pendingWalPointers(state)) {
    const { patches, orphaned = replay.orphaned, syncedOffset, loss } = await examinePending(examiner, state, pointer);
    if (loss?.readError) throw Object.assign(loss.readError, { message: unreadableText(loss, fence.folder) });
    replay = {
      patches: [...replay.patches, ...patches],
      orphaned,
      syncedOffset: Math.max(replay.syncedOffset, syncedOffset),
      loss: replay.loss ?? loss,
    };
  }
  return replay;
}

function unreadableText({ readError }: WalLoss, folder: string): string {
  const advice = `put a good copy there, or ${repairAdviceAt(folder)}`;
  return `${readError!.path} cannot be read now, and kaas keeps trying; only if the error stays, ${advice}`;
}

/** Durably writes the WAL's records into the last segment, without a takeover. See {@link readWalReplay}. */
export async function replayWal(options: WalReplayOptions): Promise<WalExamination> {
  const { fence, state } = options;
  const replay = await readWalReplay(options);
  if (replay.patches.length === 0) return replay;
  const file = await fence.open(`${fence.folder}/${segmentFileName(state.live.at(-1)!.stem, "log")}`, "write");
  try {
    for (const { position, bytes } of replay.patches) await file.write(position, bytes);
    await file.sync();
  } finally {
    await file.close();
  }
  return replay;
}
