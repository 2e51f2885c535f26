/**
 * The data folders of a cluster, and the location of each partition.
 *
 *     HOME/__cluster/folders.json           all additional folders ever used: {"folders": [{id, path}]}
 *     HOME/<topic>/<n>/.location.json       location record, if there are several folders: {"folder": id or null};
 *                                           just after a move, also the previous folder
 *     HOME/<topic>/<n>/.located             witness of that record
 *     OTHER/.kaas-folder.json               identity file: {"folderId": id, "clusterId": …}
 *     OTHER/<topic id>/<n>/                 a partition
 *
 * The first folder is the home folder. It holds everything except the partitions located elsewhere. Invariants:
 * - One record decides a partition's location, so there are never two live copies. Only the leader changes it
 *   (`folder_move.ts`).
 * - A new leader fences the partition's home directory before it reads the record.
 * - A lost or damaged record is rebuilt if exactly one folder has segments.
 * - The home folder stays the first. Otherwise a second cluster would start on the partitions of this one.
 * - A process that started before a folder was added does not serve the partitions in it.
 * - A known folder without its identity file (e.g. not mounted) is neither used nor recreated.
 * - `folders.json` and the identity files restore each other. A damaged identity file shows that its folder is mounted.
 * - A recreated topic has a new id, so it never sees its predecessor's files.
 */
import * as z from "zod";
import { repairAdviceAt } from "../../base/advice.ts";
import { parseSegmentFileName } from "../../partition_state.ts";
import type { StorageLogger } from "../../storage/log/log_state.ts";
import { type Disk, DiskError, ignoreDiskError, ignoreNotFound } from "../../volume/disk/disk.ts";
import { exists } from "../../volume/disk/exists.ts";
import { DamagedFileError, type FileReplacer, JsonFile, unfenced } from "../../volume/disk/json_file.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";
import { createMarker } from "../../volume/disk/marker_file.ts";
import { Fence, type FenceCandidate } from "../../volume/fence.ts";
import { CLUSTER_FOLDER, clusterPath, entryPath, FOLDER_IDENTITY } from "../../volume/layout.ts";

const knownSchema = z.looseObject({ folders: z.array(z.looseObject({ id: z.string(), path: z.string() })) });
const clusterSchema = z.looseObject({ clusterId: z.string() });
const identitySchema = z.looseObject({ folderId: z.string(), clusterId: z.string() });
const locationSchema = z.looseObject({
  folder: z.string().nullable(),
  from: z.string().nullable().optional(),
});

/** A partition's location record. A null folder means the home folder. */
export type Location = z.infer<typeof locationSchema>;

/** A folder belongs to another cluster. */
export class ForeignFolderError extends Error {
  override readonly name = "ForeignFolderError";

  constructor(readonly path: string, clusterId: string) {
    super(`${path} belongs to another cluster, ${clusterId}`);
  }
}

/** A partition's location record is lost, and the segments do not tell where the partition is. */
export class UnknownLocationError extends DiskError {
  /** @param holders the folders with segments */
  constructor(path: string, readonly holders: readonly (string | null)[]) {
    super("io", "locate partition", path);
    this.message = `${path} is lost or damaged, and ${holders.length} data folders have segments: ${
      repairAdviceAt(path)
    }`;
  }
}

export interface DataFoldersOptions {
  readonly disk: Disk;
  readonly logger: StorageLogger;
  /** Paths, home first. */
  readonly paths: readonly string[];
  readonly clusterId: string;
  /** Returns whether a folder is cordoned. It then gets no new partitions, unless all folders are. */
  isCordoned?(path: string): boolean;
  /** Returns whether a folder is full. It then gets no new partitions, unless all that are not cordoned are. */
  isFull?(path: string): boolean;
  /** Returns whether an operation in a folder hangs. Such a folder is avoided as if it were full. */
  hasHang?(path: string): boolean;
}

/** A data folder other than the home folder. */
interface Other {
  readonly path: string;
  /** Null while the data folder's identity file is unavailable. */
  id: string | null;
}

const LIST = entryPath(CLUSTER_FOLDER, "folders.json");
/** File name of the location record. It cannot collide with a segment. */
export const LOCATION = ".location.json";
/** File name of the record's witness. A partition from before the second folder has neither. */
const LOCATED = ".located";
/** Free space that differs by less than this fraction counts as equal. */
const ROOM_TOLERANCE = 0.01;

