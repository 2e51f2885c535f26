/** Empty files that carry information only in their names. Creation is atomic, and there is no content to damage. */

import { type Disk, DiskError } from "./disk.ts";

/**
 * Creates an empty file. Returns false if it exists. Not durable before its folder is synced. Two machines that race
 * can both get true; `createClaim` decides a race.
 * @throws {DiskError}
 */
export async function createMarker(disk: Disk, path: string): Promise<boolean> {
  try {
    await (await disk.open(path, "create")).close();
    return true;
  } catch (error) {
    if (error instanceof DiskError && error.kind === "exists") return false;
    throw error;
  }
}
