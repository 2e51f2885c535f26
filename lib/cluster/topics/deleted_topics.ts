/**
 * The state needed to undelete a topic. A folder in `DATA/.deleted/` is kept while it has a recent deletion record.
 *
 *     <topic>-<topic id>/.deletion.json               the topic, and when and by whom it was deleted
 *     <topic>-<topic id>/.offsets-<id>.json           its groups' offsets, saved before a coordinator drops them
 *     <topic>-<topic id>/.commit-<producer id>        empty, or `.abort-`: how a transaction ended after the deletion
 *
 * The record is durably removed before any other file, so a folder that has its record is complete.
 */

import * as z from "zod";
import { mapLimited } from "../../base/async/map_limited.ts";
import { type Clock, expiryMs } from "../../base/clock.ts";
import type { Int64 } from "../../base/int64.ts";
import type { SentMarker } from "../../protocol/records/control.ts";
import { MAX_NAME_BYTES } from "../../volume/disk/atomic_replace.ts";
import { type Disk, ignoreDiskError, ignoreGone } from "../../volume/disk/disk.ts";
import { JsonFile, unfenced } from "../../volume/disk/json_file.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";
import { createMarker } from "../../volume/disk/marker_file.ts";
import { DELETED_FOLDER } from "../../volume/layout.ts";
import { ChangeLock } from "../../volume/state/change_lock.ts";

/** All that a topic is, apart from its records. `config` has the overrides in their JSON form. */
export const topicDefinition = z.object({
  name: z.string(),
  topicId: z.string(),
  partitionCount: z.int().positive(),
  replicationFactor: z.int().positive(),
  config: z.record(z.string(), z.unknown()),
  /** See `StoredTopic`. */
  origins: z.array(z.string()).readonly().optional(),
  lifeId: z.guid().optional(),
});
export type TopicDefinition = z.infer<typeof topicDefinition>;

const deletion = topicDefinition.extend({ deletedMs: z.number(), deletedBy: z.string().optional() });
export type DeletedTopic = z.infer<typeof deletion>;
/** The `deletedBy` of a topic that has made way for another of its name. */
export const REPLACED = "a restore or undelete";
/** What is recorded of a topic that is about to be deleted. */
export type DoomedTopic = Omit<DeletedTopic, "deletedMs">;

/** A group's committed offset in a partition of some topic. */
export interface GroupOffset {
  readonly groupId: string;
  readonly partition: number;
  readonly offset: Int64;
  readonly metadata: string;
}

type TopicIdentity = Pick<TopicDefinition, "name" | "topicId">;

const savedOffsets = z.object({ offsets: z.custom<readonly GroupOffset[]>(Array.isArray) });
const READ_AT_ONCE = 16;

export interface DeletedTopicsOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly dataFolder: string;
  readonly lock: ChangeLock;
  /** Returns how long deleted topics are kept. Default: not at all. */
  retentionMs?(): number;
}

/** Every asynchronous method throws `DiskError`. Changes are durable when they resolve. */
export class DeletedTopics {
  constructor(private readonly options: DeletedTopicsOptions) {}

  get retentionMs(): number {
    return this.options.retentionMs?.() ?? 0;
  }

  folderOf(topic: TopicIdentity): string {
    return `${this.options.dataFolder}/${DELETED_FOLDER}/${deletedFolderName(topic)}`;
  }

  /** Writes the record into the folder of a topic that is about to be deleted. */
  record(folder: string, topic: DoomedTopic): Promise<void> {
    const { disk, clock } = this.options;
    return recordIn(disk, folder).write(unfenced(disk), { ...topic, deletedMs: clock.wallMs() });
  }

  /** Returns undefined if the record is missing or damaged. */
  async read(topic: TopicIdentity): Promise<DeletedTopic | undefined> {
    return (await recordIn(this.options.disk, this.folderOf(topic)).read()).value;
  }

  /** Returns whether a folder is still to be kept. A person can save the files of a folder whose record is damaged. */
  async isKept(folder: string): Promise<boolean> {
    const { disk, clock } = this.options;
    if (this.retentionMs === 0) return false;
    const file = recordIn(disk, folder);
    await disk.refresh(folder).catch(ignoreGone);
    const { kind, value } = await file.read();
    return kind !== "missing" &&
      expiryMs(clock) - (value?.deletedMs ?? (await disk.stat(file.path)).modifiedMs) < this.retentionMs;
  }

