/**
 * Durable writes. Each of their steps costs a trip to another thread, unless the disk hands them over together. Every commit
 * of a write-ahead log is such a write. A broker with thousands of busy partitions also writes them back, and closes them,
 * in this way.
 */

import { settleAll } from "../../base/async/settle_all.ts";
import { writeSynced } from "./atomic_replace.ts";
import type { Disk, FileHandle, FilesPut, FileWrite } from "./disk.ts";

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

/** Puts the files in place, in one trip if the disk can. A failure may leave temporary files. @throws {DiskError} */
export function putFiles(disk: Disk, put: FilesPut): Promise<void> {
  return disk.putFiles?.(put) ?? putStepByStep(disk, put);
}

/** Like {@link putFiles}, with a call to the disk for each step. */
export async function putStepByStep(disk: Disk, { files, requiredFolder }: FilesPut): Promise<void> {
  await settleAll(files.map((file) => writeSynced(disk, file.temporary, file)));
  await disk.refresh(requiredFolder);
  for (const { temporary, path } of files) await disk.rename(temporary, path);
}
