/** Deletes topics, and keeps the tombstones that distinguish a deleted topic from a lost one. */

import { settleAll } from "../../base/async/settle_all.ts";
import type { Clock, Random } from "../../base/clock.ts";
import { folderOf } from "../../volume/disk/atomic_replace.ts";
import { type Disk, DiskError, ignoreDiskError, ignoreNoSpace } from "../../volume/disk/disk.ts";
import { exists } from "../../volume/disk/exists.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";
import { DELETED_FOLDER } from "../../volume/layout.ts";
import type { ChangeFence } from "../../volume/state/change_lock.ts";
import { Witness } from "../../volume/state/witness.ts";
import { backedUpOffsetsFile } from "./backed_up_offsets.ts";
import { deletedFolderName, type DeletedTopics, type DoomedTopic } from "./deleted_topics.ts";
import {
  DELETING_NAME,
  idFile,
  isDeletingMarker,
  TOMBSTONE_PREFIX,
  tombstoneOf,
  type TopicIdentity,
} from "./topic_files.ts";
import type { TopicLeftovers } from "./topic_leftovers.ts";

/** After a start, tombstones stay this long: the sweep of a crashed broker's write-ahead log needs them, however old. */
const TOMBSTONE_GRACE_MS = 4 * 60_000;

export interface TopicDeletionOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly dataFolder: string;
  readonly deleted: DeletedTopics;
  readonly leftovers: TopicLeftovers;
  syncFolder(folder: string): Promise<void>;
  /** Returns a topic's folder. @throws {DiskError} `"not-found"` if the topic no longer exists */
  folderOf(topic: TopicIdentity): Promise<string>;
  refreshFolder(folder: string): Promise<void>;
  /** Runs a change of the named topic under the change lock. */
  locked(name: string, change: (fence: ChangeFence) => Promise<void>, timeoutMs?: number): Promise<void>;
}

/** Every method resolves when its change is durable, and throws {@link DiskError}. */
export class TopicDeletion {
  readonly #createdMs: number;
  /** The names of the folders in which {@link DELETING_NAME} was seen. */
  readonly #deleting = new Set<string>();

  constructor(private readonly options: TopicDeletionOptions) {
    this.#createdMs = options.clock.monotonicMs();
  }

