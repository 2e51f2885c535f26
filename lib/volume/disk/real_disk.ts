/**
 * The {@link Disk} implementation for a local folder or a network file system, based on `Deno.FsFile`.
 *
 * Invariants:
 * - No descriptor leaks: a call that returns no handle leaves nothing open, whatever failed.
 * - Short reads and writes are continued. A read ends early only at the end of the file.
 * - Every failure is a {@link DiskError}, with its kind derived from errno and the original error as `cause`.
 * - Only the owner and the group get rights to new files and folders, as far as the umask allows.
 * - No NFS delegation is kept; see `nfs_delegations.ts`.
 *
 * Deno resolves paths and closes descriptors on the calling thread, also a duplicate after each read, write and sync.
 * On a local file system those calls do not wait for the device. On any other they wait for the server, so a thread
 * that serves clients uses this disk only through `disk_thread.ts`.
 */

import { exists } from "node:fs";
import { statfs } from "node:fs/promises";
import { basename, dirname } from "node:path";
import { Mutex } from "../../base/async/mutex.ts";
import { retry } from "../../base/async/retry.ts";
import { keepAlive, systemClock } from "../../base/clock.ts";
import { AssertionError } from "../../base/errors.ts";
import { stopOnFailure } from "../../base/lifecycle.ts";
import { isTemporaryName } from "../../partition_state.ts";
import { type Descriptor, FsFileDescriptor } from "./descriptor.ts";
import {
  type Disk,
  DiskError,
  type Entry,
  type FileHandle,
  type FileStat,
  type OpenHints,
  type OpenMode,
  type SyncHints,
  type VolumeSpace,
} from "./disk.ts";
import { type FileSystem, fileSystemOf } from "./file_system.ts";
import { isForeignEntry } from "./foreign_entries.ts";
import { openUndelegated, readUndelegated, returnDelegation, WriteOnlyDescriptor } from "./nfs_delegations.ts";
import { advanceTimestamp } from "./nfs_timestamps.ts";
import { asDiskError, systemCodeOf } from "./system_errors.ts";
import { VolumeOwner } from "./volume_owner.ts";

const OPEN_OPTIONS: Readonly<Record<OpenMode, Deno.OpenOptions>> = {
  read: { read: true },
  write: { read: true, write: true },
  create: { write: true, createNew: true, mode: 0o660 },
  "create-private": { write: true, createNew: true, mode: 0o600 },
};

/** Temporary files are created without O_EXCL: their names are unique anyway, and on NFS the flag costs a SETATTR. */
const TEMPORARY: Deno.OpenOptions = { write: true, create: true, mode: 0o660 };

/** How often `readFile` tries if it gets ESTALE, as when another NFS client replaces the file between OPEN and READ. */
const STALE_READS = 5;

/** The errors of a file system that cannot sync a folder. */
const UNSYNCABLE: ReadonlySet<unknown> = new Set(["EINVAL", "ENOTSUP", "EOPNOTSUPP"]);

const IS_WINDOWS = Deno.build.os === "windows";

/** The user to whom new files are given. Null unless a command-line tool has called {@link keepOwnerOf}. */
let owner: VolumeOwner | null = null;

/** From now on, what this process creates on the volume belongs to the brokers' user; see `volume_owner.ts`. */
export async function keepOwnerOf(dataFolder: string): Promise<void> {
  owner = await VolumeOwner.of(dataFolder);
}

/** The type of each file system seen so far, by device number. */
const fileSystems = new Map<number, FileSystem>();

function hasSeenOnlyLocal(): boolean {
  return fileSystems.size > 0 && fileSystems.values().every((fileSystem) => fileSystem === "local");
}

/**
 * Stats a path before it is opened. The lookups wait on a thread of the runtime's pool, and leave the names in the
 * kernel's cache for Deno's own path resolution.
 * @throws the system error
 */
async function lookUp(path: string): Promise<{ fileSystem: FileSystem; mode: number }> {
  const { dev, mode } = await Deno.stat(path);
  if (!fileSystems.has(dev)) fileSystems.set(dev, await fileSystemOf(path));
  return { fileSystem: fileSystems.get(dev)!, mode: mode! };
}

