/**
 * Reads and repairs the topics on the volume, and stores their settings. `topic_files.ts` describes their folders.
 *
 * Invariants:
 * - A topic appears and disappears atomically, by one rename.
 * - Every change holds the change lock and first checks the topic id. New folders are prepared without the lock.
 * - Only folders marked as being created or deleted are ever removed.
 * - A folder serves only the topic with exactly its name, also on a volume that ignores case or a final dot.
 * - A folder that may not be read is passed over, unless it is known to be a topic; see `own_entries.ts`.
 */

import { CoalescedTask } from "../../base/async/coalesced_task.ts";
import { mapLimited } from "../../base/async/map_limited.ts";
import type { Random } from "../../base/clock.ts";
import { KEEP_RECORDS, overridesToJson } from "../../config/topic_config.ts";
import { parseSegmentFileName } from "../../partition_state.ts";
import type { StorageLogger } from "../../storage/log/log_state.ts";
import { DiskError, type Entry, ignoreDiskError, ignoreGone, isHung } from "../../volume/disk/disk.ts";
import { exists } from "../../volume/disk/exists.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";
import { isDoubtfulName } from "../../volume/disk/unfit_names.ts";
import { CLUSTER_FOLDER, COPY_NAME, DELETED_FOLDER, importedTopicsFolder } from "../../volume/layout.ts";
import { idsOfDeleted, showsForeign } from "../../volume/own_entries.ts";
import type { ChangeFence } from "../../volume/state/change_lock.ts";
import { restoreCopies } from "../../volume/state/state_file.ts";
import { hasCluster } from "../membership/cluster_id.ts";
import { type DataFolders, LOCATION } from "./data_folders.ts";
import { DeletedTopics, type DeletedTopicsOptions } from "./deleted_topics.ts";
import { ReplacementFiles } from "./replacement_files.ts";
import { TopicDeletion } from "./topic_deletion.ts";
import {
  assignedCounts,
  configFile,
  idFile,
  isConfig,
  isDeletingMarker,
  isTopicFolderName,
  lockKey,
  partitionsOf,
  readAssigned,
  SCANNED_AT_ONCE,
  type StoredConfig,
  type StoredTopic,
  type TopicIdentity,
} from "./topic_files.ts";
import { TopicLeftovers } from "./topic_leftovers.ts";
import { collisionKey } from "./topic_name.ts";
import { TopicStaging } from "./topic_staging.ts";
import { VanishedTopics } from "./vanished_topics.ts";

export interface TopicStoreOptions extends DeletedTopicsOptions {
  readonly random: Random;
  readonly logger: StorageLogger;
  /** Undefined for a tool that uses only the home folder. */
  readonly folders: DataFolders | undefined;
}

/** The topic folders of a volume. Every method resolves when its change is durable, and throws {@link DiskError}. */
export class FolderTopicStore {
  readonly staging: TopicStaging;
  readonly deletion: TopicDeletion;
  readonly deleted: DeletedTopics;
  readonly leftovers: TopicLeftovers;
  readonly replacements: ReplacementFiles;
  readonly vanished: VanishedTopics;
  readonly #options: TopicStoreOptions;
  /** Coalesced, because many topics may be created or deleted at once, and many partitions of one topic opened. */
  readonly #syncs = new CoalescedTask((folder) => this.#options.disk.syncFolder(folder));
  readonly #listings = new CoalescedTask((folder) => this.#options.disk.list(folder));
  readonly #deletedListings = new CoalescedTask((folder) => this.#options.disk.list(folder).then(idsOfDeleted));
  readonly #refreshes = new CoalescedTask((folder) => this.#options.disk.refresh(folder));
  readonly #ids = new CoalescedTask((folder) => idFile(this.#options.disk, folder).read());
  /** The folders that were logged as ignored. */
  readonly #ignored = new Set<string>();
  #ignoresCase: boolean | undefined;