  /**
   * Frees a topic's name. Unless the topic is kept, for which it must be given with its definition, its files are removed
   * in the background once `isClosed` resolves, when no handle on them is open. Does nothing if the topic no longer exists.
   *
   * 1. Record the deletion, and rename the folder into `.deleted`. A crash leaves either the topic or a folder that awaits removal.
   * 2. Sync both folders. The deletion is now durable, and the name can be reused.
   * 3. Remove the files. {@link sweep} retries after a failure.
   *
   * Windows refuses the rename while another broker has a file of the topic open. A marker in the folder then makes the
   * deletion final, so that the other brokers close their files. {@link finishDeletion} renames the folder afterwards.
   */
  async deleteTopic(
    fence: ChangeFence,
    topic: TopicIdentity | DoomedTopic,
    isClosed: () => Promise<void> = () => Promise.resolve(),
  ): Promise<void> {
    const { disk, dataFolder } = this.options;
    try {
      const folder = await this.options.folderOf(topic);
      await disk.makeFolder(`${dataFolder}/${DELETED_FOLDER}`);
      // A deletion must also work on a full volume. Without a tombstone, offsets remain until they expire.
      await this.recordDeletion(topic).catch(ignoreDiskError);
      if ("partitionCount" in topic && this.options.deleted.retentionMs > 0) {
        await settleAll([this.options.deleted.record(folder, topic), fence.syncClaim()]).catch(ignoreNoSpace);
      }
      await this.#moveAside(fence, topic, isClosed).catch(async (error) => {
        if (!(error instanceof DiskError && error.kind === "permission")) throw error;
        await fence.replace([{ path: `${folder}/${DELETING_NAME}`, bytes: new Uint8Array(0) }]);
        this.#deleting.add(topic.name);
      });
    } catch (error) {
      if (!(error instanceof DiskError) || error.kind !== "not-found") throw error;
    }
  }

  async #moveAside(fence: ChangeFence, topic: TopicIdentity, isClosed: () => Promise<void>): Promise<void> {
    const { dataFolder } = this.options;
    const aside = this.options.deleted.folderOf(topic);
    await fence.rename(`${dataFolder}/${topic.name}`, aside, deletedFolderName(topic));
    await this.options.syncFolder(folderOf(aside));
    await this.options.syncFolder(dataFolder);
    this.options.leftovers.removeInBackground(aside, isClosed());
  }

  /** Notes that the folder of this name has the marker of a deleted topic. */
  noteMarker(name: string): void {
    this.#deleting.add(name);
  }

  /** Returns whether a deleted topic's folder was last seen to have this name still; see {@link deleteTopic}. */
  isDeleting(name: string): boolean {
    return this.#deleting.has(name);
  }

  /**
   * Renames the folder of a deleted topic that still has its name, if any. The caller must not hold the lock.
   * @throws {DiskError} `"permission"` while a file of the topic is open
   */
  async finishDeletion(name: string, timeoutMs?: number): Promise<void> {
    if (!this.isDeleting(name)) return;
    const { disk, dataFolder, random } = this.options;
    const folder = `${dataFolder}/${name}`;
    await this.options.locked(name, async (fence) => {
      // A cached name may still lead to the marker, although another broker has moved the folder and reused the name.
      await this.options.refreshFolder(dataFolder);
      if ((await listIfExists(disk, folder)).some(isDeletingMarker)) {
        const topicId = (await idFile(disk, folder).read()).value?.topicId ?? random.uuid();
        await fence.syncClaim();
        await this.#moveAside(fence, { name, topicId }, () => Promise.resolve());
      }
      this.#deleting.delete(name);
    }, timeoutMs);
  }

  /** Frees the space of a deleted topic before its time. {@link sweep} removes the files that are busy. */
  async purge(topic: TopicIdentity): Promise<void> {
    await this.options.deleted.forget(this.options.deleted.folderOf(topic));
    await this.options.leftovers.removeTopic(this.options.deleted.folderOf(topic));
  }

  /** Returns whether a topic that is gone was recently deleted. Otherwise its folder may come back. */
  async wasDeleted(topic: TopicIdentity): Promise<boolean> {
    // A deletion on a full volume leaves no tombstone, and a topic may be kept for longer than its tombstone.
    return await this.#tombstoneOf(topic).exists() ||
      await exists(this.options.disk, this.options.deleted.folderOf(topic));
  }

  /** Writes a topic's tombstone, which distinguishes its deletion from its loss. */
  recordDeletion(topic: TopicIdentity): Promise<void> {
    return this.#tombstoneOf(topic).record();
  }

  /** Returns the IDs of the topics that were deleted recently, or since the latest backup. */
  async deletedIds(): Promise<string[]> {
    const subjects = (await Witness.all(this.options.disk, this.options.dataFolder)).map(({ subject }) => subject);
    return subjects.filter((one) => one.startsWith(TOMBSTONE_PREFIX)).map((one) => one.slice(TOMBSTONE_PREFIX.length));
  }

  /** Finishes deletions, and removes old tombstones and the leftovers of topics. Never throws. */
  async sweep(): Promise<void> {
    for (const name of [...this.#deleting]) await this.finishDeletion(name).catch(ignoreDiskError);
    await this.#sweepTombstones().catch(ignoreDiskError);
    await this.options.leftovers.sweep();
  }

  async #sweepTombstones(): Promise<void> {
    if (this.options.clock.monotonicMs() - this.#createdMs < TOMBSTONE_GRACE_MS) return;
    const ids = await this.deletedIds();
    if (ids.length === 0) return;
    // Without its tombstone, a deleted topic would stay in the backups as a lost topic.
    const backedUp = (await backedUpOffsetsFile(this.options.disk, this.options.dataFolder).read()).value?.topics;
    for (const topicId of ids) {
      const { path } = this.#tombstoneOf({ topicId });
      if (!backedUp?.[topicId] && await this.options.leftovers.isAbandoned(path)) {
        await this.options.leftovers.remove(path);
      }
    }
  }

  #tombstoneOf({ topicId }: Pick<TopicIdentity, "topicId">): Witness {
    return tombstoneOf(this.options.disk, this.options.dataFolder, topicId);
  }
}
