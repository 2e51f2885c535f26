/**
 * One durable write to a file that is not kept open. Each of its steps costs a trip to another thread, unless the disk
 * hands them over together. A broker with thousands of busy partitions writes their segments back in this way.
 */

import type { Disk, FileWrite } from "./disk.ts";
import { asDiskError } from "./system_errors.ts";

/** Makes the write, in one trip if the disk can. @throws {DiskError} */
export async function writeThrough(disk: Disk, write: FileWrite): Promise<void> {
  if (disk.writeThrough) return await disk.writeThrough(write);
  const handle = await disk.open(write.path, "write");
  try {
    await disk.refresh(write.requiredFolder);
    await handle.write(write.position, write.bytes);
    await handle.sync();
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
