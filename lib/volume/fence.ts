/**
 * The one way in which a process that may have been deposed changes shared files. A process can be paused between any
 * check and the change that follows, so the volume itself has to refuse a late change.
 *
 * Each owner has an *owner folder* whose name is never used again. A successor removes that folder, then the role's
 * temporary files, and reads only after that.
 *
 * | Change          | Steps                                                          | Why a late change fails
 * |-----------------|----------------------------------------------------------------|-------------------------------
 * | create, replace | write a temporary beside the target, open the folder, rename   | the temporary has been removed
 * | move, remove    | rename into the folder, and out again                          | the folder has been removed
 *
 * Three simpler designs are wrong:
 * - Renaming the owner folder away, or checking it by `stat`. NFS addresses a folder by a handle that only rmdir ends,
 *   and asks the server only when a folder is opened.
 * - Passing every write through the owner folder. Linux runs renames between folders one at a time per mount.
 * - Checking before the temporary exists. The successor would find nothing to remove.
 *
 * Writes to an open file are not fenced. Owner folders need not be durable: a lost folder only deposes its owner.
 */

import { basename, dirname } from "node:path";
import { settleAll } from "../base/async/settle_all.ts";
import { assert } from "../base/errors.ts";
import { temporaryFileName } from "../partition_state.ts";
import { type Replacement, writeSynced } from "./disk/atomic_replace.ts";
import { type CopiedRange, copyInto } from "./disk/copy_file.ts";
import {
  type Disk,
  DiskError,
  type Entry,
  type FileHandle,
  ignoreDiskError,
  ignoreGone,
  ignoreNotFound,
  isGone,
  type OpenHints,
  type ReadOnlyDisk,
} from "./disk/disk.ts";

/** `.owner.<role>.<topic id>.<epoch>.<writer>-<n>` */
const OWNER_NAME = /^\.owner\.([\w-]+)\.([^.]*)\.(\d+)\.\w+-\w+$/;
/** `.<target>.<role>.<writer>-<n>.tmp` */
const TEMPORARY_NAME = /^\..*\.([\w-]+)\.\w+-\w+\.tmp$/;

/** Bounds the removal of names that keep appearing, as they do in a listing that is wrongly cached. */
const MAX_ROUNDS = 100;

/** Another owner has taken over, or the folder is gone. Every later change through the same fence fails too. */
export class FencedError extends DiskError {
  constructor(folder: string, why = "another owner has taken over, or the folder is gone") {
    super("stale", "own", folder);
    this.message = `${folder}: ${why}`;
  }
}

/** Who acquires a fence. */
export interface FenceCandidate {
  /** Letters, digits, `_` and `-`. Roles that share a folder do not affect each other. */
  readonly role: string;
  /** A candidate yields to an owner with a higher epoch, and deposes all others. */
  readonly epoch: number;
  /** Epochs start again with each topic of a name, so only those of the same topic are compared. */
  readonly topicId?: string | undefined;
  /**
   * Returns whether the candidate is still entitled. Called once the owner folder exists and before anyone is deposed,
   * so whoever becomes entitled later will find that folder.
   */
  verify?(): boolean | Promise<boolean>;
}

/** A path from {@link Fence.temporaryFor}. No reader looks at such a file, so creating it needs no check. */
export type TemporaryPath = string & { readonly isTemporary: true };

/** The disk operations that are safe without a fence check: reading, and creating temporary files. */
export type UnfencedDisk = ReadOnlyDisk & Pick<Disk, "space" | "writerId"> & {
  open(path: TemporaryPath, mode: "create", hints?: OpenHints): Promise<FileHandle>;
};

/** A file that {@link Fence.stage} creates under a temporary name. */
export interface NewFile {
  readonly path: string;
  create(temporary: TemporaryPath, disk: UnfencedDisk): Promise<void>;
  /** Called after a failure, if `create` keeps the file open. */
  close?(): Promise<void>;
}

export function emptyFile(path: string): NewFile {
  return { path, create: async (temporary, disk) => await (await disk.open(temporary, "create")).close() };
}

export function syncedFile(file: Replacement): NewFile {
  return { path: file.path, create: (temporary, disk) => writeSynced(disk as Disk, temporary, file) };
}

