/** Cleans up temporary files that crashed processes left among the cluster's state files. */

import type { Clock } from "../../base/clock.ts";
import { isTemporaryName } from "../../partition_state.ts";
import { type Disk, DiskError, type Entry } from "../../volume/disk/disk.ts";

/** An older temporary file is abandoned, even allowing for a slow volume and clock skew. */
const ABANDONED_MS = 24 * 3600 * 1000;

/** Cleans `folder` and its direct subfolders. After a disk error, the rest is left for the next run. */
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
    if (clock.wallMs() - modifiedMs > ABANDONED_MS) await disk.remove(`${folder}/${name}`);
  }
}
