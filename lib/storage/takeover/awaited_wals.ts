/**
 * A partition whose write-ahead log is damaged opens without the lost records, and *awaits* that WAL: a file in its
 * folder names the WAL and the segment. Each later takeover reads the WAL again, until the records have returned, have
 * been deleted, or are given up by `kaas repair`. The takeover then goes on as if an operator had put the segment back.
 */

import { difference } from "../../base/offset_range.ts";
import { type AwaitedWal, awaitedWalName } from "../../partition_state.ts";
import { copyInto } from "../../volume/disk/copy_file.ts";
import { salvage } from "../segment/salvage.ts";
import { givenUpFile } from "../side_files/given_up.ts";
import { type Leader, rewriteSegment } from "./set_aside.ts";
import { examineAwaited, patchedSource } from "./wal_examination.ts";
import type { WalReplayOptions } from "./wal_replay.ts";

export interface StillAwaited extends AwaitedWal {
  /** The offset after the last lost record; Infinity if that is unknown. */
  readonly endOffset: number;
}

/**
 * Durably restores the records that have reappeared in awaited WALs, and closes the gaps that `kaas repair` gave up.
 * @returns the WALs that are still awaited
 * @throws {DiskError}
 */
export async function settleAwaitedWals(
  options: WalReplayOptions & Leader,
): Promise<StillAwaited[]> {
  const { state, fence, fence: { disk, folder } } = options;
  const stillAwaited: StillAwaited[] = [];
  for (const awaited of state.awaitedWals) {
    const { mended, loss } = await examineAwaited({ ...options, disk, folder }, state, awaited);
    const path = `${folder}/${awaitedWalName(awaited)}`;
    // The command of version 0.6.0 does not record which offsets it has shown.
    const shown = awaited.isGivenUp && loss ? (await givenUpFile(disk, path).read()).value?.offsets ?? loss.gaps : [];
    const givesUp = loss !== null && difference(loss.gaps, shown).length === 0;
    if (mended !== null || givesUp) {
      await rewriteSegment(options, awaited, async (file, temporary) => {
        const sourceBytes = mended?.sizeBytes ?? await file.size();
        const source = patchedSource(file, mended?.patches ?? [], sourceBytes);
        if (!givesUp) return await copyInto(disk, source, temporary, { end: sourceBytes });
        const segment = state.live.find(({ baseOffset }) => baseOffset === awaited.baseOffset)!;
        const damaged = { segment: { ...segment, endOffset: segment.endOffset! }, source, sourceBytes, aborted: [] };
        await salvage(damaged, await disk.open(temporary, "create"));
      });
    }
    if (loss === null || givesUp) continue;
    stillAwaited.push({ ...awaited, isGivenUp: false, endOffset: loss.gaps.at(-1)!.endOffset });
    // More is lost than the person was shown.
    if (awaited.isGivenUp) await fence.move(path, `${folder}/${awaitedWalName(stillAwaited.at(-1)!)}`);
  }
  return stillAwaited;
}
