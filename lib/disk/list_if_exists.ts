/** Names in a folder that may not have been made yet. */
import { type Disk, DiskError, type Entry } from "./disk.ts";

/** The names; none where there is no such folder. @throws {DiskError} */
export async function listIfExists(disk: Disk, path: string): Promise<readonly Entry[]> {
  try {
    return await disk.list(path);
  } catch (error) {
    if (error instanceof DiskError && error.kind === "not-found") return [];
    throw error;
  }
}
