/** All work with object stores. Arguments and results are plain data, so that the work can run on a helper thread. */

import { dirname } from "node:path";
import { mapLimited } from "../base/async/map_limited.ts";
import type { Clock, Random } from "../base/clock.ts";
import { collectGarbageIfGrown, limitGarbage } from "../base/observability/garbage.ts";
import type { TopicDefinition } from "../cluster/topics/deleted_topics.ts";
import { ErasureList } from "../cluster/topics/erasure_list.ts";
import type { BufferSizes } from "../config/memory_plan.ts";
import { concatenate } from "../protocol/records/concatenate.ts";
import type { LogImage } from "../storage/image/log_image.ts";
import { type Extent, readExtent } from "../storage/remote/extent.ts";
import { fileStore } from "../storage/remote/file_store.ts";
import { emptyStore, ignoreLost, type ObjectStore, StoreError } from "../storage/remote/object_store.ts";
import type { Stub } from "../storage/remote/stub.ts";
import type { BatchRun } from "../storage/repair/rebuild.ts";
import { type Disk, ignoreDiskError, ignoreGone } from "../volume/disk/disk.ts";
import { compactJson } from "../volume/disk/json_file.ts";
import { unrestoredNames } from "../volume/layout.ts";
import { assess, type Assessment, type AssessmentQuery, type RecoveryPoint } from "./assessment.ts";
import { earlierTopicMs } from "./earlier_topic.ts";
import { type GcBasis, type GcPlan, planGc } from "./garbage_collection.ts";
import { type BatchSearch, findBatches } from "./increments/batch_search.ts";
import { Chain } from "./increments/chain.ts";
import { type ChainEnd, readChainEnd } from "./increments/chain_end.ts";
import { type History, readHistory } from "./increments/history.ts";
import {
  type Changes,
  decodeIncrement,
  encodeIncrement,
  type Increment,
  incrementKey,
  INCREMENTS,
  numberOfIncrement,
} from "./increments/increment.ts";
import { Replay, type Replayed, type ReplayOrder } from "./increments/replay.ts";
import { downloadLog, downloadTree, type LogSelection } from "./repository/download.ts";
import { downloadErasures, raiseBackupFormats, uploadErasures } from "./repository/erasure_sync.ts";
import { Inventory } from "./repository/inventory.ts";
import { type Coverage, readCoverage, readLog, readTopics, type StoredLog } from "./repository/layout.ts";
import { Mirror } from "./repository/mirror.ts";
import { withObjectCache } from "./repository/object_cache.ts";
import { SharedProgress } from "./repository/progress.ts";
import { type Decision, type Lineage, promotionKey, type SwitchObjects } from "./repository/promotions.ts";
import {
  type Backup,
  backupKey,
  type FoundBackup,
  Repository,
  REQUESTS_AT_ONCE,
  type TreeNode,
} from "./repository/repository.ts";
import { type PackUse, trimPack, withTrimmedPacks } from "./repository/trimmed_packs.ts";
import { Upload } from "./repository/upload.ts";
import { SnapshotUpload, type UploadedSnapshot, type UploadResult } from "./snapshot_upload.ts";
import { auditStubs, findAllStubs, findStubs, moveStubs, type StubAudit } from "./volume_stubs.ts";

const TRIMMED_AT_ONCE = 4;
const READ_BACK_AT_ONCE = 2;

/** The client settings for object stores. */
export interface StoreAccess {
  /** The environment variables that configure S3 access, named as for AWS's tools. */
  readonly environment: Readonly<Record<string, string>>;
  readonly timeoutMs: number;
  readonly sizes: BufferSizes["stores"];
}

interface Machine {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
}

/** How a restore or a standby reads backups. */
interface Recovery {
  /** A standby's copies, which are read in place of the object store's objects. */
  readonly mirror?: Mirror | undefined;
  /** The error, if the object store is unavailable. The store is then treated as empty, and only `mirror` is read. */
  readonly outage?: StoreError | undefined;
}

/** The earlier backups whose objects an upload may reuse. For the fields, see `PreviousBackup` and `BackupState`. */
interface UploadBasis {
  readonly previous: FoundBackup | undefined;
  readonly earlierKeys?: readonly string[];
  readonly lost: readonly string[];
  readonly sweptMs: number;
}

