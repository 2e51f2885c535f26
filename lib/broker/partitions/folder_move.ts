/**
 * Moves a partition to another data folder. The leader copies most of it while serving, and the rest after closing it.
 * Each step is durable before the next:
 *
 * 1. Copy all files to the new directory, which the location record does not point to, and sync them. A crash leaves an
 *    unused copy; the next move starts over.
 * 2. Close the partition cleanly, and copy the remaining changes. A crash has the same effect.
 * 3. Write the location record: new folder, leader epoch, old folder. After a crash either copy is in use; both are
 *    complete.
 * 4. If the session stayed valid, no broker can be using the old copy. Drop the epoch from the record, remove the old
 *    copy, then drop that from the record. A crash leaves unreferenced files; the next move starts with this step.
 *
 * Unless a folder is completely full, every change is a rename that a later leader fences; see `disk/fence.ts`. The
 * emptied directory stays until the topic is deleted, since its removal could not be fenced.
 */
import type { DataFolders, Location } from "../../cluster/topics/data_folders.ts";
import { SIDE_FILES } from "../../partition_state.ts";
import { temporaryPath } from "../../volume/disk/atomic_replace.ts";
import { type Disk, DiskError, type Entry, ignoreDiskError, ignoreNotFound } from "../../volume/disk/disk.ts";
import { exists } from "../../volume/disk/exists.ts";
import { fenceTemporaries } from "../../volume/disk/fence.ts";

export interface FolderMoveOptions {
  readonly disk: Disk;
  readonly folders: DataFolders;
  /** `HOME/<topic>/<n>`. */
  readonly homeDirectory: string;
  readonly topicId: string;
  readonly leaderEpoch: number;
  /** Path of the data folder that it moves to. */
  readonly target: string;
  /** Whether this broker has taken the log over. If not, its machine's cache may lack the last leader's files. */
  readonly isOpen: boolean;
  /** Starts a new segment, if the log is open. */
  roll(): Promise<void>;
  /** Closes the partition cleanly. @throws {DiskError} */
  close(): Promise<void>;
  /** Returns whether this broker still leads the partition, under the epoch in which the move started. */
  mayLead(): boolean | Promise<boolean>;
  /** Returns whether `homeDirectory` still belongs to this topic id. @throws {DiskError} */
  isPresent(): Promise<boolean>;
  /** Called if the partition has moved, but its old copy could not be removed. The next move tries again. */
  onLeftover?(error: DiskError): void;
  /**
   * Throttles the copy. Called with the size of each copied chunk; resolves when the next may start.
   * @throws {MoveAbandoned} if the target is full
   */
  paced(bytes: number): Promise<void>;
}

/** The move was aborted. The partition stays in its old folder. */
export class MoveAbandoned extends Error {
  override readonly name = "MoveAbandoned";
}

const PIECE_BYTES = 1 << 20;
/** Target for the bytes left to copy while the partition is closed. */
const SMALL_BYTES = 4 << 20;
const MAX_ROUNDS = 20;

/** A file as it was when it was copied. */
interface Copied {
  readonly size: number;
  readonly modifiedMs: number;
}

/**
 * Moves the partition, unless it is already in the target folder. Once `close` was called, the partition stays closed,
 * whether this resolves or throws.
 * @throws {MoveAbandoned} @throws {DiskError}
 */
export async function moveToFolder(options: FolderMoveOptions): Promise<void> {
  const { disk, folders, homeDirectory, topicId, leaderEpoch, isOpen } = options;
  const folder = await folders.idOf(options.target);
  const from = await folders.locate(homeDirectory, topicId, isOpen ? "cached" : "current");
  // Leftovers of an earlier move could be mistaken for a later leader's writes.
  await settle(options, from.folder);
  if (from.folder === folder) return;
  if (!isOpen) await disk.list(from.directory);
  if (folder !== null) await folders.makeDirectory(folder, homeDirectory, topicId);
  const directory = await folders.directoryIn(folder, homeDirectory, topicId);
  await changing(options, directory, async (copy) => {
    // Free the space of files left by an earlier attempt.
    await copy.removeOthers();
    for (let round = 0; round < MAX_ROUNDS; round++) {
      // A file that has grown is copied anew, so the active segment has to be short.
      await options.roll();
      if ((await copy.update(from.directory, options.paced) ?? 0) < SMALL_BYTES) break;
    }
    await options.close();
    copy.forgetSideFiles();
    // Unthrottled, since clients wait. A deposed leader may still be finishing a compaction.
    for (let round = 0; await copy.update(from.directory) !== null; round++) {
      if (round === MAX_ROUNDS) throw new MoveAbandoned("its files keep changing");
    }
    await copy.removeOthers();
    await disk.syncFolder(copy.directory);
  }).catch(async (error) => {
    // The unfinished copy may be what has filled the folder.
    const mayBeFull = error instanceof MoveAbandoned || (error instanceof DiskError && error.kind === "no-space");
    if (mayBeFull && await options.mayLead()) await clearFenced(options, directory).catch(ignoreDiskError);
    throw error;
  });
  await record(options, { folder, epoch: leaderEpoch, from: from.folder });
  await settle(options, folder).catch((error) => {
    if (!(error instanceof DiskError)) throw error;
    options.onLeftover?.(error);
  });
}

/**
 * Performs step 4 for a partition located in `folder`. Any later leader reads the record, so the other copy is unused.
 * @throws {MoveAbandoned} @throws {DiskError}
 */
async function settle(options: FolderMoveOptions, folder: string | null): Promise<void> {
  const { disk, folders, homeDirectory, topicId } = options;
  const found = await folders.recordOf(homeDirectory, topicId);
  if (found?.from === undefined) return;
  const other = folder === found.from ? found.folder : found.from;
  if (found.epoch !== undefined) await record(options, { folder, from: other });
  const directory = await folders.directoryIn(other, homeDirectory, topicId);
  if (await exists(disk, directory)) await clear(options, directory);
  await record(options, { folder });
}