/**
 * Opens a file. With `writesInline`, writes go to the page cache from the calling thread.
 * @throws {DiskError}
 */
export async function openFile(
  path: string,
  mode: OpenMode,
  hints: OpenHints = {},
  writesInline = false,
): Promise<FileHandle> {
  try {
    const descriptor = mode === "read" || mode === "write"
      ? await openExisting(path, mode, hints, writesInline)
      : new FsFileDescriptor(await create(path, mode), writesInline);
    return new RealFileHandle(hints.finalPath ?? path, descriptor);
  } catch (error) {
    throw asDiskError("open", path, error);
  }
}

async function openExisting(
  path: string,
  mode: "read" | "write",
  hints: OpenHints,
  writesInline: boolean,
): Promise<Descriptor> {
  const found = await lookUp(path);
  if (found.fileSystem !== "nfs") return new FsFileDescriptor(await Deno.open(path, OPEN_OPTIONS[mode]), writesInline);
  if (hints.isProbe || (mode === "read" && !hints.isSealed)) return await openUndelegated(path, mode);
  const file = await Deno.open(path, { read: mode === "read", write: mode === "write" });
  await returnDelegation(path, found.mode);
  return mode === "read" ? new FsFileDescriptor(file, false) : new WriteOnlyDescriptor(path, file, writesInline);
}

async function create(path: string, mode: "create" | "create-private"): Promise<Deno.FsFile> {
  // Look the path up on an I/O thread first, as `lookUp` does. Unlike a stat, `exists` does not throw for a new name.
  await new Promise((resolve) => exists(path, resolve));
  const file = await Deno.open(path, openOptions(path, mode));
  if (owner) await stopOnFailure({ stop: () => file.close() }, () => owner!.adopt(path));
  return file;
}

/** Returns the options with which to open a file on a local file system, or a new file on any. */
export function openOptions(path: string, mode: OpenMode): Deno.OpenOptions {
  return mode === "create" && isTemporaryName(basename(path)) ? TEMPORARY : OPEN_OPTIONS[mode];
}

/** The handle of an open descriptor. */
export class RealFileHandle implements FileHandle {
  readonly #mutex = new Mutex();
  #closing: Promise<void> | null = null;

  constructor(readonly path: string, private readonly file: Descriptor) {}

  read(position: number, into: Uint8Array): Promise<number> {
    return this.#exclusively("read", async () => {
      assertPosition(this.path, position);
      let done = 0;
      while (done < into.byteLength) {
        const count = await this.file.read(position + done, into.subarray(done));
        if (!count) break;
        done += count;
      }
      return done;
    });
  }

  write(position: number, bytes: Uint8Array): Promise<void> {
    return this.#exclusively("write", async () => {
      assertPosition(this.path, position);
      let done = 0;
      while (done < bytes.byteLength) done += await this.file.write(position + done, bytes.subarray(done));
    });
  }

  sync(): Promise<void> {
    return this.#exclusively("sync", () => this.file.sync());
  }

  truncate(size: number): Promise<void> {
    return this.#exclusively("truncate", () => this.file.truncate(size));
  }

  size(): Promise<number> {
    return this.#exclusively("size", () => this.file.size());
  }

  identity(): Promise<string> {
    return this.#exclusively("identify", async () => {
      // Include the birth time, because inode numbers are reused.
      const { ino, birthtime } = await this.file.stat();
      return `${ino} ${birthtime?.getTime()}`;
    });
  }

  close(): Promise<void> {
    return this.#closing ??= this.#mutex.settled.then(() => this.file.close());
  }

  #exclusively<T>(operation: string, run: () => Promise<T>): Promise<T> {
    if (this.#closing !== null) return Promise.reject(new DiskError("closed", operation, this.path));
    return this.#mutex.run(run).catch((error) => Promise.reject(asDiskError(operation, this.path, error)));
  }
}

function assertPosition(path: string, position: number): void {
  if (Number.isSafeInteger(position) && position >= 0) return;
  throw new AssertionError(`impossible position ${position} in ${path}`);
}