  constructor(options: TopicStoreOptions) {
    const { disk, clock, random, logger, dataFolder, folders } = options;
    this.#options = options;
    const deleted = this.deleted = new DeletedTopics(options);
    const replacements = this.replacements = new ReplacementFiles(disk, dataFolder);
    const leftovers = this.leftovers = new TopicLeftovers({ ...options, deleted, replacements });
    this.vanished = new VanishedTopics({ disk, logger, dataFolder });
    const syncFolder = (folder: string) => this.#syncs.run(folder);
    const folderOf = (topic: TopicIdentity) => this.#folderOf(topic);
    this.staging = new TopicStaging({ disk, clock, random, dataFolder, folders, leftovers, syncFolder, folderOf });
    this.deletion = new TopicDeletion({
      disk,
      clock,
      random,
      dataFolder,
      deleted,
      leftovers,
      syncFolder,
      folderOf,
      refreshFolder: (folder) => this.#refreshes.run(folder),
      locked: (name, change, timeoutMs) => this.locked(name, change, timeoutMs),
    });
  }

  /** Returns all topics, sorted by name. */
  async scan({ skipsHung = false } = {}): Promise<StoredTopic[]> {
    const { disk, dataFolder } = this.#options;
    const folders = (await disk.list(dataFolder)).filter((entry) => entry.isFolder);
    const names = folders.map(({ name }) => name).filter(isTopicFolderName);
    const found = await mapLimited(names, SCANNED_AT_ONCE, async (name) => {
      const topic = await this.peekTopic(name, "cached").catch((error) => {
        if (skipsHung && isHung(error)) return null;
        throw error;
      });
      return topic === "no id" ? await this.locked(name, (fence) => this.readTopic(fence, name)) : topic;
    });
    const topics = found.filter((topic) => topic !== null);
    const deleted = await this.#listDeleted();
    const copies = new Set(topics.filter(({ topicId }) => deleted.has(topicId)));
    await mapLimited([...copies], SCANNED_AT_ONCE, (topic) => this.#isCopyOfDeleted(topic, deleted));
    for (const alike of Map.groupBy(topics, ({ topicId }) => topicId).values()) {
      if (alike.length === 1) continue;
      const assigned = (await readAssigned(disk, dataFolder))?.topics ?? [];
      const original = alike.find(({ name }) => assigned.some((one) => one.name === name)) ?? alike[0];
      for (const topic of alike) if (await this.isCopy(topic, original)) copies.add(topic);
    }
    return topics.filter((topic) => !copies.has(topic));
  }

  /** Returns whether a folder is a copy of, or a link to, the folder of `original`, which has the same topic id. */
  async isCopy(topic: TopicIdentity, original: TopicIdentity | undefined): Promise<boolean> {
    if (original === undefined) return await this.#isCopyOfDeleted(topic, await this.#listDeleted());
    const { name } = topic;
    if (original.name === name || !await this.isPresent(original)) return false;
    this.#ignore(name, `it has the id of topic ${original.name}`);
    return true;
  }

  /** A deleted topic keeps its id until its files are gone, because other data folders name its partitions by that id. */
  async #isCopyOfDeleted({ name, topicId }: TopicIdentity, deleted: ReadonlySet<string>): Promise<boolean> {
    if (!deleted.has(topicId)) return false;
    if (this.#ignored.has(name)) return true;
    // The topic may have been deleted since its folder was read. Only a folder that is still there is worth a warning.
    const found = await this.peekTopic(name, "current").catch(ignoreDiskError);
    if (found !== "no id" && found?.topicId === topicId) this.#ignore(name, "it has the id of a deleted topic");
    return true;
  }

  /** Returns the ids of the topics in `.deleted`. */
  async #listDeleted(): Promise<ReadonlySet<string>> {
    return await this.#deletedListings.run(`${this.#options.dataFolder}/${DELETED_FOLDER}`).catch(ignoreDiskError) ??
      new Set();
  }

