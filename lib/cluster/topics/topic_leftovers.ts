/**
 * Clears `DATA/.deleted/` of the folders of deleted and unfinished topics. No other folder of a topic is ever removed.
 */

import { CoalescedTask } from "../../base/async/coalesced_task.ts";
import { mapLimited } from "../../base/async/map_limited.ts";
import { type Clock, expiryMs } from "../../base/clock.ts";
import type { StorageLogger } from "../../storage/log/log_state.ts";
import { type Disk, DiskError, type Entry, ignoreDiskError, ignoreGone } from "../../volume/disk/disk.ts";
import { DamagedFileError } from "../../volume/disk/json_file.ts";
import { Fence, LEADER_ROLE } from "../../volume/fence.ts";
import { DELETED_FOLDER } from "../../volume/layout.ts";
import type { DataFolders } from "./data_folders.ts";
import { deletedFolderName, type DeletedTopics } from "./deleted_topics.ts";
import type { ReplacementFiles } from "./replacement_files.ts";
import { idFile, NEW_PREFIX, PARTITION_NAME, partitionsOf, SCANNED_AT_ONCE, UUID_LENGTH } from "./topic_files.ts";

/** An unfinished topic or a tombstone is removed after this long. Allows for clock skew. */
const MAX_STAGING_MS = 60 * 60 * 1000;

export interface TopicLeftoversOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: StorageLogger;
  readonly dataFolder: string;
  readonly folders: DataFolders | undefined;
  readonly deleted: DeletedTopics;
  readonly replacements: ReplacementFiles;
}

export class TopicLeftovers {
  /** Coalesced, because many topics may be created at once. */
  readonly #listings = new CoalescedTask((folder) => this.options.disk.list(folder));
  /** The folders in `.deleted` in which no leader can acquire a fence any more. A name may have been deleted many times. */
  #deposed = new Set<string>();
  /** The paths whose removal has found open files. */
  #busy = new Set<string>();
  readonly #removals = new Set<Promise<void>>();

  constructor(private readonly options: TopicLeftoversOptions) {}

  /** Removes the leftovers of deleted and unfinished topics. Never throws: busy files are left for the next sweep. */
  async sweep(): Promise<void> {
    const { disk, dataFolder, logger } = this.options;
    const deleted = `${dataFolder}/${DELETED_FOLDER}`;
    let entries: Entry[];
    try {
      entries = await disk.list(deleted);
    } catch (error) {
      if (error instanceof DiskError && error.kind === "not-found") return;
      return logger.warn("deleted topics could not be listed", { folder: deleted, error: String(error) });
    }
    this.#deposed = this.#deposed.intersection(new Set(entries.map(({ name }) => name)));
    this.#busy = this.#busy.intersection(new Set(entries.map(({ name }) => `${deleted}/${name}`)));
    for (const { name, isFolder } of entries) {
      const path = `${deleted}/${name}`;
      if (!isFolder) await this.remove(path);
      else if (!name.startsWith(NEW_PREFIX)) await this.removeTopic(path);
      else if (await this.isAbandoned(path) && !await this.#isAwaited(name)) await this.discard(path);
    }
  }

  /** A replacement needs its new topic however long the brokers were down, since the former one may be gone. */
  #isAwaited(staging: string): Promise<boolean> {
    return this.options.replacements.read(staging.slice(-UUID_LENGTH)).then(Boolean, () => true);
  }

  /**
   * Revokes the fences in deleted topics of this name. A rename looks up its two paths one after the other, so a leader
   * that hangs in between could otherwise move a file into the recreated topic.
   */
  async deposeFormerLeaders(name: string): Promise<void> {
    const { disk, dataFolder } = this.options;
    const deleted = `${dataFolder}/${DELETED_FOLDER}`;
    for (const { name: aside } of await this.#listings.run(deleted)) {
      if (aside.toLowerCase() !== deletedFolderName({ name, topicId: aside.slice(-UUID_LENGTH) }).toLowerCase()) {
        continue;
      }
      if (this.#deposed.has(aside)) continue;
      const folder = `${deleted}/${aside}`;
      // Remove the topic id, so that a broker whose cached path lookup still leads here cannot acquire a new fence.
      for (const path of idFile(disk, folder).paths) await disk.remove(path).catch(ignoreGone);
      const partitions = partitionsOf(await disk.list(folder).catch(ignoreGone) ?? []);
      await mapLimited(
        partitions,
        SCANNED_AT_ONCE,
        (index) => Fence.revoke(disk, `${folder}/${index}`, LEADER_ROLE),
      );
      this.#deposed.add(aside);
    }
  }

  /** Removes an unpublished staging folder. Renames it first, so that a half-removed folder cannot be published. */
  async discard(staging: string): Promise<void> {
    const { disk, dataFolder } = this.options;
    const discarded = `${dataFolder}/${DELETED_FOLDER}/${staging.slice(-UUID_LENGTH)}`;
    await disk.rename(staging, discarded).then(() => this.removeTopic(discarded), ignoreDiskError);
  }

  removeInBackground(path: string, isClosed: Promise<void>): void {
    const removal: Promise<void> = isClosed.then(() => this.removeTopic(path))
      .finally(() => this.#removals.delete(removal));
    this.#removals.add(removal);
  }

  /** Removes a topic in `.deleted`, unless it is kept. Other data folders come first: they need the location records. */
  async removeTopic(path: string): Promise<void> {
    const { disk, folders, logger } = this.options;
    try {
      if (await this.options.deleted.isKept(path)) return;
      await this.options.deleted.forget(path);
      const partitions = (await disk.list(path)).filter(({ name }) => PARTITION_NAME.test(name));
      await folders?.removeTopic(partitions.map(({ name }) => `${path}/${name}`), path.slice(-UUID_LENGTH));
    } catch (error) {
      if (!(error instanceof DiskError || error instanceof DamagedFileError)) throw error;
      if (error instanceof DiskError && error.kind === "not-found" && error.path === path) return;
      return logger.warn("files of a deleted topic in other data folders could not be removed yet", {
        folder: path,
        error: String(error),
      });
    }
    await this.remove(path);
  }

  /** Removes a file or folder. A failure is logged, and left for the next sweep. */
  async remove(path: string): Promise<void> {
    try {
      await this.options.disk.remove(path, { recursive: true });
    } catch (error) {
      if (error instanceof DiskError && error.kind === "not-found") return;
      // A sweep can reach a deleted topic before its leaders have closed their files, so the first attempt proves nothing.
      if (error instanceof DiskError && error.kind === "not-empty" && !this.#busy.has(path)) {
        this.#busy.add(path);
        return;
      }
      this.options.logger.warn("folder could not be removed yet", { folder: path, error: String(error) });
    }
  }

  /** Returns whether an unfinished topic or a tombstone is old enough to be removed. */
  async isAbandoned(path: string): Promise<boolean> {
    const { disk, clock } = this.options;
    try {
      return expiryMs(clock) - (await disk.stat(path)).modifiedMs > MAX_STAGING_MS;
    } catch (error) {
      if (error instanceof DiskError) return false;
      throw error;
    }
  }

  /** Resolves when the removals in flight have finished. */
  async settled(): Promise<void> {
    await Promise.all(this.#removals);
  }
}
