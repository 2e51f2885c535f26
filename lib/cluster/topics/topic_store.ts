/**
 * Stores topics as folders on the volume:
 *
 *     DATA/<topic>/.topic-id.json     {"topicId": "<uuid>"}, "replicationFactor" if it is above 1, and "hasConfig"
 *     DATA/<topic>/.config.json       the topic's overrides; may be missing unless "hasConfig"
 *     DATA/<topic>/.*.json.copy       copies of those two
 *     DATA/<topic>/.deleting          the topic is deleted, but open files keep its folder from being renamed
 *     DATA/<topic>/<n>/               partition n
 *     DATA/.deleted/<topic>-<uuid>/   a deleted topic; see `deleted_topics.ts`
 *     DATA/.deleted/.new-<uuid>/      a topic or partitions that are being created
 *     DATA/<topic>@<uuid>/            a topic that was set aside; never served or removed
 *
 * Invariants:
 * - A topic appears and disappears atomically, by one rename.
 * - Every change holds the change lock and first checks the topic id. New folders are prepared without the lock.
 * - Only folders marked as being created or deleted are ever removed.
 * - A folder serves only the topic with exactly its name, also on a volume that ignores case or a final dot.
 * - A folder that may not be read is passed over, unless it is known to be a topic; see `own_entries.ts`.
 * - No name is longer than 255 bytes.
 */

import * as z from "zod";
import { Barrier } from "../../base/async/barrier.ts";
import { CoalescedTask } from "../../base/async/coalesced_task.ts";
import { mapLimited } from "../../base/async/map_limited.ts";
import { settleAll } from "../../base/async/settle_all.ts";
import { expiryMs, type Random } from "../../base/clock.ts";
import { KEEP_RECORDS, overridesToJson, type TopicOverrides } from "../../config/topic_config.ts";
import { parseSegmentFileName } from "../../partition_state.ts";
import type { StorageLogger } from "../../storage/log/log_state.ts";
import { folderOf, replaceFiles, writeSynced } from "../../volume/disk/atomic_replace.ts";
import { type Disk, DiskError, type Entry, ignoreDiskError, ignoreGone, isHung } from "../../volume/disk/disk.ts";
import { exists } from "../../volume/disk/exists.ts";
import { DamagedFileError, JsonFile } from "../../volume/disk/json_file.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";
import { isDoubtfulName, unfitNames } from "../../volume/disk/unfit_names.ts";
import { Fence, LEADER_ROLE } from "../../volume/fence.ts";
import {
  CLUSTER_FOLDER,
  clusterPath,
  COPY_NAME,
  DELETED_FOLDER,
  importedTopicsFolder,
  TOPIC_ID_NAME,
} from "../../volume/layout.ts";
import { idsOfDeleted, showsForeign } from "../../volume/own_entries.ts";
import type { ChangeFence } from "../../volume/state/change_lock.ts";
import { restoreCopies } from "../../volume/state/state_file.ts";
import { Witness } from "../../volume/state/witness.ts";
import { hasCluster } from "../membership/cluster_id.ts";
import { backedUpOffsetsFile } from "./backed_up_offsets.ts";
import { type DataFolders, LOCATION } from "./data_folders.ts";
import { deletedFolderName, DeletedTopics, type DeletedTopicsOptions, type TopicDefinition } from "./deleted_topics.ts";
import { collisionKey, isInternalTopic } from "./topic_name.ts";

/** A topic's overrides in their JSON form. */
export type StoredConfig = Readonly<Record<string, unknown>>;

/** A topic as stored on the volume. */
export interface StoredTopic {
  readonly name: string;
  /** A UUID in canonical form. */
  readonly topicId: string;
  /** The factor at creation; 1 if absent. */
  readonly replicationFactor?: number | undefined;
  /** The content of its `.config.json`; null if that and its copy are damaged, and absent if they do not exist. */
  readonly config?: StoredConfig | null;
  /** Whether the topic's `.config.json` was ever written. */
  readonly hasConfig?: boolean | undefined;
  /** The topic's partition indexes, ascending. */
  readonly partitions: readonly number[];
}