  /** Returns null, for no topic, if the error shows that the folder is another user's. @throws `error` otherwise */
  async #nullIfForeign(name: string, error: unknown): Promise<null> {
    if (!await showsForeign(this.#options.disk, this.#options.dataFolder, name, error)) throw error;
    this.#ignore(name, "permission is denied, and the cluster has no such topic");
    return null;
  }

  #ignore(name: string, reason: string): void {
    const { dataFolder, logger } = this.#options;
    if (!this.#ignored.has(name)) logger.warn("folder ignored", { folder: `${dataFolder}/${name}`, reason });
    this.#ignored.add(name);
  }

  /** Returns whether an import has an unpublished copy of a topic with this name, or with a colliding one. */
  async isBeingImported(name: string): Promise<boolean> {
    const { disk, dataFolder } = this.#options;
    const folder = importedTopicsFolder(dataFolder);
    for (const copy of await listIfExists(disk, folder)) {
      const collides = collisionKey(copy.name) === collisionKey(name);
      if (collides && await exists(disk, `${folder}/${copy.name}/${COPY_NAME}`)) return true;
    }
    return false;
  }

  /** Runs a change of the named topic; see {@link ChangeLock.run}. */
  locked<T>(name: string, change: (fence: ChangeFence) => Promise<T>, timeoutMs?: number): Promise<T> {
    return this.#options.lock.run(lockKey(name), change, timeoutMs);
  }

  /** Returns whether the topic of this name still has this id. */
  async isPresent(topic: TopicIdentity): Promise<boolean> {
    if (await this.#hasId(topic).catch(ignoreGone)) return true;
    // A cached path lookup may still lead into the folder of a deleted topic. Invalidate the cache, and check again.
    await this.#refreshes.run(this.#options.dataFolder).catch(ignoreGone);
    return await this.#hasId(topic);
  }

  async #hasId({ name, topicId }: TopicIdentity): Promise<boolean> {
    const id = await this.#ids.run(`${this.#options.dataFolder}/${name}`);
    if (id.kind === "missing") return false;
    return (id.kind === "damaged" ? await this.#assignedId(name) : id.value.topicId) === topicId;
  }

  /** Replaces a topic's settings. @throws {DiskError} `"not-found"` if the topic no longer exists */
  async writeConfig(fence: ChangeFence, topic: TopicIdentity, config: StoredConfig): Promise<void> {
    const folder = await this.#folderOf(topic);
    await configFile(this.#options.disk, folder).write(fence, config);
    await this.#recordConfig(fence, folder);
  }

  /** Records in the id file that the topic has overrides, so that a lost settings file is recognized as lost. */
  async #recordConfig(fence: ChangeFence, folder: string): Promise<void> {
    const file = idFile(this.#options.disk, folder);
    const { value: id } = await file.read();
    if (id !== undefined && !id.hasConfig) await file.write(fence, { ...id, hasConfig: true });
  }

  /** Restores a topic's files from their copies, and writes the copies that are missing. */
  async repair(name: string): Promise<void> {
    const { disk, dataFolder } = this.#options;
    const folder = `${dataFolder}/${name}`;
    const hasConfig = (await disk.list(folder)).some(isConfig);
    await restoreCopies(idFile(disk, folder), lockKey(name), this.#options);
    if (!hasConfig) return;
    await restoreCopies(configFile(disk, folder), lockKey(name), this.#options);
    // A crash, or the Rust implementation, may have left settings that the id file does not mention.
    if ((await idFile(disk, folder).read()).value?.hasConfig) return;
    await this.locked(name, async (fence) => {
      if ((await this.readTopic(fence, name))?.config) await this.#recordConfig(fence, folder);
    });
  }

  /** @throws {DiskError} `"not-found"` if the whole cluster is gone from the data folder, as after an unmount */
  async requireMounted(): Promise<void> {
    const { disk, dataFolder } = this.#options;
    if (!await hasCluster(disk, dataFolder)) throw new DiskError("not-found", "find cluster", dataFolder);
  }

  /**
   * Reads a topic without the lock. Returns null if there is none, and `"no id"` if {@link readTopic} has to give it
   * one. A cached name may lead to the folder of a topic that another machine has deleted.
   */
  async peekTopic(name: string, listing: "cached" | "current"): Promise<StoredTopic | "no id" | null> {
    if (!isTopicFolderName(name)) return null;
    const { disk, dataFolder } = this.#options;
    const folder = `${dataFolder}/${name}`;
    try {
      if (listing === "current") {
        await this.#refreshes.run(dataFolder);
        if (await this.#isUnlisted(name)) return null;
        // Fail early if the topic does not exist, instead of looking up each of its files.
        await disk.stat(folder);
      }
      const id = await idFile(disk, folder).read();
      if (id.kind === "damaged") return "no id";
      // A folder without an id is a topic if a partition has segments, here or in another data folder.
      if (id.kind === "missing") {
        const isOfLog = (entry: Entry) => isSegment(entry) || entry.name === LOCATION;
        return !name.startsWith(".") && await this.#partitionsHave(folder, isOfLog) ? "no id" : null;
      }
      const entries = await disk.list(folder);
      if (entries.some(isDeletingMarker)) {
        this.deletion.noteMarker(name);
        return null;
      }
      const seal = await this.replacements.isSealed(entries) && { isSealed: true };
      const topic = { name, ...id.value, ...seal, partitions: partitionsOf(entries) };
      const content = entries.some(isConfig) ? await configFile(disk, folder).read() : { kind: "missing" as const };
      if (content.kind === "missing") return topic;
      return { ...topic, config: content.kind === "damaged" ? null : content.value };
    } catch (error) {
      if (error instanceof DiskError && error.kind === "not-found") return null;
      return await this.#nullIfForeign(name, error);
    }
  }

  /** Reads a topic, or returns null. A missing or damaged id is restored from the assignment, or else generated. */
  async readTopic(fence: ChangeFence, name: string): Promise<StoredTopic | null> {
    const { disk, dataFolder, random, logger } = this.#options;
    const folder = `${dataFolder}/${name}`;
    const topic = await this.peekTopic(name, "current");
    if (topic !== "no id") return topic;
    const file = idFile(disk, folder);
    const assigned = await this.#assignedId(name);
    // Partitions in other data folders are found by the topic id.
    if (assigned === null && await this.#partitionsHave(folder, (entry) => entry.name === LOCATION)) {
      logger.error("topic is not served: its id is lost", { topic: name, file: file.path });
      return null;
    }
    // Whatever lost both id files, such as a backup without dot files, may have lost the settings too.
    const settings = configFile(disk, folder);
    if (assigned !== null && (await file.read()).kind === "missing" && (await settings.read()).kind === "missing") {
      logger.error("topic settings may be lost; no records are deleted until they are set again", { topic: name });
      await settings.write(fence, overridesToJson(KEEP_RECORDS));
    }
    const topicId = assigned ?? random.uuid();
    try {
      await file.write(fence, { topicId });
    } catch (error) {
      return await this.#nullIfForeign(name, error);
    }
    logger.warn("topic has no valid id file; writing one", { topic: name, topicId, restored: assigned !== null });
    return await this.readTopic(fence, name);
  }

  /** Returns whether no folder has exactly this name, in the cases where the name could lead to another folder. */
  async #isUnlisted(name: string): Promise<boolean> {
    // Every volume has this folder, in lower case.
    this.#ignoresCase ??= await this.isTaken(`${CLUSTER_FOLDER}/BROKERS`);
    if (!this.#ignoresCase && !isDoubtfulName(name)) return false;
    return !(await this.#listings.run(this.#options.dataFolder)).some((entry) => entry.name === name);
  }

  /** See {@link assignedCounts}. */
  async assignedCounts(): Promise<Map<string, number>> {
    return await assignedCounts(this.#options.disk, this.#options.dataFolder);
  }

  async #assignedId(name: string): Promise<string | null> {
    const assignment = await readAssigned(this.#options.disk, this.#options.dataFolder);
    return assignment?.topics.find((topic) => topic.name === name)?.topicId ?? null;
  }

  async #partitionsHave(folder: string, matches: (entry: Entry) => boolean): Promise<boolean> {
    const { disk } = this.#options;
    for (const partition of partitionsOf(await disk.list(folder))) {
      if ((await disk.list(`${folder}/${partition}`)).some(matches)) return true;
    }
    return false;
  }

  /** Returns a topic's folder, after checking its topic id. */
  async #folderOf({ name, topicId }: TopicIdentity): Promise<string> {
    const folder = `${this.#options.dataFolder}/${name}`;
    if (!await this.isPresent({ name, topicId })) throw new DiskError("not-found", "find topic", folder);
    return folder;
  }

  /** Returns whether anything has this name. Publishing a topic would silently replace an empty foreign folder. */
  isTaken(name: string): Promise<boolean> {
    return exists(this.#options.disk, `${this.#options.dataFolder}/${name}`);
  }
}

function isSegment({ name }: Entry): boolean {
  return parseSegmentFileName(name) !== null;
}
