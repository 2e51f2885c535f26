/** Tests for a file or folder without opening it. */

import { type Disk, DiskError } from "./disk.ts";

/** Returns whether anything is at `path`. @throws {DiskError} */
export async function exists(disk: Disk, path: string): Promise<boolean> {
  try {
    await disk.stat(path);
    return true;
  } catch (error) {
    if (error instanceof DiskError && error.kind === "not-found") return false;
    throw error;
  }
}
