/**
 * The snapshots on a volume. Each has one folder in every data folder that it needs, since a link cannot leave its
 * volume.
 *
 *     HOME/.snapshots@kaas/<id>/snapshot.json                     written last, removed first
 *     HOME/.snapshots@kaas/<id>/<node id>.json                    the images of the partitions that this broker led
 *     HOME/.snapshots@kaas/<id>/__cluster/                        journals and state files, as in a data folder
 *     ANY/.snapshots@kaas/<id>/<node id>/<topic id>-<n>.<name>    hard links to the files of those images
 *
 * An id is used for one attempt, and nothing in its folder is ever replaced, so writers need no fence.
 */

import * as z from "zod";
import { mapLimited } from "../../base/async/map_limited.ts";
import { settleAll } from "../../base/async/settle_all.ts";
import { type Clock, expiryMs } from "../../base/clock.ts";
import { journalKinds } from "../../cluster/membership/shard_layout.ts";
import { DataFolders } from "../../cluster/topics/data_folders.ts";
import { topicDefinition } from "../../cluster/topics/deleted_topics.ts";
import type { Output } from "../../operations/table.ts";
import { holesOf, type LogImage } from "../../storage/image/log_image.ts";
import { type Disk, ignoreDiskError, ignoreGone } from "../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";
import { DamagedFileError, JsonFile, unfenced } from "../../volume/disk/json_file.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";
import { CLUSTER_FOLDER, SNAPSHOTS_FOLDER } from "../../volume/layout.ts";

const snapshotSchema = z.object({
  id: z.string(),
  name: z.string().nullable(),
  /** `restore` saves a topic before a restore replaces it. `clone` and `backup` last only as long as that operation. */
  kind: z.enum(["manual", "scheduled", "restore", "clone", "backup"]),
  /** Wall-clock ms. The snapshot has everything that was acknowledged by then. */
  takenMs: z.number(),
  /** Whether the snapshot has all topics, and the settings, users and ACLs. */
  isOfCluster: z.boolean(),
  topics: z.array(topicDefinition),
  nodeIds: z.array(z.int()),
  /** The total size of its segments. They are hard links, so most take no additional space. */
  bytes: z.number(),
  /** The longest time for which a broker held its acknowledgements. */
  heldMs: z.number(),
  /** A hash of the snapshot's state. If two snapshots have the same digest, they have the same content. */
  digest: z.string(),
});
export type Snapshot = z.infer<typeof snapshotSchema>;

/** A partition as its leader records it. */
export interface SavedPartition {
  readonly topicId: string;
  readonly index: number;
  /** The ID of the partition's data folder; null for the first data folder, which holds `__cluster`. */
  readonly folder: string | null;
  readonly image: LogImage;
}

export interface SnapshotPartition extends SavedPartition {
  /** Prepend this to a file name in `image` to get the path of the snapshot's hard link to that file. */
  readonly prefix: string;
}

const partSchema = z.object({ partitions: z.custom<readonly SavedPartition[]>(Array.isArray) });

/** A folder without `snapshot.json` is removed after this long. Allows for clock skew. */
const MAX_UNFINISHED_MS = 60 * 60 * 1000;
const READ_AT_ONCE = 8;

export interface SnapshotStoreOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly dataFolder: string;
  /** All data folders. Undefined for a tool that uses only the first, which holds `__cluster`. */
  readonly folders: DataFolders | undefined;
}

/** Writes, lists and removes snapshots. Asynchronous methods throw `DiskError`, and resolve once durable. */
export class SnapshotStore {
  constructor(private readonly options: SnapshotStoreOptions) {}

  /** Returns the path of a snapshot in a data folder, by default the first. */
  folderOf(id: string, dataFolder = this.options.dataFolder): string {
    return `${dataFolder}/${SNAPSHOTS_FOLDER}/${id}`;
  }

  /** Creates the folders into which brokers write. {@link commit} makes them durable. */
  async begin(id: string): Promise<void> {
    for (const { name } of journalKinds) await this.options.disk.makeFolder(`${this.folderOf(id)}/${name}`);
  }

