/** Decides which entries in leftover WAL files a partition still needs, and replays those that this broker can. */

import { directoryBelow } from "../../../cluster/topics/data_folders.ts";
import type { TopicIdentity } from "../../../cluster/topics/topic_files.ts";
import type { FolderTopicStore } from "../../../cluster/topics/topic_store.ts";
import type { BrokerConfig } from "../../../config/broker_config.ts";
import { isCompacted } from "../../../config/topic_config.ts";
import { neededWals, partitionStateOf, pendingWalPointers } from "../../../partition_state.ts";
import type { FolderResources } from "../../../storage/log/resources.ts";
import { withUnservedLog } from "../../../storage/unserved_log.ts";
import type { EntriesNeeded, LeftEntries } from "../../../storage/wal/wal_files.ts";
import { ignoreDiskError, ignoreGone, ignoreNotFound } from "../../../volume/disk/disk.ts";
import { DELETED_FOLDER } from "../../../volume/layout.ts";
import type { Platform } from "../../../volume/platform.ts";
import type { Partitions } from "../partitions.ts";

export interface WalNeedsOptions extends Platform {
  readonly config: BrokerConfig;
  /** The home folder. */
  readonly dataFolder: string;
  readonly store: FolderTopicStore;
  readonly partitions: Partitions;
  readonly resources: FolderResources;
}

/** `lost`: the topic's folder is missing without a deletion, and may be put back. */
type TopicFate = "present" | "deleted" | "purged" | "lost";

/**
 * Returns the predicate that says which entries are needed, for one sweep of a WAL in `walDataFolder`. In doubt,
 * entries are needed.
 * @param isOutOfTime returns whether to leave the entries of deleted topics to a later sweep
 */
export function walNeeds(options: WalNeedsOptions, walDataFolder: string, isOutOfTime: () => boolean): EntriesNeeded {
  const { disk, dataFolder, store, partitions } = options;
  const verdicts = new Map<string, Promise<boolean>>();
  const fates = new Map<string, Promise<TopicFate>>();

  async function fateOf(topic: TopicIdentity): Promise<TopicFate> {
    if (await store.isPresent(topic)) return "present";
    // Without the lock, a topic that is being deleted may be in neither place.
    const fate = await store.locked(topic.name, async () => {
      if (await store.isPresent(topic)) return "present";
      await disk.refresh(`${dataFolder}/${DELETED_FOLDER}`).catch(ignoreGone);
      if (await store.deleted.isKept(store.deleted.folderOf(topic))) return "deleted";
      return await store.deletion.wasDeleted(topic) ? "purged" : "lost";
    });
    // The WAL may be all that tells of the topic.
    if (fate === "lost") await store.vanished.check(topic);
    return fate;
  }

  async function hasPointer(
    directory: string,
    { walId, logId }: LeftEntries,
    pointersOf = neededWals,
  ): Promise<boolean> {
    const entries = await disk.list(directory).catch(ignoreNotFound);
    // A missing folder may be put back.
    if (entries === undefined) return true;
    const state = partitionStateOf(entries.map(({ name }) => ({ name, size: 0 })));
    return pointersOf(state).some((pointer) => pointer.walId === walId && pointer.logId === logId);
  }

  async function areNeeded(entries: LeftEntries): Promise<boolean> {
    const { topic: name, topicId, index } = entries;
    const topic = { name, topicId };
    const fate = await once(fates, topicId, () => fateOf(topic));
    if (fate === "purged") return false;
    if (fate === "lost") return true;
    const home = `${fate === "deleted" ? store.deleted.folderOf(topic) : `${dataFolder}/${name}`}/${index}`;
    const directory = walDataFolder === dataFolder ? home : directoryBelow(walDataFolder, home, topicId);
    if (fate === "deleted") {
      if (isOutOfTime()) return true;
      if (await hasPointer(directory, entries, pendingWalPointers)) {
        const compacts = isCompacted((await store.deleted.read(topic))?.config ?? {}, options.config);
        // An undelete that runs meanwhile has precedence.
        await withUnservedLog(options, directory, () => Promise.resolve(), { attempts: 1, compacts });
      }
      return await hasPointer(directory, entries);
    }
    const led = partitions.get(name, index);
    await led?.opened();
    const settled = led?.openLog?.report.settledPointers ?? [];
    if (settled.some(({ walId, logId }) => walId === entries.walId && logId === entries.logId)) return false;
    // The listing may have been that of a recreated topic.
    return await hasPointer(directory, entries) || !await store.isPresent(topic);
  }

  const judge = async (entries: LeftEntries) => await areNeeded(entries).catch(ignoreDiskError) ?? true;
  return (entries) => once(verdicts, `${entries.walId}/${entries.logId}`, () => judge(entries));
}

function once<K, T>(known: Map<K, T>, key: K, find: () => T): T {
  if (!known.has(key)) known.set(key, find());
  return known.get(key)!;
}
