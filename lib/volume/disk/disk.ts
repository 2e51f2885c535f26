/**
 * The interface between kaas and a file system. `real_disk.ts` implements it for the volume.
 * `tests/support/simulation/simulated_disk.ts` simulates lost writes, torn writes and I/O errors. Nothing else in
 * `lib/` touches the data folders.
 *
 * Callers may rely on these guarantees only:
 * - Written bytes are durable once `sync` has returned on a handle of that file.
 * - A create, rename or remove is durable once `syncFolder` has returned for its folder.
 * - `rename` replaces its target atomically.
 * - Of several racing calls of `makeFolder` without parents, one succeeds. `open` with mode `"create"` refuses a file
 *   that exists, but on NFS it does not always decide a race; see `claim.ts`.
 *
 * Paths are absolute or relative to the working directory, separated by `/`. Every failure is a {@link DiskError}.
 */

/** The category of a {@link DiskError}. Errors that need no special handling are `"io"`. */
export type DiskErrorKind =
  | "not-found"
  | "exists"
  | "no-space"
  | "io"
  | "stale"
  | "permission"
  | "not-empty"
  | "closed"
  /** The process has no file descriptor left. */
  | "no-descriptor"
  /** The volume does not respond. The operation has changed nothing, and will not. */
  | "hung";

/** A failed file operation. `cause` is the OS error. */
export class DiskError extends Error {
  override readonly name = "DiskError";

  constructor(readonly kind: DiskErrorKind, readonly operation: string, readonly path: string, options?: ErrorOptions) {
    super(`${operation} ${path}: ${kind}`, options);
  }
}

/** One name in a folder. It is both file and folder if permission to find its type is denied. */
export interface Entry {
  readonly name: string;
  readonly isFile: boolean;
  readonly isFolder: boolean;
}

/** `size` in bytes; `modifiedMs` is wall-clock time of the last write. */
export interface FileStat {
  readonly size: number;
  readonly modifiedMs: number;
  /** The number of hard links to the file, if the volume reports it. */
  readonly linkCount?: number | undefined;
  readonly isFolder: boolean;
}

/**
 * `"create"`: write only, fails with `"exists"`. `"create-private"`: the same, for a file that only its owner may
 * read. `"write"`: read and write, must exist. `"read"`: read only.
 *
 * A temporary file (`isTemporaryName`) must have a new name.
 */
export type OpenMode = "read" | "write" | "create" | "create-private";

/** How a file will be used after it is opened. */
export interface OpenHints {
  /** Whether no process will write to the file again, so that this machine may cache it; see `nfs_delegations.ts`. */
  readonly isSealed?: boolean;
  /** Whether the handle is only opened and closed, to have the NFS delegations of other programs recalled. */
  readonly isProbe?: boolean;
  /** The path to which a new file is renamed before its handle is used. */
  readonly finalPath?: string;
}

/** What a sync of a folder may leave out. */
export interface SyncHints {
  /** Whether the names need only be durable. Making them visible takes several requests on NFS; see `nfs_timestamps.ts`. */
  readonly skipsVisibility?: boolean;
}

/**
 * An open file. Operations on one handle run sequentially, in call order; open a second handle to avoid waiting for a
 * write or sync. Any use after `close` throws {@link DiskError} `"closed"`.
 */
export interface FileHandle {
  readonly path: string;
  /** Fills `into` from byte `position` on. Resolves to the bytes read: fewer only at the end of the file. */
  read(position: number, into: Uint8Array): Promise<number>;
  /** Writes all of `bytes` at byte `position` (page cache, not durable). They must not change before it resolves. */
  write(position: number, bytes: Uint8Array): Promise<void>;
  /**
   * Makes everything written so far durable (fdatasync). Never retry a failed sync: the kernel may have dropped the
   * unwritten pages, and would report success the second time.
   */
  sync(): Promise<void>;
  /** Offered by a handle that saves work by making both calls together. Callers use `write_through.ts`. */
  writeAndSync?(position: number, bytes: Uint8Array): Promise<void>;
  /** Truncates or extends the file to `size` bytes. Not durable before `sync`. */
  truncate(size: number): Promise<void>;
  /** Returns the current size in bytes. */
  size(): Promise<number>;
  /** Distinguishes this file from an earlier or later file with the same path. The first word is the inode number. */
  identity(): Promise<string>;
  /** Rejects further operations, waits for those in flight, and closes the descriptor. Idempotent; never rejects. */
  close(): Promise<void>;
}

/** Opens the file at `path`, refreshes `requiredFolder`, and only then writes `bytes` at `position`, syncs and closes. */
export interface FileWrite {
  readonly path: string;
  readonly requiredFolder: string;
  readonly position: number;
  readonly bytes: Uint8Array;
}

