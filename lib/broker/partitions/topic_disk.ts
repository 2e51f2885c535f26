/**
 * Keeps a leader that hung, or was paused, from changing or serving the files of the next topic with the same name. That
 * topic has the same paths, and its epochs start again at 0, so they fence nothing.
 *
 * The topic id is checked before each rename and removal, after each open, and before each open for writing. A late
 * rename of a temporary file cannot succeed: the file is gone with its folder if it was made before the check.
 */

import { basename } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { isTemporaryName } from "../../partition_state.ts";
import {
  type Disk,
  DiskError,
  type DiskErrorKind,
  type FileHandle,
  ignoreDiskError,
  type OpenMode,
} from "../../volume/disk/disk.ts";

/** How long a check of the topic id stays valid. A deletion waits longer than this for an unresponsive broker. */
const CHECK_HOLDS_MS = 250;

/**
 * The volume as one log sees it. Once its topic is gone, changes fail with `"not-found"`, and opens to read with `"stale"`.
 */
export class TopicDisk implements Disk {
  /** Whether an open since the last check was so slow that its file may belong to a recreated topic. */
  #isInDoubt = false;

  /**
   * @param isPresent returns whether the folder still has the topic's id
   * @param checkedMs when the last call of `isPresent` began, in monotonic ms
   */
  constructor(
    private readonly disk: Disk,
    private readonly clock: Clock,
    private readonly isPresent: () => Promise<boolean>,
    private checkedMs: number,
  ) {}

  get writerId(): string {
    return this.disk.writerId;
  }

  async open(path: string, mode: OpenMode): Promise<FileHandle> {
    if (mode === "read") return await this.#openToRead(path);
    const isTemporary = isTemporaryName(basename(path));
    if (!isTemporary) await this.#assertPresent(path);
    const beganMs = this.clock.monotonicMs();
    const handle = await this.disk.open(path, mode);
    this.#isInDoubt ||= this.clock.monotonicMs() - beganMs >= CHECK_HOLDS_MS;
    if (isTemporary) return handle;
    try {
      await this.#assertPresent(path);
      return handle;
    } catch (error) {
      if (mode !== "write") await this.#undoCreate(handle).catch(ignoreDiskError);
      await handle.close();
      throw error;
    }
  }

  async #openToRead(path: string): Promise<FileHandle> {
    const handle = await this.disk.open(path, "read");
    try {
      // Not "not-found": readers would treat the file as removed, and continue without it.
      await this.#assertPresent(path, "stale");
      return handle;
    } catch (error) {
      await handle.close();
      throw error;
    }
  }

  /** Removes a file that was created in a recreated topic. Even an empty segment would hide later records. */
  async #undoCreate(created: FileHandle): Promise<void> {
    const found = await this.disk.open(created.path, "read");
    const identity = await found.identity().finally(() => found.close());
    if (identity !== await created.identity()) return;
    await created.close();
    await this.disk.remove(created.path);
  }

  async rename(from: string, to: string): Promise<void> {
    await this.#assertPresent(from);
    await this.disk.rename(from, to);
  }

  async remove(path: string, options?: { recursive?: boolean }): Promise<void> {
    const isOwnTemporary = isTemporaryName(basename(path)) && basename(path).includes(`.${this.writerId}-`);
    if (!isOwnTemporary) await this.#assertPresent(path);
    await this.disk.remove(path, options);
  }

  makeFolder(path: string, options?: { parents?: boolean }) {
    return this.disk.makeFolder(path, options);
  }

  list(path: string) {
    return this.disk.list(path);
  }

  stat(path: string) {
    return this.disk.stat(path);
  }

  readFile(path: string) {
    return this.disk.readFile(path);
  }

  syncFolder(path: string) {
    return this.disk.syncFolder(path);
  }

  space(path: string) {
    return this.disk.space(path);
  }

  async #assertPresent(path: string, otherwise: DiskErrorKind = "not-found"): Promise<void> {
    const nowMs = this.clock.monotonicMs();
    if (nowMs - this.checkedMs < CHECK_HOLDS_MS) return;
    // Ignore an unreadable id file unless an open was slow: the error would stall all partitions of the topic.
    const isPresent = await (this.#isInDoubt ? this.isPresent() : this.isPresent().catch(ignoreDiskError));
    if (isPresent === false) throw new DiskError(otherwise, "find the topic of", path);
    if (isPresent) [this.checkedMs, this.#isInDoubt] = [nowMs, false];
  }
}
