/**
 * Fencing by temporary files. A process can be paused between checking that it leads and changing a file. So it first
 * makes a temporary file or folder, then checks, and then changes files only by renames that need that temporary. Its
 * successor removes all temporaries, so a late rename fails.
 */

import { isTemporaryName } from "../../partition_state.ts";
import { type Disk, type Entry, ignoreNotFound } from "./disk.ts";

/**
 * Removes the temporaries among `entries`, which are from a current listing of `folder`.
 * @throws {DiskError} if one remains. A rename would not fence: another NFS client keeps its handle of a folder.
 */
export async function fenceTemporaries(disk: Disk, folder: string, entries: readonly Entry[]): Promise<void> {
  for (const { name } of entries) {
    if (isTemporaryName(name)) await disk.remove(`${folder}/${name}`, { recursive: true }).catch(ignoreNotFound);
  }
}
