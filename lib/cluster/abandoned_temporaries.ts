/** What processes that died in the midst of a replacement have left among the cluster's own files. */

import type { Clock } from "../clock.ts";
import { type Disk, DiskError, type Entry } from "../disk/disk.ts";
import { isTemporaryName } from "../partition_state.ts";

/** A replacement that is older was given up, however slow the volume is and however wrong its clock. */
const FORGOTTEN_MS = 24 * 3600 * 1000;

/** Removes them from `folder` and the folders in it. Never throws: what cannot be removed now stays for the next time. */
export async function removeAbandonedTemporaries(disk: Disk, clock: Clock, folder: string): Promise<void> {
  try {
    const entries = await disk.list(folder);
    for (const { name } of entries.filter(({ isFolder }) => isFolder)) {
      await removeFrom(disk, clock, `${folder}/${name}`, await disk.list(`${folder}/${name}`));
    }
    await removeFrom(disk, clock, folder, entries);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
  }
}

async function removeFrom(disk: Disk, clock: Clock, folder: string, entries: readonly Entry[]): Promise<void> {
  for (const { name } of entries.filter(({ isFile, name }) => isFile && isTemporaryName(name))) {
    const { modifiedMs } = await disk.stat(`${folder}/${name}`);
    if (clock.wallMs() - modifiedMs > FORGOTTEN_MS) await disk.remove(`${folder}/${name}`);
  }
}