/** The machine's file systems. */
export const realDisk: Disk = {
  writerId: crypto.randomUUID().replaceAll("-", "").slice(0, 12),

  open: openFile,

  async list(path: string): Promise<Entry[]> {
    const entries: Entry[] = [];
    try {
      for await (const { name, isFile, isDirectory } of Deno.readDir(path)) {
        if (isForeignEntry(name)) continue;
        entries.push(isFile || isDirectory ? { name, isFile, isFolder: isDirectory } : await entryByStat(path, name));
      }
    } catch (error) {
      throw asDiskError("list", path, error);
    }
    return entries.sort((a, b) => a.name < b.name ? -1 : 1);
  },

  async refresh(path: string): Promise<void> {
    try {
      // Local file systems and CephFS need only the stat in `lookUp`. Linux's NFS client revalidates a folder when it
      // is opened. FUSE may answer both stat and open from its cache, so there the folder must be listed.
      const { fileSystem } = await lookUp(path);
      if (fileSystem === "nfs") (await Deno.open(path)).close();
      else if (fileSystem === "fuse" || fileSystem === "other") await realDisk.list(path);
    } catch (error) {
      throw asDiskError("refresh", path, error);
    }
  },

  async stat(path: string): Promise<FileStat> {
    try {
      const { size, mtime, nlink, isDirectory } = await Deno.stat(path);
      return { size, modifiedMs: mtime?.getTime() ?? 0, linkCount: nlink ?? undefined, isFolder: isDirectory };
    } catch (error) {
      throw asDiskError("stat", path, error);
    }
  },

  async readFile(path: string): Promise<Uint8Array> {
    for (let reads = 1;; reads++) {
      try {
        return await ((await lookUp(path)).fileSystem === "nfs" ? readUndelegated(path) : Deno.readFile(path));
      } catch (cause) {
        const error = asDiskError("read", path, cause);
        if (error.kind !== "stale" || reads === STALE_READS) throw error;
      }
    }
  },

  async makeFolder(path: string, options?: { parents?: boolean }): Promise<void> {
    try {
      await makeFolder(path, options?.parents ?? true);
    } catch (error) {
      throw asDiskError("make folder", path, error);
    }
  },

  async rename(from: string, to: string): Promise<void> {
    try {
      if (owner) await owner.inherit(from, to);
      await (IS_WINDOWS ? renameOnWindows(from, to) : Deno.rename(from, to));
    } catch (error) {
      throw asDiskError("rename", from, error);
    }
  },

  async link(from: string, to: string): Promise<void> {
    await Deno.link(from, to).catch((error) => Promise.reject(asDiskError("link", from, error)));
  },

  async remove(path: string, options: { recursive?: boolean } = {}): Promise<void> {
    try {
      await Deno.remove(path, { recursive: options.recursive ?? false }).catch((error) =>
        removeIfListedEmpty(path, error)
      );
    } catch (error) {
      throw asDiskError("remove", path, error);
    }
  },

  async syncFolder(path: string, hints: SyncHints = {}): Promise<void> {
    if (IS_WINDOWS) return await syncFolderOnWindows(path);
    try {
      // NFS needs no fsync, as its server makes creates, renames and removals durable before it replies. If all file
      // systems are local, skip `lookUp`: the change being synced has just put the path into the kernel's cache.
      if (!hasSeenOnlyLocal() && (await lookUp(path)).fileSystem === "nfs") {
        if (!hints.skipsVisibility) await advanceTimestamp(path);
        return;
      }
      const folder = await Deno.open(path, { read: true });
      try {
        await folder.sync();
      } finally {
        folder.close();
      }
    } catch (error) {
      // Some file systems, such as SMB, cannot fsync a folder. There the rename alone has to do.
      if (UNSYNCABLE.has(systemCodeOf(error))) return;
      throw asDiskError("sync folder", path, error);
    }
  },

  async space(path: string): Promise<VolumeSpace> {
    try {
      const { bsize, bavail, blocks, ffree, files } = await statfs(path);
      const inodes = files > 0 && ffree >= 0 && ffree <= files ? { free: ffree, total: files } : undefined;
      return { freeBytes: bavail * bsize, totalBytes: blocks * bsize, inodes };
    } catch (error) {
      throw asDiskError("space", path, error);
    }
  },
};