/**
 * All stubs below `dataFolders` are checked against listings. For those at or below `readPaths`, records are read too.
 */
export interface StubSelection {
  readonly dataFolders: readonly string[];
  readonly readPaths: readonly string[];
  /** Whether to fail if an object store cannot be listed, instead of reporting its stubs as unreadable. */
  readonly needsAllStores?: boolean;
}

/** The public methods of {@link StoreWork}, on whichever thread. */
export type Stores = Omit<StoreWork, "repository">;

/** The backup operations on object stores. Methods throw `StoreError`, or `DiskError` if the volume fails. */
export class StoreWork {
  readonly #stores = new Map<string, Promise<ObjectStore>>();
  readonly #repositories = new Map<string, Promise<Repository>>();
  /**
   * The extents that failed uploads have stored, for reuse. Valid only for one repository and until the next garbage
   * collection, after which those objects may be deleted.
   */
  #unfinished = { period: "", extents: new Map<string, Extent[]>() };
  /** The keys of objects that could not be read back. */
  readonly #suspects = new Set<string>();
  #lastRoot = "";
  /** The repositories whose base backups all have the present format. */
  readonly #raised = new Set<string>();

  constructor(
    private readonly machine: Machine,
    private readonly access: StoreAccess,
    private readonly recovery?: Recovery,
  ) {}

  /** Opens a repository. Only for callers on the same thread, since the result cannot be sent between threads. */
  repository(url: string): Promise<Repository> {
    return this.#open(url);
  }

