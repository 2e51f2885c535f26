/**
 * The files in a partition's folder that point to the write-ahead log (WAL): the pointer, and a copy in case that is lost.
 * The copy has another suffix and is not empty, so that no cleanup of `*.wal` or of empty files takes both. Its name also
 * says how far the log has come, which exposes a WAL that was replaced by an older version.
 */

import { Mutex } from "../../base/async/mutex.ts";
import { settleAll } from "../../base/async/settle_all.ts";
import { type WalPointer, walPointerName } from "../../partition_state.ts";
import { ignoreDiskError } from "../../volume/disk/disk.ts";
import { emptyFile, type Fence, type NewFile, syncedFile } from "../../volume/fence.ts";
import { encodeLabel, type WalLabel } from "../wal/wal_entry.ts";

export class PointerFiles {
  /** The offset in the name of the copy; null if there is none. */
  copyOffset: number | null = null;
  /** The files that may exist, by the offset in their name. The pointer has none. */
  #files: readonly (number | undefined)[] = [];
  readonly #copyChanges = new Mutex();

  constructor(
    private readonly fence: Fence,
    private readonly pointer: WalPointer,
    private readonly label: WalLabel,
  ) {}

  get mayExist(): boolean {
    return this.#files.length > 0;
  }

  /** Resolves when no change of the copy is in flight. */
  get settled(): Promise<void> {
    return this.#copyChanges.settled;
  }

  /** Creates the pointer and, with `copyOffset`, its copy. Durable when it resolves. @throws {DiskError} */
  async create(copyOffset: number | null): Promise<void> {
    const copies = copyOffset === null ? [] : [copyOffset];
    this.#files = this.#files.concat(undefined, copies);
    await this.fence.add([emptyFile(this.#pathOf()), ...copies.map((offset) => this.#copy(offset))]);
    // Another broker may sweep this WAL after a crash, and drops the entries of a partition in which it lists no pointer.
    await this.fence.sync({ skipsVisibility: false });
    this.copyOffset = copyOffset;
  }

  /** Creates or renames the copy. After a failure, the next call starts afresh. */
  updateCopy(offset: number): Promise<void> | null {
    if (!this.#copyChanges.isIdle) return null;
    return this.#copyChanges.run(async () => {
      const former = this.copyOffset;
      this.copyOffset = null;
      if (!this.#files.includes(offset)) this.#files = this.#files.concat(offset);
      if (former === null) await this.fence.add([this.#lateCopy(offset)]);
      else {
        // Needs no sync: the former name is still true.
        await this.fence.move(this.#pathOf(former), this.#pathOf(offset));
        this.#files = this.#files.toSpliced(this.#files.indexOf(former), 1);
      }
      this.copyOffset = offset;
    }).catch(ignoreDiskError);
  }

  /** The files may survive a crash. @throws {DiskError} */
  async remove(): Promise<void> {
    await this.settled;
    const paths = this.#files.map((offset) => this.#pathOf(offset));
    this.#files = [];
    this.copyOffset = null;
    await settleAll(paths.map((path) => this.fence.removeObsolete(path)));
  }

  #copy(offset: number): NewFile {
    return syncedFile({ path: this.#pathOf(offset), bytes: encodeLabel(this.label) });
  }

  /**
   * Thousands of logs may need a late copy at once, and their syncs would hold up the commits. Without a sync, only a power
   * failure can take the copy, and the pointer survives that.
   */
  #lateCopy(offset: number): NewFile {
    return {
      path: this.#pathOf(offset),
      create: async (temporary, disk) => {
        const handle = await disk.open(temporary, "create");
        await handle.write(0, encodeLabel(this.label)).finally(() => handle.close());
      },
    };
  }

  #pathOf(committedOffset?: number): string {
    return `${this.fence.folder}/${walPointerName({ ...this.pointer, committedOffset })}`;
  }
}