function record(options: FolderMoveOptions, location: Location): Promise<void> {
  const { disk, folders, homeDirectory } = options;
  const rename = (from: string, to: string) => assertOurs(options).then(() => disk.rename(from, to));
  return folders.record(homeDirectory, location, { rename });
}

/** Runs `change` on a directory that does not hold the live partition, after fencing earlier writers there. */
async function changing(
  options: FolderMoveOptions,
  directory: string,
  change: (copy: FolderCopy) => Promise<void>,
): Promise<void> {
  const { disk } = options;
  const earlier = await disk.list(directory);
  const staging = temporaryPath(disk, `${directory}/move`);
  await disk.makeFolder(staging, { parents: false });
  try {
    await assertOurs(options);
    await fenceTemporaries(disk, directory, earlier);
    await change(new FolderCopy(options, directory, staging));
  } catch (error) {
    await disk.remove(staging, { recursive: true }).catch(ignoreDiskError);
    throw error;
  }
  await disk.remove(staging, { recursive: true });
}

/** Removes an unused copy. The fence needs room for a folder. */
function clearFenced(options: FolderMoveOptions, directory: string): Promise<void> {
  return changing(options, directory, (copy) => copy.removeOthers());
}

/** Removes an unused copy, also from a folder that is completely full. */
async function clear(options: FolderMoveOptions, directory: string): Promise<void> {
  const { disk } = options;
  try {
    await clearFenced(options, directory);
  } catch (error) {
    if (!(error instanceof DiskError) || error.kind !== "no-space") throw error;
    // Remove without the fence, which needs space: freeing space may be the purpose of the move.
    for (const { name } of (await disk.list(directory)).filter(isLogFile)) {
      await assertOurs(options);
      await disk.remove(`${directory}/${name}`);
    }
  }
}

/** Hidden files are the location record, temporaries, and those that NFS keeps while they are open. */
function isLogFile({ name, isFile }: Entry): boolean {
  return isFile && !name.startsWith(".");
}

async function assertOurs({ isPresent, mayLead }: FolderMoveOptions): Promise<void> {
  if (!await isPresent() || !await mayLead()) throw new MoveAbandoned("this broker no longer leads it");
}

/** A copy of a partition's files, which may be changing. Files enter and leave `directory` through the folder `staging`. */
class FolderCopy {
  /** By name. */
  readonly #files = new Map<string, Copied>();

  constructor(
    private readonly options: FolderMoveOptions,
    readonly directory: string,
    private readonly staging: string,
  ) {}

  /** Copies the files that are new or have changed. Resolves to the bytes copied; null if nothing has changed. */
  async update(from: string, paced?: FolderMoveOptions["paced"]): Promise<number | null> {
    const { disk } = this.options;
    let bytes: number | null = null;
    const present = new Set<string>();
    const listed = await disk.list(from);
    // Deno 2.6 reports a folder that cannot be read as empty. The uncached listing notices that.
    for (const { name } of (listed.length > 0 ? listed : await disk.list(from)).filter(isLogFile)) {
      try {
        const { size, modifiedMs } = await disk.stat(`${from}/${name}`);
        present.add(name);
        const before = this.#files.get(name);
        if (before?.size === size && before.modifiedMs === modifiedMs) continue;
        await this.#copyFile(`${from}/${name}`, `${this.staging}/${name}`, size, paced);
        await this.#rename(`${this.staging}/${name}`, `${this.directory}/${name}`);
        this.#files.set(name, { size, modifiedMs });
        bytes = (bytes ?? 0) + size;
      } catch (error) {
        // Retention and compaction run concurrently. The next update picks up their changes.
        if (!(error instanceof DiskError) || error.kind !== "not-found" || error.path !== `${from}/${name}`) {
          throw error;
        }
        await disk.remove(`${this.staging}/${name}`).catch(ignoreNotFound);
        present.delete(name);
        bytes ??= 0;
      }
    }
    for (const name of this.#files.keys()) {
      if (present.has(name)) continue;
      this.#files.delete(name);
      bytes ??= 0;
    }
    return bytes;
  }

  /** Makes the next update recopy the side files, whose sizes and coarse mtimes may not show a change. */
  forgetSideFiles(): void {
    for (const name of SIDE_FILES) this.#files.delete(name);
  }

  /** Removes the files that are not part of the copy. */
  async removeOthers(): Promise<void> {
    const { disk } = this.options;
    for (const { name } of (await disk.list(this.directory)).filter(isLogFile)) {
      if (this.#files.has(name)) continue;
      await this.#rename(`${this.directory}/${name}`, `${this.staging}/${name}`);
      await disk.remove(`${this.staging}/${name}`);
    }
  }

  async #rename(from: string, to: string): Promise<void> {
    if (!await this.options.mayLead()) throw new MoveAbandoned("this broker no longer leads it");
    await this.options.disk.rename(from, to);
  }

  /** Copies and syncs a file. Its folder is not synced. */
  async #copyFile(from: string, to: string, size: number, paced?: FolderMoveOptions["paced"]): Promise<void> {
    const source = await this.options.disk.open(from, "read");
    try {
      const target = await this.options.disk.open(to, "create");
      try {
        for (let at = 0; at < size;) {
          const piece = new Uint8Array(Math.min(PIECE_BYTES, size - at));
          const read = await source.read(at, piece);
          if (read === 0) break;
          await target.write(at, piece.subarray(0, read));
          at += read;
          await paced?.(read);
        }
        await target.sync();
      } finally {
        await target.close();
      }
    } finally {
      await source.close();
    }
  }
}