async function makeFolder(path: string, recursive: boolean): Promise<void> {
  if (owner && recursive) {
    if ((await Deno.stat(path).catch(() => null))?.isDirectory) return;
    if (dirname(path) !== path) await makeFolder(dirname(path), true);
  }
  const make = () => Deno.mkdir(path, { recursive, mode: 0o770 });
  await make().catch(async (error) => {
    if (!recursive || !(error instanceof Deno.errors.AlreadyExists)) throw error;
    // Another machine may have made this folder or a parent. The NFS client of Linux 7.2 then gets EEXIST, yet keeps
    // its cached "no such name" until the folder above is listed.
    await makeFolder(dirname(path), true);
    await make().catch(() => Array.fromAsync(Deno.readDir(dirname(path))).then(make));
  });
  if (owner) await owner.adopt(path);
}

/**
 * Handles a failed removal. If `path` is a folder that has only entries which listings hide, such as `.DS_Store`,
 * removes those entries and the folder.
 * @throws `error` otherwise
 */
async function removeIfListedEmpty(path: string, error: unknown): Promise<void> {
  const entries = systemCodeOf(error) === "ENOTEMPTY" ? await Array.fromAsync(Deno.readDir(path)) : [];
  if (entries.length === 0 || !entries.every(({ name }) => isForeignEntry(name))) throw error;
  for (const { name } of entries) await Deno.remove(`${path}/${name}`, { recursive: true });
  await Deno.remove(path);
}

/** Windows flushes a folder only through a handle that may write. NTFS then makes the folder's entries durable. */
async function syncFolderOnWindows(path: string): Promise<void> {
  try {
    using folder = await Deno.open(path, { write: true });
    await folder.sync();
  } catch (error) {
    // A file system may be unable to, or the folder may be above ours, and read-only. Deno reports Windows' "invalid
    // function" as EISDIR. Callers still rely on the error for a missing folder.
    const isUnable = error instanceof Deno.errors.PermissionDenied || UNSYNCABLE.has(systemCodeOf(error)) ||
      systemCodeOf(error) === "EISDIR";
    if (!isUnable) throw asDiskError("sync folder", path, error);
    await realDisk.stat(path);
  }
}

/**
 * Windows denies a rename while a reader, such as a virus scanner, has a file open, so this tries for about a second. It
 * also denies a rename onto a folder, which must be reported as on POSIX: such a rename decides a race.
 */
function renameOnWindows(from: string, to: string): Promise<void> {
  const rename = () =>
    Deno.rename(from, to).catch(async (cause) => {
      if (!(cause instanceof Deno.errors.PermissionDenied || systemCodeOf(cause) === "EBUSY")) throw cause;
      const isOntoFolder = (await Deno.stat(to).catch(() => null))?.isDirectory;
      throw new DiskError(isOntoFolder ? "not-empty" : "permission", "rename", from, { cause });
    });
  return keepAlive(retry(systemClock, rename, {
    backoff: { minMs: 1, maxMs: 50 },
    timeoutMs: 1000,
    isRetriable: (error) => error instanceof DiskError && error.kind === "permission",
  }));
}

/**
 * Finds the type of a symbolic link, or of an entry whose type the listing lacks: Deno hides a failure to look it up. A
 * dangling link is neither file nor folder. A link that may not be followed is both, so that those who need it get the
 * error, and no others.
 */
async function entryByStat(folder: string, name: string): Promise<Entry> {
  try {
    const { isFile, isDirectory } = await Deno.stat(`${folder}/${name}`);
    return { name, isFile, isFolder: isDirectory };
  } catch (error) {
    const { kind } = asDiskError("stat", name, error);
    if (kind !== "not-found" && kind !== "permission") throw error;
    return { name, isFile: kind === "permission", isFolder: kind === "permission" };
  }
}
