/**
 * Claims: names that only one of several racing processes can take. A claim is an empty folder, because mkdir(2) is
 * exclusive on NFS, and open(2) with O_EXCL is not quite.
 *
 * With O_EXCL, an NFS client sends a *verifier*, by which the server recognizes a retransmission (RFC 8881, section
 * 18.16.4). Linux makes it from the ticks since boot and the thread ID. If two machines that booted together both
 * create `controller.lease.5` at tick 9,000 from thread 412, the server takes the second request for a repetition of
 * the first, and both succeed.
 *
 * Up to 0.4.0, claims were empty files. A file and a folder of the same name exclude each other.
 */

import { type Disk, DiskError } from "./disk.ts";

/**
 * Claims `path`, whose parent must exist. Returns false if the name is taken. Not durable before the parent is synced.
 * @throws {DiskError}
 */
export async function createClaim(disk: Disk, path: string): Promise<boolean> {
  try {
    await disk.makeFolder(path, { parents: false });
    return true;
  } catch (error) {
    if (error instanceof DiskError && error.kind === "exists") return false;
    throw error;
  }
}