type TopicProperties = Omit<StoredTopic, "name" | "partitions">;

/** Identifies a topic. The name alone is not enough, since it can be reused. */
export interface TopicIdentity {
  readonly name: string;
  readonly topicId: string;
}

/** The records with which a new topic begins. */
export interface TopicContent {
  /** The data folder of each partition, by its id; null for the home folder. By default, they are chosen. */
  readonly folders?: readonly (string | null)[] | undefined;
  /** Durably fills the empty directory of a partition. */
  write(partition: number, directory: string): Promise<void>;
  /** Returns the topic's overrides, which may depend on its records. Called once all partitions are written. */
  overrides(): TopicOverrides;
}

export interface TopicStoreOptions extends DeletedTopicsOptions {
  readonly random: Random;
  readonly logger: StorageLogger;
  /** Undefined for a tool that uses only the home folder. */
  readonly folders: DataFolders | undefined;
}

const CONFIG_NAME = ".config.json";
const DELETING_NAME = ".deleting";
const TOMBSTONE_PREFIX = "deleted-topic-";
const NEW_PREFIX = ".new-";
/** Kafka's rule for topic names; a folder with another name is not ours. */
const TOPIC_NAME = /^(?!\.{1,2}$)[a-zA-Z0-9._-]{1,249}$/;
const PARTITION_NAME = /^(0|[1-9]\d{0,9})$/;
const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
const UUID_LENGTH = 36;
/** An unfinished topic or a tombstone is removed after this long. Allows for clock skew. */
const MAX_STAGING_MS = 60 * 60 * 1000;
/** After a start, tombstones stay this long: the sweep of a crashed broker's write-ahead log needs them, however old. */
const TOMBSTONE_GRACE_MS = 4 * 60_000;
/** Number of folders that a scan reads concurrently. */
const SCANNED_AT_ONCE = 64;
const FILLED_AT_ONCE = 8;

const idSchema = z.object({
  topicId: z.string().regex(UUID),
  replicationFactor: z.int().positive().optional(),
  hasConfig: z.boolean().optional(),
});
const assignedSchema = z.object({
  topics: z.array(idSchema.extend({ name: z.string() })),
  // The entries are not validated, because there may be very many.
  partitions: z.custom<readonly { topic: string }[]>(Array.isArray).default([]),
});

/** The topic folders of a volume. Every method resolves when its change is durable, and throws {@link DiskError}. */
export class FolderTopicStore {
  readonly deleted: DeletedTopics;
  readonly #options: TopicStoreOptions;
  readonly #createdMs: number;
  /** Coalesced, because many topics may be created or deleted at once, and many partitions of one topic opened. */
  readonly #syncs = new CoalescedTask((folder) => this.#options.disk.syncFolder(folder));
  readonly #listings = new CoalescedTask((folder) => this.#options.disk.list(folder));
  readonly #deletedListings = new CoalescedTask((folder) => this.#options.disk.list(folder).then(idsOfDeleted));
  readonly #refreshes = new CoalescedTask((folder) => this.#options.disk.refresh(folder));
  readonly #stats = new CoalescedTask((folder) => this.#options.disk.stat(folder));
  readonly #ids = new CoalescedTask((folder) => idFile(this.#options.disk, folder).read());
  /** Topics that are prepared together take the lock together. */
  readonly #staged: Barrier;
  /** The folders in `.deleted` in which no leader can acquire a fence any more. A name may have been deleted many times. */
  #deposed = new Set<string>();
  /** The paths whose removal has found open files. */
  #busy = new Set<string>();
  /** The names of the folders in which {@link DELETING_NAME} was seen. */
  readonly #deleting = new Set<string>();
  /** The folders that were logged as ignored. */
  readonly #ignored = new Set<string>();
  #ignoresCase: boolean | undefined;
  #removals = new Set<Promise<void>>();

