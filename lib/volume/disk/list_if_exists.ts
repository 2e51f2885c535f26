/** Lists a folder that may not exist yet. */
import { type Disk, DiskError, type Entry } from "./disk.ts";

/** Returns the folder's entries, or none if it does not exist. @throws {DiskError} */
export async function listIfExists(disk: Pick<Disk, "list">, path: string): Promise<readonly Entry[]> {
  try {
    return await disk.list(path);
  } catch (error) {
    if (error instanceof DiskError && error.kind === "not-found") return [];
    throw error;
  }
}
