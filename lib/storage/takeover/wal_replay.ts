/**
 * Completes a former leader's last segment from that leader's write-ahead log.
 *
 * The replay writes the very bytes that the write-back would have written. So it may be repeated, it mends a torn
 * write-back, and it does not race with a deposed leader or a late successor. The records keep their leader epoch.
 */

import { Buffer } from "node:buffer";
import { basename } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { type PartitionState, pendingWalPointers } from "../../partition_state.ts";
import { folderOf } from "../../volume/disk/atomic_replace.ts";
import type { Fence } from "../../volume/fence.ts";
import { DELETED_FOLDER } from "../../volume/state/change_lock.ts";
import type { LoggedPiece, WalReader } from "../wal/wal_reader.ts";

export interface WalReplayOptions {
  readonly fence: Fence;
  readonly clock: Clock;
  readonly walReader: WalReader;
  /** The fenced folder's state. */
  readonly state: PartitionState;
  /** Where the partition was when it was written. Default: the fenced folder. */
  readonly origin?: string;
}

export interface WalReplay {
  readonly bytes: number;
  /** The offset below which the WAL shows the log to have been durable; 0 if it has no entries. */
  readonly endOffset: number;
  /** False if damage may have taken entries past that offset. */
  readonly isEndKnown: boolean;
  /** Whether the end is known, and no entry is damaged. */
  readonly isWhole: boolean;
}

/** Replays the entries that the folder's pointers refer to; durable when it resolves. @throws {DiskError} */
export async function replayWal(
  { fence, clock, walReader, state, origin = fence.folder }: WalReplayOptions,
): Promise<WalReplay> {
  const replay = { bytes: 0, endOffset: 0, isEndKnown: true, isWhole: true };
  const source = { disk: fence.disk, clock, dataFolder: dataFolderOf(origin) };
  const last = state.live.at(-1);
  for (const pointer of pendingWalPointers(state)) {
    const { pieces, isEndKnown } = await walReader.read(source, pointer);
    replay.endOffset = Math.max(replay.endOffset, pieces.at(-1)?.endOffset ?? 0);
    replay.isEndKnown &&= isEndKnown;
    replay.isWhole &&= isEndKnown && pieces.every(({ batches }) => batches !== null);
    // A segment is synced before the next is created, so only the last can lack anything.
    if (last?.epoch !== pointer.epoch || last.isRemote) continue;
    const runs = runsOf(pieces.filter(({ segmentBase }) => segmentBase === last.baseOffset));
    if (runs.length === 0) continue;
    const file = await fence.open(`${fence.folder}/${last.stem}.log`, "write");
    try {
      for (const { position, endPosition, parts } of runs) {
        await file.write(position, Buffer.concat(parts));
        replay.bytes += endPosition - position;
      }
      await file.sync();
    } finally {
      await file.close();
    }
  }
  return replay;
}

/** Joins the intact pieces that follow each other. */
function runsOf(pieces: readonly LoggedPiece[]) {
  const runs: { position: number; endPosition: number; parts: Uint8Array[] }[] = [];
  for (const { position, batches } of pieces) {
    if (batches === null) continue;
    if (runs.at(-1)?.endPosition !== position) runs.push({ position, endPosition: position, parts: [] });
    const run = runs.at(-1)!;
    run.parts.push(batches);
    run.endPosition += batches.length;
  }
  return runs;
}

/** Returns the data folder of a partition, whose topic may have been deleted. */
function dataFolderOf(directory: string): string {
  const parent = folderOf(folderOf(directory));
  return basename(parent) === DELETED_FOLDER ? folderOf(parent) : parent;
}
