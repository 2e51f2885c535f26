/** Creates folders that survive a power loss. */
import { folderOf } from "./atomic_replace.ts";
import type { Disk } from "./disk.ts";

/**
 * Creates a folder, unless it exists, and syncs its parent: a file is only as durable as the name of its folder.
 * @throws {DiskError}
 */
export async function makeDurableFolder(disk: Disk, folder: string): Promise<void> {
  await disk.makeFolder(folder);
  await disk.syncFolder(folderOf(folder));
}