/** Locates partitions in data folders and places new ones. */
export class DataFolders {
  readonly home: string;
  readonly #others: readonly Other[];
  /** Partitions that this process placed in each folder. Breaks ties between folders on one disk. */
  readonly #placed = new Map<string, number>();
  #known: readonly { readonly id: string; readonly path: string }[] = [];

  /** Whether there may be folders that this process does not know: `folders.json` was damaged, or has grown since. */
  #mayLackFolders = false;

  private constructor(private readonly options: DataFoldersOptions, private readonly mayWrite = true) {
    this.home = options.paths[0];
    this.#others = options.paths.slice(1).map((path) => ({ path, id: null }));
  }

  /**
   * Checks, before anything is written, that the home folder is the first of `paths`.
   * @throws {Error} if it is not
   */
  static async assertOrder(disk: Disk, [first, ...others]: readonly string[]): Promise<void> {
    // A folder that fails is reported when it is used.
    const has = (folder: string, name: string) => exists(disk, `${folder}/${name}`).catch(ignoreDiskError);
    // A topic may have the name of the identity file.
    const lacksIdentity = (folder: string) =>
      disk.stat(`${folder}/${FOLDER_IDENTITY}`).catch(ignoreNotFound).then(
        (found) => found?.isFolder ?? true,
        ignoreDiskError,
      );
    for (const other of others) {
      if (await has(other, CLUSTER_FOLDER) && await lacksIdentity(other)) {
        throw new Error(`${other} holds the state of a cluster: list it as the first data folder`);
      }
    }
    if (await has(first, FOLDER_IDENTITY) && await has(first, CLUSTER_FOLDER) === false) {
      throw new Error(
        `${first} is an additional data folder of a cluster: list the folder that contains __cluster first`,
      );
    }
  }

  get clusterId(): string {
    return this.options.clusterId;
  }

