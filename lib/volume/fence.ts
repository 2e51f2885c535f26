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
 *
 * For example, the leader of epoch 4 writes a temporary manifest, finds its owner folder in place, and is paused. The
 * leader of epoch 5 removes that folder and the temporary file. When the first leader resumes, its rename fails.
 */

import { basename, dirname } from "node:path";
import { settleAll } from "../base/async/settle_all.ts";
import { EMPTY } from "../base/empty.ts";
import { assert } from "../base/errors.ts";
import { temporaryFileName } from "../partition_state.ts";
import { type Replacement, writeSynced } from "./disk/atomic_replace.ts";
import { type CopiedRange, copyInto, linkOrCopy } from "./disk/copy_file.ts";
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
  type SyncHints,
} from "./disk/disk.ts";
import { putFiles, writeThrough } from "./disk/write_through.ts";

/** `.owner.<role>.<topic id>.<epoch>.<writer>-<n>` */
const OWNER_NAME = /^\.owner\.([\w-]+)\.([^.]*)\.(\d+)\.\w+-\w+$/;
/** `.<target>.<role>.<writer>-<n>.tmp` */
const TEMPORARY_NAME = /^\..*\.([\w-]+)\.\w+-\w+\.tmp$/;

/** The role in which a partition's folders are fenced. */
export const LEADER_ROLE = "leader";

/** How often a removal lists its folder again before giving up. A stale cached listing could show a name for ever. */
const MAX_ROUNDS = 100;

/** Another owner has taken over, or the folder is gone. Every later change through the same fence fails too. */
export class FencedError extends DiskError {
  constructor(folder: string, why = "another owner has taken over, or the folder is gone") {
    super("stale", "own", folder);
    this.message = `${folder}: ${why}`;
  }
}