  constructor(options: TopicStoreOptions) {
    this.#createdMs = options.clock.monotonicMs();
    this.#options = options;
    this.deleted = new DeletedTopics(options);
    this.#staged = new Barrier(options.clock);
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
    const copies = new Set(topics.filter((topic) => this.#isCopyOfDeleted(topic, deleted)));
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
    if (original === undefined) return this.#isCopyOfDeleted(topic, await this.#listDeleted());
    const { name } = topic;
    if (original.name === name || !await this.isPresent(original)) return false;
    this.#ignore(name, `it has the id of topic ${original.name}`);
    return true;
  }

  /** A deleted topic keeps its id until its files are gone, because other data folders name its partitions by that id. */
  #isCopyOfDeleted({ name, topicId }: TopicIdentity, deleted: ReadonlySet<string>): boolean {
    if (!deleted.has(topicId)) return false;
    this.#ignore(name, "it has the id of a deleted topic");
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

  /** Returns whether the volume can hold the folder of a topic with this name, also after its deletion. */
  async canHold(name: string): Promise<boolean> {
    if (!isDoubtfulName(name)) return true;
    const { disk, dataFolder, random } = this.#options;
    const topicId = random.uuid();
    const scratch = `${dataFolder}/${DELETED_FOLDER}/${NEW_PREFIX}${topicId}`;
    return (await unfitNames(disk, scratch, [name, deletedFolderName({ name, topicId })])).length === 0;
  }

  /** Runs a change of the named topic; see {@link ChangeLock.run}. */
  locked<T>(name: string, change: (fence: ChangeFence) => Promise<T>, timeoutMs?: number): Promise<T> {
    return this.#options.lock.run(lockKey(name), change, timeoutMs);
  }

  /**
   * Prepares a topic under a temporary name, and calls `commit`, which may publish it. A crash before that leaves a
   * folder for {@link sweep}. `publish` renames the folder and syncs its name. See {@link isTaken}.
   */
  stageTopic<T>(
    topic: StoredTopic,
    commit: (publish: (fence: ChangeFence) => Promise<void>) => Promise<T>,
    content?: TopicContent,
  ): Promise<T> {
    const { disk, dataFolder } = this.#options;
    const { name, topicId, partitions } = topic;
    return this.#inStagingFolder(topicId, async (staging, onMoved) => {
      await this.#staged.after(async () => {
        await this.#makePartitions(staging, topicId, partitions, content);
        const final = content ? { ...topic, config: overridesToJson(content.overrides()) } : topic;
        await settleAll(topicFiles(disk, staging, final).map((file) => writeSynced(disk, file.path, file)));
        await disk.syncFolder(staging);
      });
      return await commit(async (fence) => {
        await this.#deposeFormerLeaders(name);
        await fence.rename(staging, `${dataFolder}/${name}`, topicId);
        onMoved();
        await this.#syncs.run(dataFolder);
      });
    });
  }

  /**
   * Revokes the fences in deleted topics of this name. A rename looks up its two paths one after the other, so a leader
   * that hangs in between could otherwise move a file into the recreated topic.
   */
  async #deposeFormerLeaders(name: string): Promise<void> {
    const { disk, dataFolder } = this.#options;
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

  /**
   * Like {@link stageTopic}, for more partitions. `publish` adds those from index `first` on, in order; a crash may
   * leave only some. It throws `"not-found"` if the topic no longer exists.
   */
  stagePartitions<T>(
    topic: TopicIdentity,
    partitions: readonly number[],
    commit: (publish: (fence: ChangeFence, first?: number) => Promise<void>) => Promise<T>,
  ): Promise<T> {
    const { disk, random } = this.#options;
    // Not named after the topic id: removing such a folder removes the topic from the other data folders.
    return this.#inStagingFolder(random.uuid(), async (staging) => {
      await this.#makePartitions(staging, topic.topicId, partitions);
      return await commit(async (fence, first = 0) => {
        const folder = await this.#folderOf(topic);
        for (const index of partitions) {
          if (index >= first) await fence.rename(`${staging}/${index}`, `${folder}/${index}`);
        }
        await disk.syncFolder(folder);
      });
    });
  }

  /** Runs `work` with a new folder, which is removed afterwards unless `work` reports that it has moved it. */
  async #inStagingFolder<T>(id: string, work: (staging: string, onMoved: () => void) => Promise<T>): Promise<T> {
    const { disk, dataFolder } = this.#options;
    const staging = `${dataFolder}/${DELETED_FOLDER}/${NEW_PREFIX}${id}`;
    // Fail if the data folder is gone; the next call would recreate it.
    await this.#stats.run(dataFolder);
    let isMoved = false;
    try {
      await disk.makeFolder(staging);
      return await work(staging, () => isMoved = true);
    } finally {
      if (!isMoved) await this.#discard(staging);
    }
  }

  /** Removes an unpublished staging folder. Renames it first, so that a half-removed folder cannot be published. */
  async #discard(staging: string): Promise<void> {
    const { disk, dataFolder } = this.#options;
    const discarded = `${dataFolder}/${DELETED_FOLDER}/${staging.slice(-UUID_LENGTH)}`;
    await disk.rename(staging, discarded).then(() => this.#removeTopic(discarded), ignoreDiskError);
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

  async #makePartitions(
    staging: string,
    topicId: string,
    partitions: readonly number[],
    content?: TopicContent,
  ): Promise<void> {
    const { disk, folders } = this.#options;
    const directories = content?.folders ?? await folders?.choose(partitions.length) ?? [];
    await mapLimited([...partitions.entries()], FILLED_AT_ONCE, async ([at, partition]) => {
      const path = `${staging}/${partition}`;
      // No parents: a sweep whose clock is ahead may have removed the staging folder, which must not return empty.
      await disk.makeFolder(path, { parents: false });
      await folders?.place(path, topicId, directories[at]);
    });
    if (content === undefined) return;
    await mapLimited(partitions, FILLED_AT_ONCE, async (index) => {
      const path = `${staging}/${index}`;
      await content.write(index, await folders?.directoryIn(directories[index], path, topicId) ?? path);
    });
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
    topic: TopicIdentity | TopicDefinition,
    isClosed: () => Promise<void> = () => Promise.resolve(),
  ): Promise<void> {
    const { disk, dataFolder } = this.#options;
    try {
      const folder = await this.#folderOf(topic);
      await disk.makeFolder(`${dataFolder}/${DELETED_FOLDER}`);
      // A deletion must also work on a full volume. Without a tombstone, offsets remain until they expire.
      await this.recordDeletion(topic).catch(ignoreDiskError);
      if ("partitionCount" in topic && this.deleted.retentionMs > 0) {
        await settleAll([this.deleted.record(folder, topic), fence.syncClaim()]).catch((error) => {
          if (!(error instanceof DiskError && error.kind === "no-space")) throw error;
        });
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
    const { dataFolder } = this.#options;
    const aside = this.deleted.folderOf(topic);
    await fence.rename(`${dataFolder}/${topic.name}`, aside, deletedFolderName(topic));
    await this.#syncs.run(folderOf(aside));
    await this.#syncs.run(dataFolder);
    this.#removeInBackground(aside, isClosed());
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
    const { disk, dataFolder, random } = this.#options;
    const folder = `${dataFolder}/${name}`;
    await this.locked(name, async (fence) => {
      // A cached name may still lead to the marker, although another broker has moved the folder and reused the name.
      await this.#refreshes.run(dataFolder);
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
    await this.deleted.forget(this.deleted.folderOf(topic));
    await this.#removeTopic(this.deleted.folderOf(topic));
  }

  /** Returns whether a topic that is gone was recently deleted. Otherwise its folder may come back. */
  async wasDeleted(topic: TopicIdentity): Promise<boolean> {
    // A deletion on a full volume leaves no tombstone, and a topic may be kept for longer than its tombstone.
    return await this.#tombstoneOf(topic).exists() || await exists(this.#options.disk, this.deleted.folderOf(topic));
  }

  /** @throws {DiskError} `"not-found"` if the whole cluster is gone from the data folder, as after an unmount */
  async requireMounted(): Promise<void> {
    const { disk, dataFolder } = this.#options;
    if (!await hasCluster(disk, dataFolder)) throw new DiskError("not-found", "find cluster", dataFolder);
  }

  /** Writes a topic's tombstone, which distinguishes its deletion from its loss. */
  recordDeletion(topic: TopicIdentity): Promise<void> {
    return this.#tombstoneOf(topic).record();
  }

  /** Returns the IDs of the topics that were deleted recently, or since the latest backup. */
  async deletedIds(): Promise<string[]> {
    const subjects = (await Witness.all(this.#options.disk, this.#options.dataFolder)).map(({ subject }) => subject);
    return subjects.filter((one) => one.startsWith(TOMBSTONE_PREFIX)).map((one) => one.slice(TOMBSTONE_PREFIX.length));
  }

  async #sweepTombstones(): Promise<void> {
    if (this.#options.clock.monotonicMs() - this.#createdMs < TOMBSTONE_GRACE_MS) return;
    const ids = await this.deletedIds();
    if (ids.length === 0) return;
    // Without its tombstone, a deleted topic would stay in the backups as a lost topic.
    const backedUp = (await backedUpOffsetsFile(this.#options.disk, this.#options.dataFolder).read()).value?.topics;
    for (const topicId of ids) {
      const { path } = this.#tombstoneOf({ topicId });
      if (!backedUp?.[topicId] && await this.#isAbandoned(path)) await this.#remove(path);
    }
  }

  #tombstoneOf({ topicId }: Pick<TopicIdentity, "topicId">): Witness {
    return tombstoneOf(this.#options.disk, this.#options.dataFolder, topicId);
  }

  /** Removes the leftovers of deleted and unfinished topics. Never throws: busy files are left for the next sweep. */
  async sweep(): Promise<void> {
    const { disk, dataFolder, logger } = this.#options;
    const deleted = `${dataFolder}/${DELETED_FOLDER}`;
    for (const name of [...this.#deleting]) await this.finishDeletion(name).catch(ignoreDiskError);
    await this.#sweepTombstones().catch(ignoreDiskError);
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
      if (!isFolder) await this.#remove(path);
      else if (!name.startsWith(NEW_PREFIX)) await this.#removeTopic(path);
      else if (await this.#isAbandoned(path)) await this.#discard(path);
    }
  }

  /** Resolves when the removals in flight have finished. */
  async settled(): Promise<void> {
    await Promise.all(this.#removals);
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
        this.#deleting.add(name);
        return null;
      }
      const partitions = partitionsOf(entries);
      const content = entries.some(isConfig) ? await configFile(disk, folder).read() : { kind: "missing" as const };
      if (content.kind === "missing") return { name, ...id.value, partitions };
      return { name, ...id.value, config: content.kind === "damaged" ? null : content.value, partitions };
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

  async #isAbandoned(path: string): Promise<boolean> {
    const { disk, clock } = this.#options;
    try {
      return expiryMs(clock) - (await disk.stat(path)).modifiedMs > MAX_STAGING_MS;
    } catch (error) {
      if (error instanceof DiskError) return false;
      throw error;
    }
  }

  #removeInBackground(path: string, isClosed: Promise<void>): void {
    const removal: Promise<void> = isClosed.then(() => this.#removeTopic(path))
      .finally(() => this.#removals.delete(removal));
    this.#removals.add(removal);
  }

  /** Removes a topic in `.deleted`, unless it is kept. Other data folders come first: they need the location records. */
  async #removeTopic(path: string): Promise<void> {
    const { disk, folders, logger } = this.#options;
    try {
      if (await this.deleted.isKept(path)) return;
      await this.deleted.forget(path);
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
    await this.#remove(path);
  }

  async #remove(path: string): Promise<void> {
    try {
      await this.#options.disk.remove(path, { recursive: true });
    } catch (error) {
      if (error instanceof DiskError && error.kind === "not-found") return;
      // A sweep can reach a deleted topic before its leaders have closed their files, so the first attempt proves nothing.
      if (error instanceof DiskError && error.kind === "not-empty" && !this.#busy.has(path)) {
        this.#busy.add(path);
        return;
      }
      this.#options.logger.warn("folder could not be removed yet", { folder: path, error: String(error) });
    }
  }
}

/**
 * Returns how many partitions each topic has in the assignment, by topic id. Their folders have all existed. Empty if
 * the assignment cannot be read, as on NFS just when it is replaced.
 */
export async function assignedCounts(disk: Disk, dataFolder: string): Promise<Map<string, number>> {
  const { topics = [], partitions = [] } = await readAssigned(disk, dataFolder).catch(ignoreDiskError) ?? {};
  const counts = new Map<string, number>();
  for (const entry of partitions) counts.set(entry?.topic, (counts.get(entry?.topic) ?? 0) + 1);
  return new Map(topics.map(({ name, topicId }) => [topicId, counts.get(name) ?? 0]));
}

async function readAssigned(disk: Disk, dataFolder: string) {
  const path = clusterPath(dataFolder, "assignment.json");
  return (await new JsonFile(disk, path, assignedSchema.parse).read()).value;
}

export function isTopicFolderName(name: string): boolean {
  return name !== DELETED_FOLDER && name !== CLUSTER_FOLDER && !isInternalTopic(name) && TOPIC_NAME.test(name);
}

function lockKey(name: string): string {
  return `topic ${collisionKey(name).toLowerCase()}`;
}

function partitionsOf(entries: readonly Entry[]): number[] {
  return entries.filter(({ isFolder, name }) => isFolder && PARTITION_NAME.test(name))
    .map(({ name }) => Number(name)).sort((a, b) => a - b);
}

/** Matches the settings file, its copy and its temporary files. */
function isConfig({ name }: Entry): boolean {
  return name.includes(CONFIG_NAME);
}

function isDeletingMarker({ name }: Entry): boolean {
  return name === DELETING_NAME;
}

function isSegment({ name }: Entry): boolean {
  return parseSegmentFileName(name) !== null;
}

/** Durably writes the id and settings of a new topic to a folder that no broker serves yet. @throws {DiskError} */
export async function writeTopicFiles(disk: Disk, folder: string, topic: TopicProperties): Promise<void> {
  await replaceFiles(disk, topicFiles(disk, folder, topic));
}

function topicFiles(disk: Disk, folder: string, { topicId, replicationFactor = 1, config }: TopicProperties) {
  const hasConfig = Object.keys(config ?? {}).length > 0;
  const id = { topicId, ...replicationFactor > 1 && { replicationFactor }, ...hasConfig && { hasConfig } };
  return [
    ...idFile(disk, folder).replacements(id),
    ...hasConfig ? configFile(disk, folder).replacements(config!) : [],
  ];
}

/** Makes a topic's folder, which has its id from the start. Sync the data folder afterwards. @throws {DiskError} */
export async function makeTopicFolder(disk: Disk, dataFolder: string, { name, topicId }: TopicIdentity): Promise<void> {
  const staging = `${dataFolder}/${DELETED_FOLDER}/${NEW_PREFIX}${topicId}`;
  await disk.makeFolder(staging);
  await writeTopicFiles(disk, staging, { topicId });
  await disk.rename(staging, `${dataFolder}/${name}`);
}

/** Returns the witness of a topic's deletion. */
export function tombstoneOf(disk: Disk, dataFolder: string, topicId: string): Witness {
  return new Witness(disk, dataFolder, `${TOMBSTONE_PREFIX}${topicId}`);
}

/** Returns the file with the id of the topic in `folder`. */
export function idFile(disk: Disk, folder: string): JsonFile<z.infer<typeof idSchema>> {
  return new JsonFile(disk, `${folder}/${TOPIC_ID_NAME}`, idSchema.parse, { hasCopy: true });
}

/** Returns the file with the overrides of the topic in `folder`. */
export function configFile(disk: Disk, folder: string): JsonFile<StoredConfig> {
  return new JsonFile(disk, `${folder}/${CONFIG_NAME}`, (json) => json, { hasCopy: true, hasInt64: true });
}