  /** Creates the folder for a broker's links in a data folder, and returns its path. */
  async makeLinksFolder(id: string, nodeId: number, dataFolder: string): Promise<string> {
    const folder = this.folderOf(id, dataFolder);
    const paths = [`${dataFolder}/${SNAPSHOTS_FOLDER}`, folder, `${folder}/${nodeId}`];
    for (const path of paths) await makeDurableFolder(this.options.disk, path);
    return paths[2];
  }

  /** Records a broker's partitions, whose links must be durable. */
  savePart(id: string, nodeId: number, partitions: readonly SavedPartition[]): Promise<void> {
    return this.#partFile(id, nodeId).write(unfenced(this.options.disk), { partitions });
  }

  /** Writes `snapshot.json`, which makes the snapshot visible. Every broker must have called {@link savePart}. */
  async commit(snapshot: Snapshot): Promise<void> {
    const { disk, dataFolder } = this.options;
    const folder = this.folderOf(snapshot.id);
    const inner = [CLUSTER_FOLDER, ...journalKinds.map(({ name }) => name)].map((name) => `${folder}/${name}`);
    await settleAll(
      [dataFolder, `${dataFolder}/${SNAPSHOTS_FOLDER}`, folder, ...inner].map((one) => disk.syncFolder(one)),
    );
    await this.#file(snapshot.id).write(unfenced(disk), snapshot);
  }

