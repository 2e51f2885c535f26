/**
 * The disk of a temporary folder on this machine. Nothing is made durable, since the folder goes with the process. The
 * frequent calls block: the page cache answers them in a fraction of the time of a trip to another thread.
 */

import { existsSync } from "node:fs";
import { FsFileDescriptor } from "../../volume/disk/descriptor.ts";
import { type Disk, DiskError } from "../../volume/disk/disk.ts";
import { isForeignEntry } from "../../volume/disk/foreign_entries.ts";
import { openOptions, realDisk, RealFileHandle } from "../../volume/disk/real_disk.ts";
import { asDiskError } from "../../volume/disk/system_errors.ts";

function blocking<T>(operation: string, path: string, call: () => T): Promise<T> {
  // A start looks for a hundred files that do not exist, and the stack of each error would cost more than its call.
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  try {
    return Promise.resolve(call());
  } catch (error) {
    return Promise.reject(asDiskError(operation, path, error));
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
}

function stat(path: string): ReturnType<Disk["stat"]> {
  return blocking("stat", path, () => {
    const { size, mtime, nlink, isDirectory } = Deno.statSync(path);
    return { size, modifiedMs: mtime?.getTime() ?? 0, linkCount: nlink ?? undefined, isFolder: isDirectory };
  });
}

export const scratchDisk: Disk = {
  ...realDisk,
  open: (path, mode, hints) =>
    blocking("open", path, () => {
      const file = Deno.openSync(path, openOptions(path, mode));
      return new RealFileHandle(hints?.finalPath ?? path, new ScratchDescriptor(file, true));
    }),
  list: (path) =>
    blocking("list", path, () =>
      [...Deno.readDirSync(path)].filter(({ name }) => !isForeignEntry(name))
        .map(({ name, isFile, isDirectory }) => ({ name, isFile, isFolder: isDirectory }))
        .sort((a, b) => a.name < b.name ? -1 : 1)),
  refresh: (path) => existsSync(path) ? Promise.resolve() : Promise.reject(new DiskError("not-found", "refresh", path)),
  stat,
  readFile: (path) => blocking("read", path, () => Deno.readFileSync(path)),
  makeFolder: (path, options) =>
    blocking("make folder", path, () => Deno.mkdirSync(path, { recursive: options?.parents ?? true })),
  // Windows may refuse a rename for a while.
  rename: Deno.build.os === "windows"
    ? realDisk.rename
    : (from, to) => blocking("rename", from, () => Deno.renameSync(from, to)),
  syncFolder: () => Promise.resolve(),
};

class ScratchDescriptor extends FsFileDescriptor {
  override read(position: number, into: Uint8Array): Promise<number | null> {
    this.file.seekSync(position, Deno.SeekMode.Start);
    return Promise.resolve(this.file.readSync(into));
  }

  override sync(): Promise<void> {
    return Promise.resolve();
  }

  override size(): Promise<number> {
    return Promise.resolve(this.file.seekSync(0, Deno.SeekMode.End));
  }
}
