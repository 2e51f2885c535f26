/**
 * Durable writes. Each of their steps costs a trip to another thread, unless the disk hands them over together. Every commit
 * of a write-ahead log is such a write, and so is a write-back in a broker with thousands of busy partitions.
 */

import type { Disk, FileHandle, FileWrite } from "./disk.ts";
import { asDiskError } from "./system_errors.ts";

/** Writes to an open file and syncs it, in one trip if the handle can. A failure counts as one of the sync. @throws {DiskError} */
export function writeAndSync(handle: FileHandle, position: number, bytes: Uint8Array): Promise<void> {
  return handle.writeAndSync?.(position, bytes) ?? handle.write(position, bytes).then(() => handle.sync());
}

/** Writes to a file that is not kept open, in one trip if the disk can. @throws {DiskError} */
export async function writeThrough(disk: Disk, write: FileWrite): Promise<void> {
  if (disk.writeThrough) return await disk.writeThrough(write);
  const handle = await disk.open(write.path, "write");
  try {
    await disk.refresh(write.requiredFolder);
    await writeAndSync(handle, write.position, write.bytes);
  } finally {
    await handle.close();
  }
}

/** The same for a disk thread and a local file system. Only the sync waits for the device, so only that leaves the thread. */
export async function writeThroughInline({ path, position, bytes, requiredFolder }: FileWrite): Promise<void> {
  let operation = "open";
  try {
    using file = Deno.openSync(path, { write: true });
    Deno.statSync(requiredFolder);
    operation = "write";
    file.seekSync(position, Deno.SeekMode.Start);
    for (let done = 0; done < bytes.length;) done += file.writeSync(bytes.subarray(done));
    operation = "sync";
    await file.syncData();
  } catch (error) {
    throw asDiskError(operation, path, error);
  }
}
