/**
 * The disk for leases on a local file system. While the calling thread is overloaded, that thread makes the system calls
 * of a renewal itself. The renewal then takes one turn of the event loop, instead of a turn for each of its dozen calls.
 *
 * A thread for the leases would do the same, but costs an idle broker too much memory. `disk_thread.ts` has the
 * counterpart for network volumes, which may hang for any time, and so must never be called from a serving thread.
 */

import type { Overload } from "../../base/overload.ts";
import { FsFileDescriptor } from "./descriptor.ts";
import type { Disk } from "./disk.ts";
import { openOptions, RealFileHandle } from "./real_disk.ts";
import { asDiskError } from "./system_errors.ts";

/** @param disk the local file system, for all calls that do not block */
export function blockingDisk(disk: Disk, overload: Overload): Disk {
  // Elsewhere, a network volume cannot be told from a local one.
  if (Deno.build.os !== "linux") return disk;
  const block = <T>(operation: string, path: string, call: () => T): Promise<T> =>
    Promise.try(() => overload.block(call)).catch((error) => Promise.reject(asDiskError(operation, path, error)));
  return {
    ...disk,
    async open(path, mode, hints) {
      if (mode !== "create" || !overload.shouldBlock) return await disk.open(path, mode, hints);
      const file = await block("open", path, () => Deno.openSync(path, openOptions(path, mode)));
      return new RealFileHandle(hints?.finalPath ?? path, new BlockingDescriptor(file, overload));
    },
    readFile: (path) => overload.shouldBlock ? block("read", path, () => Deno.readFileSync(path)) : disk.readFile(path),
    refresh: (path) =>
      overload.shouldBlock ? block("refresh", path, () => void Deno.statSync(path)) : disk.refresh(path),
    rename: (from, to) =>
      overload.shouldBlock ? block("rename", from, () => Deno.renameSync(from, to)) : disk.rename(from, to),
    syncFolder: (path, hints) =>
      overload.shouldBlock ? block("sync folder", path, () => syncFolder(path)) : disk.syncFolder(path, hints),
  };
}

function syncFolder(path: string): void {
  using folder = Deno.openSync(path, { read: true });
  folder.syncSync();
}

class BlockingDescriptor extends FsFileDescriptor {
  constructor(file: Deno.FsFile, private readonly overload: Overload) {
    super(file, true);
  }

  override write(position: number, bytes: Uint8Array): number | Promise<number> {
    return this.overload.block(() => super.write(position, bytes));
  }

  override sync(): Promise<void> {
    return Promise.try(() => this.overload.block(() => this.file.syncDataSync()));
  }
}
