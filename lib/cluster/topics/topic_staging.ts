/** Creates the folders of new topics and partitions. They are prepared without the lock, and appear by one rename. */

import { Barrier } from "../../base/async/barrier.ts";
import { CoalescedTask } from "../../base/async/coalesced_task.ts";
import { mapLimited } from "../../base/async/map_limited.ts";
import { settleAll } from "../../base/async/settle_all.ts";
import type { Clock, Random } from "../../base/clock.ts";
import { overridesToJson, type TopicOverrides } from "../../config/topic_config.ts";
import { KEEP_NAME } from "../../partition_state.ts";
import { writeSynced } from "../../volume/disk/atomic_replace.ts";
import type { Disk } from "../../volume/disk/disk.ts";
import { createMarker } from "../../volume/disk/marker_file.ts";
import { isDoubtfulName, unfitNames } from "../../volume/disk/unfit_names.ts";
import type { ChangeFence } from "../../volume/state/change_lock.ts";
import type { DataFolders } from "./data_folders.ts";
import { deletedFolderName } from "./deleted_topics.ts";
import { NEW_PREFIX, stagingFolder, type StoredTopic, topicFiles, type TopicIdentity } from "./topic_files.ts";
import type { TopicLeftovers } from "./topic_leftovers.ts";

const FILLED_AT_ONCE = 8;

/** The records with which a new topic begins. */
export interface TopicContent {
  /** The data folder of each partition, by its id; null for the home folder. By default, they are chosen. */
  readonly folders?: readonly (string | null)[] | undefined;
  /** Durably fills the empty directory of a partition. */
  write(partition: number, directory: string): Promise<void>;
  /** Returns the topic's overrides, which may depend on its records. Called once all partitions are written. */
  overrides(): TopicOverrides;
}

export interface TopicStagingOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly dataFolder: string;
  readonly folders: DataFolders | undefined;
  readonly leftovers: TopicLeftovers;
  syncFolder(folder: string): Promise<void>;
  /** Returns a topic's folder. @throws {DiskError} `"not-found"` if the topic no longer exists */
  folderOf(topic: TopicIdentity): Promise<string>;
}

/** Every method resolves when its change is durable, and throws `DiskError`. */
export class TopicStaging {
  /** Coalesced, because many topics may be created at once. */
  readonly #stats = new CoalescedTask((folder) => this.options.disk.stat(folder));
  /** Topics that are prepared together take the lock together. */
  readonly #staged: Barrier;

  constructor(private readonly options: TopicStagingOptions) {
    this.#staged = new Barrier(options.clock);
  }

  /** Returns whether the volume can hold the folder of a topic with this name, also after its deletion. */
  async canHold(name: string): Promise<boolean> {
    if (!isDoubtfulName(name)) return true;
    const { disk, dataFolder, random } = this.options;
    const topicId = random.uuid();
    const scratch = stagingFolder(dataFolder, topicId);
    return (await unfitNames(disk, scratch, [name, deletedFolderName({ name, topicId })])).length === 0;
  }

  /**
   * Prepares a topic under a temporary name, and calls `commit`, which may publish it. A crash before that leaves a
   * folder for the sweep. `publish` renames the folder and syncs its name. See the store's `isTaken`. After `keep`, the
   * folder is the caller's, for {@link publishKept}.
   */
  stageTopic<T>(
    topic: StoredTopic,
    commit: (publish: (fence: ChangeFence) => Promise<void>, keep: () => void) => Promise<T>,
    content?: TopicContent,
  ): Promise<T> {
    const { disk, dataFolder } = this.options;
    const { name, topicId, partitions } = topic;
    return this.#inStagingFolder(topicId, async (staging, onMoved) => {
      await this.#staged.after(async () => {
        await this.#makePartitions(staging, topicId, partitions, content);
        const final = content ? { ...topic, config: overridesToJson(content.overrides()) } : topic;
        await settleAll(topicFiles(disk, staging, final).map((file) => writeSynced(disk, file.path, file)));
        await disk.syncFolder(staging);
      });
      return await commit(async (fence) => {
        await this.options.leftovers.deposeFormerLeaders(name);
        await fence.rename(staging, `${dataFolder}/${name}`, topicId);
        onMoved();
        await this.options.syncFolder(dataFolder);
      }, onMoved);
    });
  }

  /** Publishes a topic whose folder was kept. After a crash halfway, that folder is back in its place. */
  async publishKept(fence: ChangeFence, { name, topicId }: TopicIdentity): Promise<void> {
    const { dataFolder, leftovers } = this.options;
    await settleAll([leftovers.deposeFormerLeaders(name), fence.syncClaim()]);
    await fence.rename(stagingFolder(dataFolder, topicId), `${dataFolder}/${name}`, NEW_PREFIX + topicId);
    await this.options.syncFolder(dataFolder);
  }

  /**
   * Like {@link stageTopic}, for more partitions. `publish` adds those from index `first` on, in order; a crash may
   * leave only some. It throws `"not-found"` if the topic no longer exists.
   */
  stagePartitions<T>(
    topic: TopicIdentity,
    partitions: readonly number[],
    commit: (publish: (fence: ChangeFence, first?: number) => Promise<void>) => Promise<T>,
  ): Promise<T> {
    const { disk, random } = this.options;
    // Not named after the topic id: removing such a folder removes the topic from the other data folders.
    return this.#inStagingFolder(random.uuid(), async (staging) => {
      await this.#makePartitions(staging, topic.topicId, partitions);
      return await commit(async (fence, first = 0) => {
        const folder = await this.options.folderOf(topic);
        for (const index of partitions) {
          if (index >= first) await fence.rename(`${staging}/${index}`, `${folder}/${index}`);
        }
        await disk.syncFolder(folder);
      });
    });
  }

  /** Runs `work` with a new folder, which is removed afterwards unless `work` reports that it has moved it. */
  async #inStagingFolder<T>(id: string, work: (staging: string, onMoved: () => void) => Promise<T>): Promise<T> {
    const { disk, dataFolder } = this.options;
    const staging = stagingFolder(dataFolder, id);
    // Fail if the data folder is gone; the next call would recreate it.
    await this.#stats.run(dataFolder);
    let isMoved = false;
    try {
      await disk.makeFolder(staging);
      return await work(staging, () => isMoved = true);
    } finally {
      if (!isMoved) await this.options.leftovers.discard(staging);
    }
  }

  async #makePartitions(
    staging: string,
    topicId: string,
    partitions: readonly number[],
    content?: TopicContent,
  ): Promise<void> {
    const { disk, folders } = this.options;
    const directories = content?.folders ?? await folders?.choose(partitions.length) ?? [];
    await mapLimited([...partitions.entries()], FILLED_AT_ONCE, async ([at, partition]) => {
      const path = `${staging}/${partition}`;
      // No parents: a sweep whose clock is ahead may have removed the staging folder, which must not return empty.
      await disk.makeFolder(path, { parents: false });
      if (content === undefined && !folders?.areSeveral) await createMarker(disk, `${path}/${KEEP_NAME}`);
      await folders?.place(path, topicId, directories[at]);
    });
    if (content === undefined) return;
    await mapLimited(partitions, FILLED_AT_ONCE, async (index) => {
      const path = `${staging}/${index}`;
      await content.write(index, await folders?.directoryIn(directories[index], path, topicId) ?? path);
    });
  }
}