  /** Returns the snapshots, oldest first. */
  async list(): Promise<Snapshot[]> {
    const ids = await this.#idsIn(this.options.dataFolder);
    const found = await mapLimited(ids, READ_AT_ONCE, (id) => this.#file(id).read().catch(ignoreGone));
    return found.flatMap((file) => file?.value ?? []).sort((a, b) => a.takenMs - b.takenMs);
  }

  /**
   * Returns whether a snapshot exists. A removal deletes `snapshot.json` first, so true also proves that earlier reads
   * did not see a half-removed snapshot.
   */
  async has(id: string): Promise<boolean> {
    const entries = await this.options.disk.list(this.folderOf(id)).catch(ignoreGone) ?? [];
    return entries.some(({ name }) => this.#file(id).paths.includes(`${this.folderOf(id)}/${name}`));
  }

  /** Returns whether a snapshot has files of partitions in a data folder. */
  async hasLinksIn({ id, nodeIds }: Snapshot, dataFolder: string): Promise<boolean> {
    const entries = await listIfExists(this.options.disk, this.folderOf(id, dataFolder));
    return entries.some(({ name }) => nodeIds.includes(Number(name)));
  }

  /** Returns a snapshot's partitions, or only those of `topicId`, sorted by index. @throws {DamagedFileError} */
  async partitionsOf({ id, nodeIds }: Snapshot, topicId?: string): Promise<SnapshotPartition[]> {
    const partitions: SnapshotPartition[] = [];
    for (const nodeId of nodeIds) {
      const file = this.#partFile(id, nodeId);
      const part = await file.readOrThrow();
      if (part === null) throw new DamagedFileError(file.path, "it is missing");
      for (const one of part.partitions.filter((one) => one.topicId === (topicId ?? one.topicId))) {
        const dataFolder = one.folder === null ? undefined : await this.options.folders?.pathOf(one.folder);
        partitions.push({ ...one, prefix: linkPrefix(`${this.folderOf(id, dataFolder)}/${nodeId}`, one) });
      }
    }
    return partitions.sort((a, b) => a.index - b.index);
  }

  /** Removes a snapshot, finished or not. Needs no free space. {@link sweep} removes the files that are busy. */
  async remove(id: string): Promise<void> {
    const { disk } = this.options;
    for (const path of this.#file(id).paths) await disk.remove(path).catch(ignoreGone);
    await disk.syncFolder(this.folderOf(id)).catch(ignoreGone);
    for (const path of this.#dataFolders) {
      await disk.remove(this.folderOf(id, path), { recursive: true }).catch(ignoreDiskError);
    }
  }

  /**
   * Frees space in a data folder by removing a backup snapshot's hard links to segments that retention, compaction or a
   * deletion has since removed. The upload then skips those partitions. Resolves to the number of removed links.
   */
  async releaseRemovedSegments({ id, nodeIds, topics }: Snapshot, dataFolder: string): Promise<number> {
    const { disk } = this.options;
    const isHome = dataFolder === this.options.dataFolder;
    const folderNames = new Map(topics.map(({ topicId, name }) => [topicId, isHome ? name : topicId]));
    const identityOf = async (path: string) => {
      const file = await disk.open(path, "read").catch(ignoreGone);
      return file && await file.identity().finally(() => file.close());
    };
    let count = 0;
    for (const links of nodeIds.map((nodeId) => `${this.folderOf(id, dataFolder)}/${nodeId}`)) {
      await mapLimited(await listIfExists(disk, links), READ_AT_ONCE, async ({ name }) => {
        const [, topicId, index, logName] = /^([^.]+)-(\d+)\.(.+\.log)$/.exec(name) ?? [];
        if (logName === undefined) return;
        const original = `${dataFolder}/${folderNames.get(topicId)}/${index}/${logName}`;
        if (await identityOf(`${links}/${name}`) === await identityOf(original)) return;
        await disk.remove(`${links}/${name}`).then(() => count++, ignoreGone);
      });
    }
    return count;
  }

  /** Removes what interrupted attempts and removals have left. */
  async sweep(): Promise<void> {
    const { disk, clock, dataFolder } = this.options;
    for (const path of this.#dataFolders) {
      for (const id of await this.#idsIn(path)) {
        const found = await disk.stat(this.folderOf(id, path)).catch(ignoreGone);
        if (!found || expiryMs(clock) - found.modifiedMs < MAX_UNFINISHED_MS) continue;
        // Throws if the first data folder, which holds every `snapshot.json`, is not mounted. All snapshots would
        // otherwise seem unfinished, and be removed.
        await disk.refresh(`${dataFolder}/${SNAPSHOTS_FOLDER}`);
        if ((await this.#file(id).read()).kind === "missing") await this.remove(id);
      }
    }
  }

  get #dataFolders(): readonly string[] {
    return this.options.folders?.paths ?? [this.options.dataFolder];
  }

  async #idsIn(dataFolder: string): Promise<string[]> {
    const entries = await listIfExists(this.options.disk, `${dataFolder}/${SNAPSHOTS_FOLDER}`);
    return entries.map(({ name }) => name).filter(isSnapshotId);
  }

  #file(id: string): JsonFile<Snapshot> {
    const options = { hasCopy: true, hasInt64: true };
    return new JsonFile(this.options.disk, `${this.folderOf(id)}/snapshot.json`, snapshotSchema.parse, options);
  }

  #partFile(id: string, nodeId: number) {
    return new JsonFile(this.options.disk, `${this.folderOf(id)}/${nodeId}.json`, partSchema.parse, {
      isCompact: true,
    });
  }
}

/** Offsets that a partition had lost when a snapshot was made. */
export type SnapshotHole = Output<"CreateSnapshot">["holes"][number];

export function holesIn({ topics }: Snapshot, partitions: readonly SavedPartition[]): SnapshotHole[] {
  const names = new Map(topics.map(({ topicId, name }) => [topicId, name]));
  return partitions.map(({ topicId, index, image }) => ({
    topic: names.get(topicId)!,
    partition: index,
    offsets: holesOf(image),
  }))
    .filter(({ offsets }) => offsets.length > 0);
}

/** Returns an id such as `20260131-120000-1a2b3c`, with the time in UTC. */
export function snapshotIdOf(wallMs: number, uuid: string): string {
  return `${new Date(wallMs).toISOString().slice(0, 19).replace(/[-:]/g, "").replace("T", "-")}-${uuid.slice(0, 6)}`;
}

export function isSnapshotId(text: string): boolean {
  return /^\d{8}-\d{6}-[0-9a-f]{6}$/.test(text);
}

/** Returns the path prefix shared by the hard links to one partition's files. */
export function linkPrefix(linksFolder: string, { topicId, index }: Pick<SavedPartition, "topicId" | "index">): string {
  return `${linksFolder}/${topicId}-${index}.`;
}

/** Returns whether a snapshot is shown to people, and can be cloned. */
export function isListed({ kind }: Snapshot): boolean {
  return kind !== "clone" && kind !== "backup";
}

/** Returns whether a topic is among these names and `prefix*` patterns. Null selects all. */
export function isSelected(patterns: readonly string[] | null, topic: string): boolean {
  return patterns?.some((one) => one.endsWith("*") ? topic.startsWith(one.slice(0, -1)) : topic === one) ?? true;
}