  /** Makes the deletion of the topic in `folder` final. */
  async forget(folder: string): Promise<void> {
    const { disk } = this.options;
    await disk.remove(recordIn(disk, folder).path).then(() => disk.syncFolder(folder)).catch(ignoreGone);
  }

  /** Moves the folders of deletions that a crash has cut short to their place. The caller must not hold the lock. */
  salvage(): Promise<void> {
    return this.options.lock.salvage();
  }

  /** Returns the topics that have a record, oldest first. Their time may be up. */
  async list(): Promise<DeletedTopic[]> {
    await this.salvage().catch(ignoreDiskError);
    return await deletedTopicsIn(this.options);
  }

  /** Adds a file of offsets. @param id unique, and begins with the shard and epoch of the coordinator */
  async saveOffsets(topic: TopicIdentity, id: string, offsets: readonly GroupOffset[]): Promise<void> {
    if (offsets.length === 0) return;
    const { disk, dataFolder } = this.options;
    await disk.refresh(`${dataFolder}/${DELETED_FOLDER}`);
    await this.#offsetsFile(topic, `.offsets-${id}.json`).write(unfenced(disk), { offsets }).catch(ignoreGone);
  }

  /** @throws {DamagedFileError} */
  async offsetsOf(topic: TopicIdentity): Promise<GroupOffset[]> {
    const files = (await this.options.disk.list(this.folderOf(topic))).filter(({ name }) =>
      name.startsWith(".offsets-")
    );
    const saved = await mapLimited(files, READ_AT_ONCE, ({ name }) => this.#offsetsFile(topic, name).readOrThrow());
    return saved.flatMap((file) => file?.offsets ?? []);
  }

  /**
   * Saves the result of a transaction in the deleted topics of these names. Only a producer's first result counts: its
   * later transactions have no records there.
   */
  async saveResult(names: ReadonlySet<string>, { producerId, result }: SentMarker): Promise<void> {
    const { disk } = this.options;
    const save = async (folder: string) => {
      const opposite = `.${result === "commit" ? "abort" : "commit"}-${producerId}`;
      if ((await disk.list(folder)).some(({ name }) => name === opposite)) return;
      await createMarker(disk, `${folder}/.${result}-${producerId}`);
      await disk.syncFolder(folder);
    };
    for (const topic of await this.list()) {
      if (names.has(topic.name)) await save(this.folderOf(topic)).catch(ignoreGone);
    }
  }

  /** Returns the producers whose transactions were committed after the deletion. */
  async committedIn(topic: TopicIdentity): Promise<Set<number>> {
    const entries = await this.options.disk.list(this.folderOf(topic));
    return new Set(entries.flatMap(({ name }) => /^\.commit-(\d+)$/.exec(name)?.[1] ?? []).map(Number));
  }

  #offsetsFile(topic: TopicIdentity, name: string) {
    const options = { hasInt64: true, isCompact: true };
    return new JsonFile(this.options.disk, `${this.folderOf(topic)}/${name}`, savedOffsets.parse, options);
  }
}

/** Like {@link DeletedTopics.list}, but changes nothing. @throws {DiskError} */
export async function deletedTopicsIn(
  { disk, dataFolder }: Pick<DeletedTopicsOptions, "disk" | "dataFolder">,
): Promise<DeletedTopic[]> {
  const folder = `${dataFolder}/${DELETED_FOLDER}`;
  const entries = (await listIfExists(disk, folder)).filter(({ isFolder }) => isFolder);
  const read = (name: string) => recordIn(disk, `${folder}/${name}`).read().catch(ignoreGone);
  const records = await mapLimited(entries, READ_AT_ONCE, ({ name }) => read(name));
  return records.flatMap((record) => record?.value ?? []).sort((a, b) => a.deletedMs - b.deletedMs);
}

function recordIn(disk: Disk, folder: string): JsonFile<DeletedTopic> {
  return new JsonFile(disk, `${folder}/.deletion.json`, deletion.parse, { hasInt64: true });
}

/** Returns a topic's folder name in `.deleted`: as much of its name as fits, plus its id. */
export function deletedFolderName({ name, topicId }: TopicIdentity): string {
  // A leading dot could make the name look like that of a staging folder.
  return `${name.replace(/^\./, "_").slice(0, MAX_NAME_BYTES - 1 - topicId.length)}-${topicId}`;
}
