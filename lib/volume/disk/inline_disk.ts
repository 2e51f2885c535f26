/**
 * A local file system, for a disk thread that makes the steps of `write_through.ts`. Only a sync waits for the device, so
 * only that leaves the thread.
 */

import { FsFileDescriptor } from "./descriptor.ts";
import type { Disk } from "./disk.ts";
import { openOptions, realDisk, RealFileHandle } from "./real_disk.ts";
import { asDiskError } from "./system_errors.ts";

export const inlineDisk: Disk = {
  ...realDisk,
  open: (path, mode) =>
    inline("open", path, () => {
      const file = Deno.openSync(path, openOptions(path, mode));
      return new RealFileHandle(path, new FsFileDescriptor(file, true));
    }),
  refresh: (path) => inline("refresh", path, () => void Deno.statSync(path)),
  rename: (from, to) => inline("rename", from, () => Deno.renameSync(from, to)),
};

function inline<T>(operation: string, path: string, call: () => T): Promise<T> {
  try {
    return Promise.resolve(call());
  } catch (error) {
    return Promise.reject(asDiskError(operation, path, error));
  }
}
