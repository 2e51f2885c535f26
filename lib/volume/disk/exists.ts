/** Tests for a file or folder without opening it. */

import { DiskError, type ReadOnlyDisk } from "./disk.ts";

/** Returns whether anything is at `path`. @throws {DiskError} */
export async function exists(disk: ReadOnlyDisk, path: string): Promise<boolean> {
  try {
    await disk.stat(path);
    return true;
  } catch (error) {
    if (error instanceof DiskError && error.kind === "not-found") return false;
    throw error;
  }
}