  /**
   * Checks all folders, and registers those that are used for the first time.
   * @throws {ForeignFolderError}
   * @throws {DiskError} if the home folder cannot be read
   */
  static async open(options: DataFoldersOptions): Promise<DataFolders> {
    const folders = new DataFolders(options);
    const path = `${folders.home}/${LIST}`;
    try {
      folders.#known = (await knownFile(options.disk, folders.home).readOrThrow())?.folders ?? [];
    } catch (error) {
      if (!(error instanceof DamagedFileError)) throw error;
      options.logger.warn("list of data folders is damaged; using the configured folders", { file: path });
      folders.#mayLackFolders = true;
      // Treat every folder as known, so that an unmounted folder is not initialized as new.
      folders.#known = await Promise.all(
        folders.#others.map(async ({ path }) => ({ id: await idFor(options.clusterId, path), path })),
      );
    }
    for (const other of folders.#others) await folders.#identify(other);
    const named = folders.#others.flatMap(({ id, path }) => id === null ? [] : [{ id, path }]);
    const isNew = named.some(({ id, path }) => !folders.#known.some((known) => known.id === id && known.path === path));
    if (isNew || (folders.#mayLackFolders && folders.#known.length > 0)) {
      const kept = folders.#known.filter((known) =>
        !named.some(({ id, path }) => id === known.id || path === known.path)
      );
      folders.#known = [...kept, ...named];
      await knownFile(options.disk, folders.home).write(unfenced(options.disk), {
        folders: [...folders.#known],
      });
    }
    return folders;
  }

  /**
   * Opens the folders registered on the volume, for lookups. Writes nothing.
   * @throws {DiskError} @throws {DamagedFileError}
   */
  static async known(disk: Disk, home: string, logger: StorageLogger): Promise<DataFolders> {
    const cluster = await new JsonFile(disk, clusterPath(home, "cluster.json"), clusterSchema.parse).readOrThrow();
    const known = (await knownFile(disk, home).readOrThrow())?.folders ?? [];
    const paths = [home, ...known.map(({ path }) => path)];
    const folders = new DataFolders({ disk, logger, paths, clusterId: cluster?.clusterId ?? "" }, false);
    folders.#known = known;
    return folders;
  }

  /** All paths, home first. */
  get paths(): readonly string[] {
    return this.options.paths;
  }

  /** Whether any partition may be outside the home folder. */
  get areSeveral(): boolean {
    return this.#others.length > 0 || this.#known.length > 0 || this.#mayLackFolders;
  }

  /** The folders that had no valid identity file when they were last used. */
  get unusable(): string[] {
    return this.#others.filter(({ id }) => id === null).map(({ path }) => path);
  }

  /** Returns whether a folder currently has a valid identity file. */
  async isUsable(path: string): Promise<boolean> {
    if (path === this.home) return true;
    const other = this.#others.find((one) => one.path === path);
    if (other === undefined) return false;
    try {
      await this.#identify(other);
    } catch (error) {
      if (!(error instanceof ForeignFolderError)) throw error;
      other.id = null;
    }
    return other.id !== null;
  }

  /** Returns a folder's id; null for the home folder. @throws {DiskError} `"not-found"` if it is unavailable */
  async idOf(path: string): Promise<string | null> {
    if (path === this.home) return null;
    if (!await this.isUsable(path)) throw new DiskError("not-found", "use data folder", path);
    return this.#others.find((one) => one.path === path)!.id;
  }

  /** Returns the path a partition would have in a folder. @throws {DiskError} `"not-found"` if that is unavailable */
  async directoryIn(folder: string | null, homeDirectory: string, topicId: string): Promise<string> {
    return folder === null ? homeDirectory : directoryBelow(await this.pathOf(folder), homeDirectory, topicId);
  }

  /** Creates a partition's folder in a data folder; durable when it resolves. @throws {DiskError} */
  async makeDirectory(folder: string, homeDirectory: string, topicId: string): Promise<void> {
    const { disk } = this.options;
    const directory = await this.directoryIn(folder, homeDirectory, topicId);
    await disk.makeFolder(directory);
    const topicFolder = directory.slice(0, directory.lastIndexOf("/"));
    await disk.syncFolder(topicFolder);
    await disk.syncFolder(topicFolder.slice(0, topicFolder.lastIndexOf("/")));
  }

  /**
   * Returns a partition's location and path.
   * @param homeDirectory `HOME/<topic>/<n>`
   * @throws {DiskError} `"not-found"` if its folder is unavailable @throws {UnknownLocationError}
   */
  async locate(homeDirectory: string, topicId: string): Promise<Location & { readonly directory: string }> {
    const { location } = await this.#find(homeDirectory, topicId);
    return { ...location, directory: await this.directoryIn(location.folder, homeDirectory, topicId) };
  }

  /** Returns the id of the folder that a partition's record names, or null. Touches no other folder. @throws {DiskError} */
  async recordedFolderOf(homeDirectory: string): Promise<string | null> {
    return this.areSeveral ? (await this.#recordFile(homeDirectory).read()).value?.folder ?? null : null;
  }

  /**
   * Locates a partition for a new leader, and returns the fence of its directory. Restores a lost record.
   * @param onLocated called before another data folder is touched, which may hang
   * @throws {FencedError} and the errors of {@link locate}
   */
  async acquire(
    homeDirectory: string,
    leader: FenceCandidate & { readonly topicId: string },
    onLocated: (directory: string) => void = () => {},
  ): Promise<Fence> {
    const { disk, logger } = this.options;
    const home = await Fence.acquire(disk, homeDirectory, leader);
    let isAtHome = false;
    try {
      // Other brokers may have been restarted with more folders.
      this.#mayLackFolders ||= home.entries.some(({ name }) => name === LOCATION);
      const { location, isRebuilt } = await this.#find(homeDirectory, leader.topicId);
      if (isRebuilt) {
        logger.warn("restoring the location record of a partition", { folder: homeDirectory });
        await this.record(home, homeDirectory, location);
      }
      // The record's writer may have crashed before syncing it.
      if (location.from !== undefined) await home.sync();
      isAtHome = location.folder === null;
      if (isAtHome) return home;
      const directory = await this.directoryIn(location.folder, homeDirectory, leader.topicId);
      onLocated(directory);
      return await Fence.acquire(disk, directory, { ...leader, verify: () => home.check().then(() => true) });
    } finally {
      if (!isAtHome) await home.release();
    }
  }

  /** Writes a partition's location record durably. @throws {DiskError} */
  record(fence: FileReplacer, homeDirectory: string, location: Location): Promise<void> {
    return this.#recordFile(homeDirectory).write(fence, location);
  }

  /** Records a partition's present location and then its witness, unless that exists. Durable. @throws {DiskError} */
  async witness(home: Fence, location: Location): Promise<void> {
    if (home.entries.some(({ name }) => name === LOCATED)) return;
    await this.record(home, home.folder, location);
    await home.create(`${home.folder}/${LOCATED}`);
    await home.sync();
  }

  /** Durably places a partition that no broker serves yet, whose home directory exists. @throws {DiskError} */
  async place(homeDirectory: string, topicId: string, folder: string | null): Promise<void> {
    if (!this.areSeveral) return;
    const { disk } = this.options;
    if (folder !== null) await this.makeDirectory(folder, homeDirectory, topicId);
    await createMarker(disk, `${homeDirectory}/${LOCATED}`);
    await this.record(unfenced(disk), homeDirectory, { folder });
  }

  #recordFile(homeDirectory: string): JsonFile<Location> {
    return new JsonFile(this.options.disk, `${homeDirectory}/${LOCATION}`, (json) => locationSchema.parse(json));
  }

  /** Reads a partition's location record, or else looks for its segments. */
  async #find(homeDirectory: string, topicId: string): Promise<{ location: Location; isRebuilt: boolean }> {
    const atHome = { location: { folder: null }, isRebuilt: false };
    if (!this.areSeveral) return atHome;
    const file = this.#recordFile(homeDirectory);
    const record = await file.read();
    if (record.kind === "present") return { location: record.value, isRebuilt: false };
    // A partition from before the second folder has no record, and must not depend on folders that were given up.
    const mayPredate = record.kind === "missing" && !await exists(this.options.disk, `${homeDirectory}/${LOCATED}`);
    const holders: (string | null)[] = await this.#hasSegments(homeDirectory) ? [null] : [];
    if (mayPredate && holders.length > 0) return atHome;
    // Folders may have been added since this process started.
    const known = (await knownFile(this.options.disk, this.home).read()).value?.folders ?? this.#known;
    for (const { id, path } of known.filter(({ path }) => !mayPredate || this.paths.includes(path))) {
      // An unmounted folder must not be mistaken for a folder without segments.
      await this.isUsable(path);
      if (await this.#hasSegments(await this.directoryIn(id, homeDirectory, topicId))) holders.push(id);
    }
    if (mayPredate && holders.length === 0) return atHome;
    // Two copies mean an unfinished move. With none, the partition may be in a folder unknown to this process.
    if (holders.length !== 1) throw new UnknownLocationError(file.path, holders);
    return { location: { folder: holders[0] }, isRebuilt: true };
  }

  /** Chooses folders for `count` new partitions: by most free space, then by fewest partitions placed. */
  async choose(count: number): Promise<readonly (string | null)[]> {
    if (this.#others.length === 0) return new Array(count).fill(null);
    const candidates: { readonly path: string; readonly id: string | null; readonly freeBytes: number }[] = [];
    const { isCordoned, isFull, hasHang } = this.options;
    for (const path of [isCordoned, isFull, hasHang].reduce(avoiding, this.paths)) {
      try {
        const { freeBytes } = await this.options.disk.space(path);
        candidates.push({ path, id: await this.idOf(path), freeBytes });
      } catch (error) {
        if (!(error instanceof DiskError)) throw error;
      }
    }
    const most = Math.max(0, ...candidates.map(({ freeBytes }) => freeBytes));
    const best = candidates.filter(({ freeBytes }) => freeBytes >= most * (1 - ROOM_TOLERANCE));
    if (best.length === 0) return new Array(count).fill(null);
    return Array.from({ length: count }, () => {
      const { path, id } = best.reduce((a, b) => this.#count(b.path) < this.#count(a.path) ? b : a);
      this.#placed.set(path, this.#count(path) + 1);
      return id;
    });
  }

  /**
   * Removes a deleted topic's files from the other data folders. `directories` are the current paths of its partitions in
   * the home folder.
   * @throws {DiskError} if a removal fails, or a folder with such files is unavailable
   */
  async removeTopic(directories: readonly string[], topicId: string): Promise<void> {
    const { disk } = this.options;
    if (!this.areSeveral && !await exists(disk, `${this.home}/${LIST}`)) return;
    const folders = new Set<string>();
    for (const directory of directories) {
      const { kind, value: record } = await this.#recordFile(directory).read();
      if (kind === "damaged") { for (const { id } of this.#known) folders.add(id); }
      for (const id of [record?.folder, record?.from]) if (typeof id === "string") folders.add(id);
    }
    const remove = (path: string) => disk.remove(`${path}/${topicId}`, { recursive: true });
    for (const folder of folders) await remove(await this.pathOf(folder)).catch(ignoreNotFound);
    // Moves leave empty folders behind, and failed ones a copy that no record names.
    for (const { id, path } of this.#others) {
      if (id !== null && !folders.has(id)) await remove(path).catch(ignoreDiskError);
    }
  }

  #count(path: string): number {
    return this.#placed.get(path) ?? 0;
  }

  /** Returns the path of the folder with this id. @throws {DiskError} `"not-found"` if it is not usable now */
  async pathOf(id: string): Promise<string> {
    let found = this.#others.find((other) => other.id === id);
    if (found === undefined) {
      for (const other of this.#others) if (other.id === null) await this.isUsable(other.path);
      found = this.#others.find((other) => other.id === id);
    }
    if (found !== undefined) return found.path;
    const path = this.#known.find((known) => known.id === id)?.path ?? `data folder ${id}`;
    throw new DiskError("not-found", "use data folder", path);
  }

  async #identify(other: Other): Promise<void> {
    const { disk, clusterId, logger } = this.options;
    const path = `${other.path}/${FOLDER_IDENTITY}`;
    try {
      const identity = await this.#readIdentity(other.path);
      if (identity !== null) {
        if (identity.clusterId !== clusterId) throw new ForeignFolderError(other.path, identity.clusterId);
        other.id = identity.folderId;
        return;
      }
      other.id = null;
      if (this.#known.some((known) => known.path === other.path)) {
        logger.error("data folder has no identity file; is it mounted?", { folder: other.path });
        return;
      }
      await disk.makeFolder(other.path);
      // Deterministic, so that brokers that register the folder concurrently agree.
      const folderId = await idFor(clusterId, other.path);
      await new JsonFile(disk, path, identitySchema.parse).write(unfenced(disk), { folderId, clusterId });
      other.id = folderId;
    } catch (error) {
      if (!(error instanceof DiskError || error instanceof DamagedFileError)) throw error;
      other.id = null;
      logger.error("data folder cannot be used", { folder: other.path, error: String(error) });
    }
  }

  /** @throws {DamagedFileError} if the folder is not registered: it may belong to another cluster */
  async #readIdentity(folder: string): Promise<z.infer<typeof identitySchema> | null> {
    const { disk, clusterId, logger } = this.options;
    const file = `${folder}/${FOLDER_IDENTITY}`;
    try {
      return await new JsonFile(disk, file, identitySchema.parse).readOrThrow();
    } catch (error) {
      const folderId = this.#known.find(({ path }) => path === folder)?.id;
      if (!(error instanceof DamagedFileError) || folderId === undefined) throw error;
      logger.warn("restoring the identity file of a data folder", { file });
      if (this.mayWrite) {
        await new JsonFile(disk, file, identitySchema.parse).write(unfenced(disk), { folderId, clusterId });
      }
      return { folderId, clusterId };
    }
  }

  async #hasSegments(directory: string): Promise<boolean> {
    return (await listIfExists(this.options.disk, directory)).some(({ name }) => parseSegmentFileName(name) !== null);
  }
}

/** The additional folders that were ever used. */
function knownFile(disk: Disk, home: string) {
  return new JsonFile(disk, `${home}/${LIST}`, knownSchema.parse);
}

/** Derives the id of a folder that is used for the first time. */
async function idFor(clusterId: string, path: string): Promise<string> {
  const bytes = new Uint8Array(
    await crypto.subtle.digest("SHA-256", new TextEncoder().encode(`${clusterId}\n${path}`)),
  );
  return Array.from(bytes.subarray(0, 16), (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** Returns the paths that are not to be avoided, or all of them if there are none. */
function avoiding(paths: readonly string[], isAvoided?: (path: string) => boolean): readonly string[] {
  const others = paths.filter((path) => !isAvoided?.(path));
  return others.length > 0 ? others : paths;
}

/** Returns the path of a partition in a data folder other than the home folder. */
export function directoryBelow(path: string, homeDirectory: string, topicId: string): string {
  return `${path}/${topicId}${homeDirectory.slice(homeDirectory.lastIndexOf("/"))}`;
}