  async extent(url: string, extent: Extent): Promise<Uint8Array> {
    return await readExtent((await this.#open(url)).store, extent);
  }

  /**
   * Reads and verifies all extents of a segment. Objects that failed before are read first, so that a retry costs only
   * one request while they are still damaged.
   */
  async readBack({ url, extents }: Stub): Promise<void> {
    const read = async (extent: Extent) => {
      this.#suspects.add(extent.key);
      await this.extent(url, extent);
      this.#suspects.delete(extent.key);
    };
    for (const extent of extents) if (this.#suspects.has(extent.key)) await read(extent);
    await mapLimited(extents, READ_BACK_AT_ONCE, read);
  }

  /** Returns the names directly below a URL, or in its `folder`, which ends with a slash; see `ObjectStore.list`. */
  async names(url: string, folder = "", after = ""): Promise<string[]> {
    return await (await this.#open(url)).store.list(folder, after);
  }

  async ids(url: string): Promise<string[]> {
    return await (await this.#open(url)).ids();
  }

  /**
   * Returns whether the object store cannot be reached, or has no backup at all, like a volume that is not mounted.
   * @throws {StoreError} if it answers with a refusal or with throttling
   */
  async isAway(url: string): Promise<boolean> {
    try {
      return (await (await this.#store(url)).list("backups/")).length === 0;
    } catch (error) {
      if (error instanceof StoreError && error.problem === "unavailable") return true;
      throw error;
    }
  }

  /** Reads a backup or a pin. */
  async backup(url: string, key: string): Promise<FoundBackup> {
    return { ...await (await this.#open(url)).backup(key), url };
  }

  /** Durably writes a backup, and reads it back. */
  async publish(url: string, key: string, backup: Backup): Promise<void> {
    const repository = await this.#open(url);
    await repository.store.put(key, compactJson(backup));
    await repository.backup(key);
  }

  /** See {@link uploadErasures}. @param raises whether to lock earlier releases out, if there is an erasure */
  async uploadErasures(url: string, dataFolder: string, raises: boolean): Promise<void> {
    const hasAny = await uploadErasures(await this.#store(url), new ErasureList(this.machine.disk, dataFolder));
    if (!hasAny || !raises || this.#raised.has(url)) return;
    await raiseBackupFormats(await this.#open(url));
    this.#raised.add(url);
  }

  /** Durably writes the erasures of a repository that a data folder lacks. */
  async downloadErasures(url: string, dataFolder: string): Promise<void> {
    const list = new ErasureList(this.machine.disk, dataFolder);
    await list.add(await downloadErasures(await this.#openForWalk(url, this.recovery?.mirror), await list.names()));
  }

  /** See {@link earlierTopicMs}. */
  async earlierTopicMs(point: RecoveryPoint, searchesAll: boolean): Promise<number | null> {
    return await earlierTopicMs(await this.#open(point.backup.url), point, searchesAll);
  }

  /** Durably writes an empty object. */
  async touch(url: string, key: string): Promise<void> {
    await (await this.#open(url)).store.put(key, new Uint8Array(0));
  }

  /** See `ObjectStore.create`. */
  async create(url: string, key: string, bytes: Uint8Array): Promise<boolean> {
    return await (await this.#store(url)).create(key, bytes);
  }

  /** Like {@link create}, for an object that {@link json} reads. */
  createJson(url: string, key: string, value: object): Promise<boolean> {
    return this.create(url, key, compactJson(value));
  }

  /**
   * Durably writes or replaces a small object. Refuses an empty `file:` store: it may be an unmounted mount point,
   * which would look mounted once it had a file.
   */
  async putJson(url: string, key: string, value: object): Promise<void> {
    const store = await this.#store(url);
    if (url.startsWith("file:") && (await store.list("")).length === 0) {
      throw new StoreError("unavailable", url, "the folder is empty or gone");
    }
    await store.put(key, compactJson(value));
  }

  /** Returns a small object, or undefined if it is lost. */
  async json(url: string, key: string): Promise<Record<string, unknown> | undefined> {
    return await (await this.#open(url)).json(key).catch(ignoreLost);
  }

  /** See {@link Repository.switchObject}. */
  async switchObject<Kind extends keyof SwitchObjects>(url: string, number: number, kind: Kind) {
    return await (await this.#open(url)).switchObject(number, kind);
  }

  /**
   * Durably records that a promotion has succeeded or is cancelled, unless the attempt is decided already. Resolves to
   * the decision in force, which may be another site's; undefined if it cannot be read.
   */
  async decide(url: string, decision: Decision): Promise<Decision | undefined> {
    const { timeline } = decision;
    // Read first, since an object store without conditional writes would overwrite an existing decision.
    const standing = await this.switchObject(url, timeline, "done");
    if (standing !== undefined) return standing;
    await this.createJson(url, promotionKey(timeline, "done"), decision);
    return await this.switchObject(url, timeline, "done");
  }

  /** See {@link readHistory}. */
  async history(url: string): Promise<History> {
    return await readHistory(await this.#open(url));
  }

  /** Like {@link history}, but without the objects that cannot be read now. Good only for deciding to stop. */
  async readableHistory(url: string): Promise<History> {
    return await readHistory(await this.#open(url), ignoreDiskError);
  }

  /** See {@link assess}. */
  async assess(url: string, query: AssessmentQuery, { cells }: SharedProgress): Promise<Assessment> {
    return await assess(await this.#openForWalk(url, this.recovery?.mirror), query, new SharedProgress(cells));
  }

  /**
   * Durably writes an incremental backup, unless its number is taken. Resolves to the size of the object, or to null.
   */
  async append(
    url: string,
    increment: Increment,
    changes: Changes,
    entries: readonly Uint8Array[],
  ): Promise<number | null> {
    const bytes = encodeIncrement(increment, changes, concatenate(entries));
    return await this.create(url, incrementKey(increment), bytes) ? bytes.length : null;
  }

  /** See {@link readChainEnd}. */
  async chainEnd(backup: FoundBackup, lineage: Lineage): Promise<ChainEnd> {
    return await readChainEnd(new Chain(await this.#open(backup.url), backup, lineage));
  }

  /**
   * Returns the last incremental backup of a timeline, if its number is above `after`. The ID of a lost incremental
   * backup is null.
   */
  async lastIncrement(
    url: string,
    timeline: number,
    after: number,
  ): Promise<{ number: number; id: string | null } | undefined> {
    const store = await this.#store(url);
    const names = await store.list(INCREMENTS, incrementKey({ timeline, number: after }).slice(INCREMENTS.length));
    const name = names.findLast((name) =>
      INCREMENTS + name === incrementKey({ timeline, number: numberOfIncrement(name) })
    );
    if (name === undefined) return undefined;
    const bytes = await store.get(INCREMENTS + name).catch(ignoreLost);
    const id = bytes ? await Promise.try(decodeIncrement, bytes).then(({ id }) => id, () => null) : null;
    return { number: numberOfIncrement(name), id };
  }

  /** See {@link findBatches}. */
  async findBatches(backup: FoundBackup, lineage: Lineage, search: BatchSearch): Promise<BatchRun[]> {
    return await findBatches(new Chain(await this.#open(backup.url), backup, lineage), search);
  }

  /** See {@link Replay}. */
  async replay(backup: FoundBackup, lineage: Lineage, order: ReplayOrder): Promise<Replayed> {
    return await new Replay(this.machine.disk, new Chain(await this.#open(backup.url), backup, lineage), order).run();
  }

  async delete(url: string, keys: readonly string[]): Promise<void> {
    const { store } = await this.#open(url);
    await mapLimited(keys, REQUESTS_AT_ONCE, (key) => store.delete(key));
  }

  /** See {@link SnapshotUpload}. */
  async upload(
    url: string,
    snapshot: UploadedSnapshot,
    { previous, earlierKeys = [], lost, sweptMs }: UploadBasis,
    { cells }: SharedProgress,
  ): Promise<UploadResult> {
    const period = `${url} ${sweptMs}`;
    if (this.#unfinished.period !== period) this.#unfinished = { period, extents: new Map() };
    const progress = new SharedProgress(cells);
    return await new SnapshotUpload({
      disk: this.machine.disk,
      upload: await this.#newUpload(url, progress, lost),
      progress,
      snapshot,
      previous: previous &&
        { repository: await this.#openAt(previous), backup: previous, isOwn: previous.url === url, earlierKeys },
    }).run();
  }

  /** See {@link moveStubs}. Folders that are gone are skipped. */
  async moveStubs(url: string, folders: readonly string[], { cells }: SharedProgress): Promise<void> {
    const { disk } = this.machine;
    const found = await Array.fromAsync(folders, async (one) => await findStubs(disk, [one]).catch(ignoreGone) ?? []);
    await moveStubs(disk, await this.#newUpload(url, new SharedProgress(cells), []), url, found.flat());
  }

  /**
   * Returns the keys of a backup's objects that the object store does not list, and of its trees that cannot be read.
   */
  async lostObjects(url: string, id: string, { cells }: SharedProgress): Promise<string[]> {
    const repository = await this.#openForWalk(url);
    const { extents, unreadable } = await new Inventory(repository, new SharedProgress(cells)).addBackups([
      backupKey(id),
    ]);
    return [...unreadable, ...new Set(extents.map(({ key }) => key)).difference(await repository.objects())];
  }

  /** See {@link auditStubs}. */
  async auditStubs({ dataFolders, readPaths, needsAllStores }: StubSelection): Promise<StubAudit> {
    const paths = new Set(readPaths);
    const isRead = (path: string): boolean => paths.has(path) || (dirname(path) !== path && isRead(dirname(path)));
    const stubs = await findAllStubs(this.machine.disk, dataFolders);
    return await auditStubs(stubs, (url) => this.#open(url), isRead, needsAllStores);
  }

  /** See {@link planGc}. */
  async planGc(
    url: string,
    { dataFolders, ...basis }: GcBasis & { readonly dataFolders: readonly string[] },
    { cells }: SharedProgress,
  ): Promise<GcPlan> {
    const stubs = await findAllStubs(this.machine.disk, dataFolders);
    return await planGc(await this.#openForWalk(url), { ...basis, stubs }, new SharedProgress(cells));
  }

  /** See {@link trimPack}. Resolves to the keys of the packs that are lost. */
  async trim(url: string, packs: readonly PackUse[], { cells }: SharedProgress): Promise<string[]> {
    const store = await this.#store(url);
    const progress = new SharedProgress(cells);
    const lost = await mapLimited(packs, TRIMMED_AT_ONCE, async (pack) => {
      progress.advance(0);
      return await trimPack(store, pack).then(() => [], ignoreLost) ?? [pack.key];
    });
    return lost.flat();
  }

  async topics(backup: FoundBackup): Promise<TopicDefinition[]> {
    return await readTopics(await this.#open(backup.url), backup);
  }

  async coverage(backup: FoundBackup): Promise<Coverage> {
    return await readCoverage(await this.#open(backup.url), backup);
  }

  /** Reads the image and the list of files of a partition in a backup, which is normally the latest. */
  async log(latest: FoundBackup, path: string): Promise<StoredLog | undefined> {
    return await readLog(await this.#openAt(latest), latest, path);
  }

  async stub(url: string, node: TreeNode): Promise<Stub> {
    return await (await this.#open(url)).stub(node);
  }

  async content(url: string, node: TreeNode): Promise<Uint8Array> {
    return await (await this.#open(url)).content(node);
  }

  /** See {@link downloadTree}. */
  async downloadClusterFiles({ url, root }: FoundBackup, folder: string, skipped: readonly string[]): Promise<void> {
    const repository = await this.#open(url);
    const tree = (await repository.find(root, "cluster"))!;
    const unrestored = unrestoredNames().map((name) => `/${name}`);
    await downloadTree({ disk: this.machine.disk, repository, folder }, tree, [...skipped, ...unrestored]);
  }

  /** See {@link downloadLog}. Writes nothing, and resolves to undefined, if the backup does not have the partition. */
  async downloadLog(
    backup: FoundBackup,
    folder: string,
    selection: LogSelection,
  ): Promise<LogImage | undefined> {
    const repository = await this.#open(backup.url);
    const log = await readLog(repository, backup, selection.path);
    return log && await downloadLog({ disk: this.machine.disk, repository, folder }, log, selection);
  }

  async #newUpload(url: string, progress: SharedProgress, lost: readonly string[]): Promise<Upload> {
    return new Upload({
      disk: this.machine.disk,
      random: this.machine.random,
      repository: await this.#open(url),
      extentSource: (url, extent) => this.extent(url, extent),
      progress,
      lost: new Set(lost),
      unfinished: this.#unfinished.extents,
    });
  }

  /** Opens the latest backup's repository. If that backup has changed, evicts the cache entries not used recently. */
  async #openAt({ url, root }: FoundBackup): Promise<Repository> {
    const repository = await this.#open(url);
    if (root.hash !== this.#lastRoot) repository.age();
    this.#lastRoot = root.hash;
    return repository;
  }

  #open(url: string): Promise<Repository> {
    const { recovery, access: { sizes: { objectsAtOnce } } } = this;
    const open = async () => new Repository(await this.#view(url), recovery?.mirror, objectsAtOnce);
    if (!this.#repositories.has(url)) this.#repositories.set(url, open());
    return this.#repositories.get(url)!;
  }

  /** Opens a repository that has cached nothing yet, for reading all trees of a backup. */
  async #openForWalk(url: string, mirror?: Mirror): Promise<Repository> {
    const { cacheBytes, objectsAtOnce } = this.access.sizes;
    return new Repository(withObjectCache(await this.#view(url), cacheBytes), mirror, objectsAtOnce);
  }

  async #view(url: string): Promise<ObjectStore> {
    return withTrimmedPacks(await this.#store(url));
  }

  #store(url: string): Promise<ObjectStore> {
    if (this.recovery?.outage) return Promise.resolve(emptyStore(url, this.recovery.outage));
    if (!this.#stores.has(url)) this.#stores.set(url, connectStore(url, this.machine, this.access));
    return this.#stores.get(url)!;
  }
}

/** Runs V8's garbage collector as needed until disposed, so that the buffers of finished transfers do not pile up. */
export function limitStoreGarbage(clock: Clock, { sizes: { maxGarbageBytes } }: StoreAccess): Disposable {
  if (maxGarbageBytes < Infinity) collectGarbageIfGrown(maxGarbageBytes);
  const limit = limitGarbage(clock, maxGarbageBytes);
  return { [Symbol.dispose]: () => void limit.stop?.() };
}

async function connectStore(
  url: string,
  { disk, clock }: Machine,
  { environment, timeoutMs }: StoreAccess,
): Promise<ObjectStore> {
  if (url.startsWith("file:")) return fileStore(url, disk, { clock, timeoutMs });
  const { s3Store } = await import("../storage/remote/s3_store.ts");
  return await s3Store(url, environment, { clock, timeoutMs });
}
