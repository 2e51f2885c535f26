/** `mkdir -p` that never creates the upper part of the path. */

import { folderOf } from "./atomic_replace.ts";
import { type Disk, DiskError, ignoreGone } from "./disk.ts";

/**
 * Creates `path` and its missing parents below `root`, unless they exist. Each level is a mkdir(2) of its own, because
 * `root` could disappear between a check and a recursive call.
 * @throws {DiskError} `"not-found"` if `root` is gone
 */
export async function makeFolderBelow(disk: Disk, root: string, path: string): Promise<void> {
  if (path === root) return void await disk.stat(root);
  try {
    await makeUnlessExists(disk, path);
  } catch (error) {
    if (!(error instanceof DiskError && error.kind === "not-found")) throw error;
    await makeFolderBelow(disk, root, folderOf(path));
    await makeUnlessExists(disk, path);
  }
}

async function makeUnlessExists(disk: Disk, path: string): Promise<void> {
  try {
    await disk.makeFolder(path, { parents: false });
  } catch (error) {
    if (!(error instanceof DiskError && error.kind === "exists")) throw error;
    const found = await disk.stat(path).catch(ignoreGone);
    // If another machine made the folder, an NFS client may keep its cached "no such name" until the parent is listed.
    if (!found) await disk.list(folderOf(path));
    else if (!found.isFolder) throw error;
  }
}
