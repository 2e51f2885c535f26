/**
 * Fencing by temporary files. A process can be paused between checking that it leads and changing a file. So it first
 * makes a temporary file or folder, then checks, and then changes files only by renames that need that temporary. Its
 * successor removes all temporaries, so a late rename fails.
 */

import { isTemporaryName } from "../partition_state.ts";
import { temporaryPath } from "./atomic_replace.ts";
import { type Disk, type Entry, ignoreNotFound } from "./disk.ts";

/** Makes the pending renames of earlier leaders fail. @param entries the current listing of `folder` @throws {DiskError} */
export async function fenceTemporaries(
  disk: Disk,
  folder: string,
  entries: readonly Entry[],
): Promise<void> {
  for (const { name } of entries.filter(({ name }) => isTemporaryName(name))) {
    const path = `${folder}/${name}`;
    // A folder with an open file cannot be removed on NFS.
    const setAside = () => disk.rename(path, temporaryPath(disk, `${folder}/fenced`));
    await disk.remove(path, { recursive: true }).catch(ignoreNotFound).catch(setAside).catch(ignoreNotFound);
  }
}