let names = 0;

/** The right to change the files of one folder. Methods take full paths, and throw {@link FencedError} or {@link DiskError}. */
export class Fence implements AsyncDisposable {
  readonly #disk: Disk;
  readonly #own: OwnerFolder;
  readonly #role: string;
  #entries: readonly Entry[] = [];
  #hasDeposed = false;

  private constructor(disk: Disk, readonly folder: string, { role, topicId = "", epoch }: FenceCandidate) {
    const name = `.owner.${role}.${topicId}.${epoch}.${uniqueSuffix(disk)}`;
    assert(OWNER_NAME.test(name), `invalid owner name: ${name}`);
    this.#disk = disk;
    this.#own = new OwnerFolder(disk, `${folder}/${name}`);
    this.#role = role;
  }

  /**
   * Deposes the role's earlier owners in `folder`, which must exist. Of two candidates, at least one sees the other.
   * An owner that has released its fence leaves no trace, so the caller must still compare the epoch in the files.
   */
  static async acquire(disk: Disk, folder: string, candidate: FenceCandidate): Promise<Fence> {
    const fence = new Fence(disk, folder, candidate);
    const ownName = basename(fence.#own.path);
    try {
      await disk.makeFolder(fence.#own.path, { parents: false });
      if (await candidate.verify?.() === false) throw new FencedError(folder);
      fence.#entries = await depose(disk, folder, candidate.role, (entries) => {
        const others = entries.filter(({ name }) => name !== ownName);
        // This also catches Deno 2.6, which reports an unreadable folder as empty.
        if (others.length === entries.length) throw new FencedError(folder);
        for (const { name } of others) {
          const [, role, topicId, epoch] = OWNER_NAME.exec(name) ?? [];
          if (role !== candidate.role || topicId !== (candidate.topicId ?? "")) continue;
          if (Number(epoch) > candidate.epoch) throw new FencedError(folder, `the volume already has epoch ${epoch}`);
          fence.#hasDeposed = true;
        }
        return others;
      });
      return fence;
    } catch (error) {
      // After a fault of the volume, the next candidate must still see that an owner has not released its fence.
      if (error instanceof FencedError || !fence.#hasDeposed) await fence.release();
      throw error;
    }
  }

  /** Deposes all owners of a role without succeeding them. Needs no free space. The folder may be missing. */
  static async revoke(disk: Disk, folder: string, role: string): Promise<void> {
    await depose(disk, folder, role, (entries) => entries).catch(ignoreGone);
  }

  /** Fails the later checks of a role's owners up to `epoch`, and spares their successors. Needs no free space. */
  static async revokeUpTo(disk: Disk, folder: string, role: string, epoch: number): Promise<void> {
    for (const { name } of await disk.list(folder)) {
      const [, ownerRole, , ownerEpoch] = OWNER_NAME.exec(name) ?? [];
      if (ownerRole === role && Number(ownerEpoch) <= epoch) await new OwnerFolder(disk, `${folder}/${name}`).revoke();
    }
  }

  /** Returns the highest epoch of a role's owners in a listing; null if there is no owner. */
  static ownerEpoch(entries: readonly Entry[], role: string): number | null {
    const epochs = entries.map(({ name }) => OWNER_NAME.exec(name)).flatMap((parts) =>
      parts?.[1] === role ? +parts[3] : []
    );
    return epochs.length > 0 ? Math.max(...epochs) : null;
  }

  get disk(): UnfencedDisk {
    return this.#disk;
  }

  /** The folder's listing just after the earlier owners were deposed, without the owner folder. */
  get entries(): readonly Entry[] {
    return this.#entries;
  }

  /** Whether an earlier owner had not released its fence. */
  get hasDeposed(): boolean {
    return this.#hasDeposed;
  }

  /** Throws if this owner has been deposed. Proves that earlier reads saw its own files, but permits no change. */
  check(): Promise<void> {
    return this.#own.check();
  }

  /** Opens a file. The handle is never that of a successor's file, or of the next topic's. */
  async open(path: string, mode: "read" | "write", hints?: OpenHints): Promise<FileHandle> {
    const handle = await this.#own.explaining(this.#disk.open(path, mode, hints));
    try {
      await this.check();
      return handle;
    } catch (error) {
      await handle.close();
      throw error;
    }
  }

  /**
   * Like {@link open}, for a caller that checks the fence later, once for several files. Until that check, the caller must
   * neither write to the file nor act on what it has read.
   */
  openUnchecked(path: string, mode: "read" | "write"): Promise<FileHandle> {
    return this.#own.explaining(this.#disk.open(path, mode));
  }

  /** Puts an empty file at `path`, in place of any other. Durable after {@link sync}. */
  create(path: string): Promise<void> {
    return this.add([emptyFile(path)]);
  }

  /** Replaces or creates files; durable when it resolves. After a failure or crash, each is either old or new. */
  async replace(files: readonly Replacement[]): Promise<void> {
    if (files.length === 0) return;
    await this.put(files);
    await this.sync();
  }

  /**
   * Like {@link replace}, but durable only after {@link sync}.
   * @param followsNames whether no crash may keep these files and lose a name that was created before
   */
  put(files: readonly Replacement[], { followsNames = false } = {}): Promise<void> {
    return this.write(files.map(({ path }) => path), async (temporary, at) => {
      await settleAll([
        writeSynced(this.#disk, temporary, files[at]),
        ...followsNames && at === 0 ? [this.sync()] : [],
      ]);
    });
  }

  /** Replaces `path` by a part of `source`. Durable after {@link sync}. */
  copy(source: Pick<FileHandle, "read">, path: string, range: CopiedRange): Promise<void> {
    return this.write([path], (temporary) => copyInto(this.#disk, source, temporary, range));
  }

  /** Has `fill` create a temporary for each path, concurrently, and renames them in order. Durable after {@link sync}. */
  write(paths: readonly string[], fill: (temporary: TemporaryPath, at: number) => Promise<void>): Promise<void> {
    return this.add(paths.map((path, at) => ({ path, create: (temporary) => fill(temporary, at) })));
  }

  /** Creates files concurrently, and gives them their names in order. Durable after {@link sync}. */
  add(files: readonly NewFile[]): Promise<void> {
    return this.stage(files, async (install) => {
      for (const file of files) await install(file);
    });
  }

  /**
   * Creates the temporaries of `files`, checks the fence once, and runs `apply`, which installs each file when its time
   * has come. However late that is, no further check is needed: a successor removes the temporaries.
   */
  async stage<T>(
    files: readonly NewFile[],
    apply: (install: (file: NewFile) => Promise<void>) => Promise<T>,
  ): Promise<T> {
    const temporaries = new Map(files.map((file) => [file, this.temporaryFor(file.path)]));
    try {
      await this.#own.explaining(settleAll(files.map((file) => file.create(temporaries.get(file)!, this.#disk))));
      await this.check();
      return await apply((file) => this.#own.explaining(this.#disk.rename(temporaries.get(file)!, file.path)));
    } catch (error) {
      for (const [file, temporary] of temporaries) {
        await file.close?.();
        await this.discard(temporary);
      }
      throw error;
    }
  }

  /** Returns a new name beside `path`, for a file that the caller passes to {@link install} or {@link discard}. */
  temporaryFor(path: string): TemporaryPath {
    const name = basename(path);
    assert(path === `${this.folder}/${name}`, `${path} is outside the fence of ${this.folder}`);
    // 64 characters take at most 192 of the 255 bytes that a name may have.
    const temporary = temporaryFileName(`${name.slice(0, 64)}.${this.#role}`, uniqueSuffix(this.#disk));
    return `${this.folder}/${temporary}` as TemporaryPath;
  }

  /** Renames existing temporaries over their targets, in order. Durable after {@link sync}. */
  async install(files: readonly { readonly temporary: TemporaryPath; readonly path: string }[]): Promise<void> {
    await this.check();
    for (const { temporary, path } of files) await this.#own.explaining(this.#disk.rename(temporary, path));
  }

  /** Removes a temporary. Never throws: the next owner removes what remains. */
  async discard(temporary: TemporaryPath): Promise<void> {
    await this.#disk.remove(temporary).catch(ignoreDiskError);
  }

  /** Renames a file within the folder. The next owner completes an interrupted move. Durable after {@link sync}. */
  move(from: string, to: string): Promise<void> {
    return this.#own.move(from, to);
  }

  /** Removes files in order, and skips missing ones. Durable after {@link sync}. */
  async remove(paths: readonly string[]): Promise<void> {
    for (const path of paths) {
      // Unlink outside the owner folder: NFS keeps an open file as `.nfsXXXX`, which would block a successor's rmdir.
      const temporary = this.temporaryFor(path);
      await this.move(path, temporary).then(() => this.#disk.remove(temporary)).catch(ignoreNotFound);
    }
  }

  /**
   * Removes a file whose name no other owner uses, and that nobody needs any more. That is right however late it happens,
   * and so takes no fence. Skips a missing file. Durable after {@link sync}.
   */
  removeObsolete(path: string): Promise<void> {
    return this.#disk.remove(path).catch(ignoreGone);
  }

  /** Makes the folder's names durable. */
  sync(): Promise<void> {
    return this.#own.explaining(this.#disk.syncFolder(this.folder));
  }

  /** Ends the ownership. Never throws: the next owner removes what remains. */
  async release(): Promise<void> {
    await this.#own.revoke().catch(ignoreDiskError);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }
}

/** An owner folder. The change lock uses this half of a fence alone, because its files are in many folders. */
export class OwnerFolder {
  constructor(private readonly disk: Disk, readonly path: string) {}

  /** @throws {FencedError} if the folder has been removed */
  async check(): Promise<void> {
    try {
      await this.disk.refresh(this.path);
    } catch (error) {
      throw isGone(error) ? new FencedError(dirname(this.path)) : error;
    }
  }

  /** Awaits `operation`. If a file is missing because the owner was deposed, throws {@link FencedError} instead. */
  async explaining<T>(operation: Promise<T>): Promise<T> {
    try {
      return await operation;
    } catch (error) {
      if (isGone(error)) await this.check();
      throw error;
    }
  }

  /** Renames a file or folder by way of this folder, where it is called `transitName`. */
  async move(from: string, to: string, transitName = basename(to)): Promise<void> {
    const transit = `${this.path}/${transitName}`;
    await this.explaining(this.disk.rename(from, transit));
    await this.explaining(this.disk.rename(transit, to));
  }

  /**
   * Removes the folder. Anything in transit goes to the folder `salvage`, by default the parent: a recursive removal
   * could empty a topic that the owner can still rename into place.
   */
  async revoke(salvage?: string): Promise<void> {
    const { disk, path } = this;
    for (let attempt = 1;; attempt++) {
      try {
        return await disk.remove(path).catch(ignoreGone);
      } catch (error) {
        const hasContent = error instanceof DiskError && (error.kind === "not-empty" || error.kind === "exists");
        if (!hasContent || attempt === MAX_ROUNDS) throw error;
      }
      if (salvage !== undefined) await disk.makeFolder(salvage);
      for (const { name } of await disk.list(path).catch(ignoreGone) ?? []) {
        await disk.rename(`${path}/${name}`, `${salvage ?? dirname(path)}/${name}`).catch(ignoreGone);
      }
    }
  }
}

/** Removes a role's owner folders, and then its temporaries. Returns a listing with neither. `select` sees each listing. */
async function depose(disk: Disk, folder: string, role: string, select: (all: Entry[]) => Entry[]): Promise<Entry[]> {
  for (let round = 0; round < MAX_ROUNDS; round++) {
    const entries = select(await disk.list(folder));
    const pathsOf = (pattern: RegExp) =>
      entries.filter(({ name }) => pattern.exec(name)?.[1] === role).map(({ name }) => `${folder}/${name}`);
    const owners = pathsOf(OWNER_NAME);
    const temporaries = pathsOf(TEMPORARY_NAME);
    if (owners.length + temporaries.length === 0) return entries;
    for (const path of owners) await new OwnerFolder(disk, path).revoke();
    for (const path of temporaries) await disk.remove(path).catch(ignoreGone);
  }
  throw new DiskError("io", "fence the former owners of", folder);
}

function uniqueSuffix(disk: Disk): string {
  return `${disk.writerId}-${(++names).toString(36)}`;
}