/** A process that wants to become the owner of a folder's files. */
export interface FenceCandidate {
  /**
   * The kind of ownership, such as `backup`; made of letters, digits, `_` and `-`. Owners of different roles in one
   * folder do not depose each other.
   */
  readonly role: string;
  /** A candidate yields to an owner with a higher epoch, and deposes all others. */
  readonly epoch: number;
  /** Epochs are compared only within one topic ID, because they start again when a topic is deleted and recreated. */
  readonly topicId?: string | undefined;
  /**
   * Returns whether the candidate should still become the owner. Called after its owner folder is created, and before
   * anyone is deposed. So a successor that is appointed after this check is sure to find that folder, and remove it.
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

/**
 * The right to change the files of one folder. Methods take full paths, and throw {@link FencedError} or
 * {@link DiskError}.
 */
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
   * Makes the candidate the owner of `folder`, which must exist, and deposes the role's earlier owners. Each candidate
   * creates its owner folder before it lists the others, so of two concurrent candidates at least one sees the other.
   *
   * An owner that has released its fence leaves no trace: epoch 4 can acquire the fence after epoch 5 has released it.
   * So the caller must still compare its epoch with the epoch in the files.
   */
  static async acquire(disk: Disk, folder: string, candidate: FenceCandidate): Promise<Fence> {
    const fence = new Fence(disk, folder, candidate);
    const ownName = basename(fence.#own.path);
    try {
      await disk.makeFolder(fence.#own.path, { parents: false });
      if (await candidate.verify?.() === false) throw new FencedError(folder);
      fence.#entries = await depose(disk, folder, candidate.role, (entries) => {
        const others = entries.filter(({ name }) => name !== ownName);
        // The candidate's own folder is not listed: a rival has removed it, or Deno 2.6 has reported an unreadable
        // folder as empty.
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
      // If an I/O error came after an earlier owner was found, leave the new owner folder in place. The earlier folder
      // may be gone already, and the next candidate must still learn that the fence was not released cleanly.
      if (error instanceof FencedError || !fence.#hasDeposed) await fence.release();
      throw error;
    }
  }

  /** Deposes all owners of a role without succeeding them. Needs no free space. The folder may be missing. */
  static async revoke(disk: Disk, folder: string, role: string): Promise<void> {
    await depose(disk, folder, role, (entries) => entries).catch(ignoreGone);
  }

  /**
   * Removes the owner folders of a role with epochs up to and including `epoch`, so that those owners fail their next
   * check. Temporary files stay, since they may be a successor's. Needs no free space.
   */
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

  /** Frees the {@link entries}, except those whose names begin with `prefix`. */
  keepEntries(prefix: string): void {
    const kept = this.#entries.filter(({ name }) => name.startsWith(prefix));
    this.#entries = kept.length > 0 ? kept : EMPTY;
  }

  /** Whether this owner found an earlier owner's folder: that owner had crashed, or was still running. */
  get hasDeposed(): boolean {
    return this.#hasDeposed;
  }

  /**
   * Throws if this owner has been deposed. Success proves that no successor had changed the files read so far. It does
   * not make a later unfenced change safe, because a successor can take over right after the check.
   */
  check(): Promise<void> {
    return this.#own.check();
  }

  /**
   * Opens a file, and then checks the fence. So the handle never refers to a file that a successor, or a recreated
   * topic of the same name, has put at `path`.
   */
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
   * Like {@link open}, for a caller that checks the fence later, once for several files. Until that check, the caller
   * must neither write to the file nor act on what it has read.
   */
  openUnchecked(path: string, mode: "read" | "write"): Promise<FileHandle> {
    return this.#own.explaining(this.#disk.open(path, mode));
  }

  /** Like {@link open}, a write, a sync and a close. */
  writeThrough(path: string, position: number, bytes: Uint8Array): Promise<void> {
    return this.#own.explaining(writeThrough(this.#disk, { path, position, bytes, requiredFolder: this.#own.path }));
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
   * @param followsNames whether to sync the folder first, so that a crash cannot keep these files and lose
   *   the name of a file that was created earlier
   */
  async put(replacements: readonly Replacement[], { followsNames = false } = {}): Promise<void> {
    if (followsNames) await this.sync();
    const files = replacements.map((file) => ({ ...file, temporary: this.temporaryFor(file.path) }));
    try {
      await this.#own.explaining(putFiles(this.#disk, { files, requiredFolder: this.#own.path }));
    } catch (error) {
      for (const { temporary } of files) await this.discard(temporary);
      throw error;
    }
  }

  /** Replaces `path` by a part of `source`. Durable after {@link sync}. */
  copy(source: Pick<FileHandle, "read">, path: string, range: CopiedRange): Promise<void> {
    return this.write([path], (temporary) => copyInto(this.#disk, source, temporary, range));
  }

  /** Hard-links `from` as `path`, or copies it on a volume without hard links. Durable after {@link sync}. */
  link(from: string, path: string): Promise<void> {
    return this.write([path], (temporary) => linkOrCopy(this.#disk, from, temporary));
  }

  /**
   * Has `fill` create a temporary for each path, concurrently, and renames them in order. Durable after {@link sync}.
   */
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
   * Creates `files` under temporary names, checks the fence once, and runs `apply`, which calls `install` to rename
   * each file into place. However late a rename comes, it needs no further check: a successor removes the temporary
   * files, which makes the rename fail.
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
   * Removes a file without checking the fence. Only for a file that nobody needs any more, and whose name no other
   * owner uses, so that even a deposed owner does no harm. Skips a missing file. Durable after {@link sync}.
   */
  removeObsolete(path: string): Promise<void> {
    return this.#disk.remove(path).catch(ignoreGone);
  }

  /**
   * Makes the folder's names durable, and visible to other machines. A partition's leader skips the latter by default:
   * a failover syncs thousands of folders, and the next leader sees all names anyway, because its fence changes the
   * folder.
   */
  sync({ skipsVisibility = this.#role === LEADER_ROLE }: SyncHints = {}): Promise<void> {
    return this.#own.explaining(this.#disk.syncFolder(this.folder, { skipsVisibility }));
  }

  /** Ends the ownership. Never throws: the next owner removes what remains. */
  async release(): Promise<void> {
    await this.#own.revoke().catch(ignoreDiskError);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }
}

/**
 * The folder whose existence shows that its owner has not been deposed. The change lock uses this class without a
 * {@link Fence}, because a fence covers only the files of one folder.
 */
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

  /** Renames `from` into the owner folder as `transitName`, and then to `to`. Both fail once the owner is deposed. */
  async move(from: string, to: string, transitName = basename(to)): Promise<void> {
    const transit = `${this.path}/${transitName}`;
    await this.explaining(this.disk.rename(from, transit));
    await this.explaining(this.disk.rename(transit, to));
  }

  /**
   * Removes the owner folder, which deposes its owner. Whatever an unfinished {@link move} has left inside is moved to
   * `salvage`, by default the parent folder. A recursive removal would be unsafe: the owner could still rename a
   * half-emptied topic folder into place.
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

/**
 * Removes a role's owner folders, and then its temporary files, until a listing shows neither. Returns that listing.
 * @param select filters each listing, to spare the caller's own folder; may throw to stop the removal
 */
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
