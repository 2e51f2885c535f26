/**
 * Moves a partition to another data folder. The leader copies most of it while serving, and the rest after closing it.
 * Each step is durable before the next:
 *
 * 1. Copy all files to the new directory, which the location record does not point to, and sync them. A crash leaves an
 *    unused copy; the next move starts over.
 * 2. Close the partition cleanly, and copy the remaining changes, also those in a write-ahead log. A crash has the
 *    same effect.
 * 3. Write the location record: new folder and old folder. After a crash either copy is in use; both are complete.
 * 4. Remove the old copy, then drop that from the record. A crash leaves unreferenced files for the next move.
 *
 * Each directory is changed through its fence. Every leader fences the home directory before it reads the record. The
 * emptied directory stays until the topic is deleted, since its removal could not be fenced.
 */
import { repairAdviceAt } from "../../../base/advice.ts";
import type { Clock } from "../../../base/clock.ts";
import type { DataFolders } from "../../../cluster/topics/data_folders.ts";
import {
  LOSS_NAME,
  neededWals,
  parseWalPointer,
  pendingWalPointers,
  segmentFileName,
  SIDE_FILES,
} from "../../../partition_state.ts";
import { readPartitionFolder } from "../../../storage/takeover/partition_folder.ts";
import { WalReader } from "../../../storage/wal/wal_reader.ts";
import { readWalReplay } from "../../../storage/wal/wal_replay.ts";
import { type Disk, DiskError, type Entry, ignoreDiskError, ignoreNotFound } from "../../../volume/disk/disk.ts";
import { Fence, LEADER_ROLE } from "../../../volume/fence.ts";

export interface FolderMoveOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly folders: DataFolders;
  /** `HOME/<topic>/<n>`. */
  readonly homeDirectory: string;
  readonly topicId: string;
  readonly leaderEpoch: number;
  /** Path of the data folder that it moves to. */
  readonly target: string;
  /** Whether this broker has taken the log over. If not, the partition is closed for the whole move. */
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
  const { folders, homeDirectory, topicId, isOpen } = options;
  const folder = await folders.idOf(options.target);
  await using fences = new Fences(options);
  if (!isOpen) {
    // As in a takeover, the record must be final and durable before anything relies on it.
    await options.close();
    await (await fences.of(homeDirectory)).sync();
  }
  const source = await folders.locate(homeDirectory, topicId);
  const clear = async (directory: string) => {
    const fence = await fences.of(directory);
    await new FolderCopy(fence).removeOthers();
    await fence.sync();
  };
  if (source.from !== undefined) {
    await clear(await folders.directoryIn(source.from, homeDirectory, topicId)).catch(ignoreNotFound);
  }
  if (source.folder === folder) return;

  // If the record is lost later, an unused copy in the home directory must not pass for the partition.
  const witness = async () => await folders.witness(await fences.of(homeDirectory), { folder: source.folder });
  if (folder === null) await witness();
  else await folders.makeDirectory(folder, homeDirectory, topicId);
  const directory = await folders.directoryIn(folder, homeDirectory, topicId);
  try {
    await copyAndClose(options, source.directory, new FolderCopy(await fences.of(directory)));
  } catch (error) {
    // The unfinished copy may be what has filled the folder.
    const mayBeFull = error instanceof MoveAbandoned || (error instanceof DiskError && error.kind === "no-space");
    if (mayBeFull && await options.mayLead()) await clear(directory).catch(ignoreDiskError);
    throw error;
  }

  const home = await fences.of(homeDirectory);
  if (folder !== null) await witness();
  await folders.record(home, homeDirectory, { folder, from: source.folder });
  try {
    await clear(source.directory);
    await folders.record(home, homeDirectory, { folder });
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    options.onLeftover?.(error);
  }
}

/** Performs steps 1 and 2. */
async function copyAndClose(options: FolderMoveOptions, source: string, copy: FolderCopy): Promise<void> {
  const paced = async (bytes: number) => {
    await options.paced(bytes);
    await assertLeading(options);
  };
  // Free the space of files left by an earlier attempt.
  await copy.removeOthers();
  for (let round = 0; round < MAX_ROUNDS; round++) {
    // A file that has grown is copied again, so the active segment has to be short.
    await options.roll();
    if ((await copy.update(source, paced) ?? 0) < SMALL_BYTES) break;
  }
  if (options.isOpen) await options.close();
  copy.forgetSideFiles();
  // Unthrottled, since clients wait. If the log could not be opened, a deposed leader may still be changing files.
  for (let round = 0; await copy.update(source) !== null; round++) {
    if (round === MAX_ROUNDS) throw new MoveAbandoned("its files keep changing");
  }
  await copy.removeOthers();
  await replayIntoCopy(options, source, copy.fence);
  await copy.fence.sync();
}