/** Creates and syncs each `temporary`, refreshes `requiredFolder`, and only then renames them to their `path`, in order. */
export interface FilesPut {
  readonly files: readonly {
    readonly temporary: string;
    readonly path: string;
    readonly bytes: Uint8Array;
    readonly isPrivate?: boolean | undefined;
  }[];
  readonly requiredFolder: string;
}

/** A file system. All operations are asynchronous; `disk_thread.ts` keeps network volumes off the event loop. */
export interface Disk {
  /**
   * An alphanumeric id, unique to this process, that is part of its temporary file names. It keeps a deposed writer and
   * its successor from writing to the same temporary file.
   */
  readonly writerId: string;
  /** Opens a file. @throws {DiskError} */
  open(path: string, mode: OpenMode, hints?: OpenHints): Promise<FileHandle>;
  /**
   * Lists a folder, sorted by name. The listing has each change by another machine that was followed by a `syncFolder`,
   * or by a change of this machine to the folder. Other calls may resolve a name from a cache, until its folder is
   * listed.
   * @throws {DiskError}
   */
  list(path: string): Promise<Entry[]>;
  /**
   * Makes later calls see the names that other machines have changed in a folder. `list` has the same effect, but this
   * method avoids reading the entries where the file system allows that.
   * @throws {DiskError} also if another machine has just removed the folder
   */
  refresh(path: string): Promise<void>;
  /** @throws {DiskError} `"not-found"` among others */
  stat(path: string): Promise<FileStat>;
  /** Reads a whole (small) file. @throws {DiskError} */
  readFile(path: string): Promise<Uint8Array>;
  /**
   * Creates a folder and its missing parents, unless it exists. Durable after `syncFolder` of each parent. With
   * `parents: false`, the folder must be new and its parent must exist.
   */
  makeFolder(path: string, options?: { parents?: boolean }): Promise<void>;
  /**
   * Moves a file or folder, replacing a file at `to` atomically.
   * @throws {DiskError} on Windows, `"permission"` for a folder with an open file below it
   */
  rename(from: string, to: string): Promise<void>;
  /** Gives a file a further name, which must be new: a hard link. Durable after `syncFolder` of that name's folder. */
  link(from: string, to: string): Promise<void>;
  /** Removes a file or, with `recursive`, a folder and all in it. @throws {DiskError} `"not-found"` among others */
  remove(path: string, options?: { recursive?: boolean }): Promise<void>;
  /** Makes the names in a folder durable (fsync of the folder), and visible to other machines. */
  syncFolder(path: string, hints?: SyncHints): Promise<void>;
  /** Returns the size of the volume at `path`. */
  space(path: string): Promise<VolumeSpace>;
  /** These two are offered by a disk that can make all their steps in one trip. Callers use `write_through.ts`. */
  writeThrough?(write: FileWrite): Promise<void>;
  putFiles?(put: FilesPut): Promise<void>;
}

export interface VolumeSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
  /** Absent if the file system has no fixed number of inodes. */
  readonly inodes?: { readonly free: number; readonly total: number } | undefined;
}

/** The part of a {@link Disk} that changes nothing. */
export interface ReadOnlyDisk extends Pick<Disk, "list" | "stat" | "readFile"> {
  open(path: string, mode: "read"): Promise<FileHandle>;
}

/** A `catch` handler for operations that are retried later anyway. Rethrows everything but a {@link DiskError}. */
export function ignoreDiskError(error: unknown): void {
  if (!(error instanceof DiskError)) throw error;
}

/** A `catch` handler for a write that a full volume may go without. Rethrows every other error. */
export function ignoreNoSpace(error: unknown): void {
  if (!(error instanceof DiskError && error.kind === "no-space")) throw error;
}

/** A `catch` handler for a file or folder that may be missing. Rethrows every other error. */
export function ignoreNotFound(error: unknown): void {
  if (!(error instanceof DiskError) || error.kind !== "not-found") throw error;
}

/** Returns whether an operation was given up because the volume does not respond. */
export function isHung(error: unknown): boolean {
  return error instanceof DiskError && error.kind === "hung";
}

/** Returns whether an error says that a path is missing. NFS may report a removal by another machine as ESTALE. */
export function isGone(error: unknown): boolean {
  return error instanceof DiskError && (error.kind === "not-found" || error.kind === "stale");
}

/** A `catch` handler for a file or folder that another machine may have removed. Rethrows every other error. */
export function ignoreGone(error: unknown): void {
  if (!isGone(error)) throw error;
}