/** Completes the copy of a log that could not be opened or written back. The WAL stays behind in the old data folder. */
async function replayIntoCopy(
  { clock, homeDirectory }: FolderMoveOptions,
  origin: string,
  fence: Fence,
): Promise<void> {
  const { disk, folder } = fence;
  const { state, names } = await readPartitionFolder(disk, folder);
  const pointers = pendingWalPointers(state);
  const last = state.live.at(-1);
  const source = { disk, clock, walReader: new WalReader(), folder: origin };
  const { patches, damagedPaths, isEndKnown } = await readWalReplay(source, pointers, last);
  // Only a takeover can settle a loss, and only while the partition is in the same data folder as the WAL.
  const mayLack = damagedPaths.length > 0 || !isEndKnown ||
    (pointers.length > 0 && names.has(LOSS_NAME));
  if (mayLack || neededWals(state).length > pointers.length) {
    throw new MoveAbandoned(`records of its write-ahead log are lost: ${repairAdviceAt(homeDirectory)}`);
  }
  if (patches.length > 0) {
    const file = await fence.open(`${folder}/${segmentFileName(last!.stem, "log")}`, "write");
    try {
      for (const { position, bytes } of patches) await file.write(position, bytes);
      await file.sync();
    } finally {
      await file.close();
    }
  }
  await fence.remove([...names].filter(parseWalPointer).map((name) => `${fence.folder}/${name}`));
}

async function assertLeading({ mayLead }: FolderMoveOptions): Promise<void> {
  if (!await mayLead()) throw new MoveAbandoned("this broker no longer leads it");
}

/** The fences that a move holds. Acquiring the fence of the log's own directory would fence off the log while open. */
class Fences implements AsyncDisposable {
  readonly #held = new Map<string, Fence>();

  constructor(private readonly options: FolderMoveOptions) {}

  async of(directory: string): Promise<Fence> {
    const { disk, leaderEpoch: epoch, topicId, isPresent } = this.options;
    // An unused directory has no files whose leader epoch could reveal a successor, so check the session instead.
    const verify = () => assertLeading(this.options).then(isPresent);
    const fence = this.#held.get(directory) ??
      await Fence.acquire(disk, directory, { role: LEADER_ROLE, epoch, topicId, verify });
    this.#held.set(directory, fence);
    return fence;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#held.values().map((fence) => fence.release()));
  }
}

/** Hidden files are the location record, temporaries, and those that NFS keeps while they are open. */
function isLogFile({ name, isFile }: Entry): boolean {
  return isFile && !name.startsWith(".");
}

/** A copy of a partition's files, which may be changing. */
class FolderCopy {
  /** By name. */
  readonly #files = new Map<string, Copied>();

  constructor(readonly fence: Fence) {}

  /** Copies the files that are new or have changed. Resolves to the bytes copied; null if nothing has changed. */
  async update(from: string, paced?: FolderMoveOptions["paced"]): Promise<number | null> {
    const { fence, fence: { disk } } = this;
    let bytes: number | null = null;
    const present = new Set<string>();
    const listed = await disk.list(from);
    // Deno 2.6 reports a folder that cannot be read as empty.
    if (listed.length === 0) throw new DiskError("io", "list", from);
    for (const { name } of listed.filter(isLogFile)) {
      try {
        const { size, modifiedMs } = await disk.stat(`${from}/${name}`);
        present.add(name);
        const before = this.#files.get(name);
        if (before?.size === size && before.modifiedMs === modifiedMs) continue;
        const source = await disk.open(`${from}/${name}`, "read");
        // The size from `stat` may be cached, and too small.
        await source.size().then((end) => fence.copy(source, `${fence.folder}/${name}`, { end, onPiece: paced }))
          .finally(() => source.close());
        this.#files.set(name, { size, modifiedMs });
        bytes = (bytes ?? 0) + size;
      } catch (error) {
        // Retention and compaction run concurrently. The next update picks up their changes.
        if (!(error instanceof DiskError) || error.kind !== "not-found" || error.path !== `${from}/${name}`) {
          throw error;
        }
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
    const { fence, fence: { disk, folder } } = this;
    const others = (await disk.list(folder)).filter((entry) => isLogFile(entry) && !this.#files.has(entry.name));
    await fence.remove(others.map(({ name }) => `${folder}/${name}`));
  }
}
