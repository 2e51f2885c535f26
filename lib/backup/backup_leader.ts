/**
 * Runs the operations on a cluster's backups one at a time, each with the fence of the state file. The work itself is in
 * `base_backups.ts`, `backup_expiry.ts` and `stub_audit.ts`.
 */

import { ACCEPT_DATA_LOSS } from "../base/advice.ts";
import { Mutex } from "../base/async/mutex.ts";
import type { DataFolders } from "../cluster/topics/data_folders.ts";
import { ErasureList } from "../cluster/topics/erasure_list.ts";
import type { TopicIdentity } from "../cluster/topics/topic_files.ts";
import type { FolderTopicStore } from "../cluster/topics/topic_store.ts";
import type { BrokerConfig } from "../config/broker_config.ts";
import { StoreError } from "../storage/remote/object_store.ts";
import { ignoreDiskError } from "../volume/disk/disk.ts";
import { makeDurableFolder } from "../volume/disk/durable_folder.ts";
import { exists } from "../volume/disk/exists.ts";
import { folderOfUrl } from "../volume/disk/file_url.ts";
import { Fence } from "../volume/fence.ts";
import type { Platform } from "../volume/platform.ts";
import type { VolumeFormat } from "../volume/state/format_version.ts";
import { BackupExpiry } from "./backup_expiry.ts";
import {
  type BackupState,
  backupStateFile,
  type FencedBackupState,
  formerRepositories,
  neededRepositories,
  newBackupState,
  noteLost,
  repositoryUrl,
} from "./backup_state.ts";
import { type BackupChain, type BackupParams, type BackupSnapshots, BaseBackups } from "./base_backups.ts";
import { findingsFile } from "./garbage_collection.ts";
import { learnErasures } from "./learn_erasures.ts";
import { RepositoryOwnership } from "./ownership.ts";
import { backupFolder } from "./paths.ts";
import type { SharedProgress } from "./repository/progress.ts";
import { type BackupSummary, summarySchema } from "./repository/repository.ts";
import type { SiteOptions } from "./site.ts";
import type { Stores } from "./store_work.ts";
import { StubAudit } from "./stub_audit.ts";

export interface BackupLeaderOptions extends Platform, SiteOptions {
  readonly config: BrokerConfig;
  readonly stores: Stores;
  readonly clusterId: string;
  readonly format: VolumeFormat;
  /** The first is the home folder, which has `__cluster`. */
  readonly dataFolders: readonly string[];
  readonly folders: Pick<DataFolders, "isUsable">;
  readonly topicStore: Pick<FolderTopicStore, "deleted" | "deletion">;
  /** Whether this process is the one that should make backups. */
  isBackupLeader(): boolean;
  readonly chain?: BackupChain;
  readonly snapshots: BackupSnapshots;
}

/** Operations run one at a time. They throw `DiskError`, of which `StoreError` and `FencedError` are kinds. */
export class BackupLeader {
  /** The content of the state file as last read or written; null before the first operation. */
  state: BackupState | null = null;
  /**
   * The time for which this process has been the backup leader since it last saved `uptimeMs`. The caller adds to it.
   */
  unsavedUptimeMs = 0;
  readonly #operations = new Mutex();
  readonly #ownership: RepositoryOwnership;
  readonly #stubs: StubAudit;
  readonly #baseBackups: BaseBackups;
  readonly #expiry: BackupExpiry;

  constructor(private readonly options: BackupLeaderOptions) {
    const { disk, clock, random, logger, config, stores, dataFolders, folders, topicStore, chain, snapshots } = options;
    const ownership = this.#ownership = new RepositoryOwnership(options);
    const { deleted } = topicStore;
    const stubs = this.#stubs = new StubAudit({
      stores,
      dataFolders,
      folders,
      deleted,
      snapshotStore: snapshots.store,
    });
    this.#baseBackups = new BaseBackups({
      disk,
      clock,
      random,
      logger,
      stores,
      format: options.format,
      dataFolders,
      topicStore,
      chain,
      snapshots,
      ownership,
      stubs,
    });
    this.#expiry = new BackupExpiry({ disk, clock, config, stores, dataFolders, ownership, stubs });
  }

  /** See {@link BaseBackups.copies}. */
  get copies(): Map<string, string> {
    return this.#baseBackups.copies;
  }

  /** Resolves when all operations so far have ended. */
  get settled(): Promise<void> {
    return this.#operations.settled;
  }

  /** Changes the state. Creates the state if it is missing or damaged, which begins a new repository. */
  update(change: (state: BackupState) => Partial<BackupState> = () => ({})): Promise<void> {
    return this.#fenced((held) => held.save(change(held.state)));
  }

  /** An error message for each failure to pin (protect from deletion) needed objects in another repository. */
  get pinProblems(): readonly string[] {
    return this.#ownership.pinProblems;
  }

  /**
   * Saves the uptime, renews this cluster's pins in other repositories, and checks that this data folder still owns its
   * repository. Must run far more often than garbage collection, so that a copy of a cluster pins the objects that it
   * needs before the original deletes them.
   */
  checkOwnership(): Promise<void> {
    return this.#fenced(async (held) => {
      await held.save({});
      await this.#ownership.protect(held);
      await this.#learnErasures(held).catch(ignoreDiskError);
      await this.#ownership.announceMove(held).catch(ignoreDiskError);
      await this.#ownership.checkRepository(held);
      await this.storeErasures().catch(ignoreDiskError);
    });
  }

  /**
   * Uploads the cluster's erasures to its repository, and as far as possible to its former ones. It waits for no backup, so
   * the ownership must have been checked.
   */
  async storeErasures(): Promise<void> {
    const { disk, config, stores, format, dataFolders: [dataFolder] } = this.options;
    const state = this.state!;
    if (state.replacedTimeline !== undefined || (await new ErasureList(disk, dataFolder).names()).length === 0) return;
    const upload = (url: string) => stores.uploadErasures(url, dataFolder, format.isCurrent);
    const url = repositoryUrl(config, state);
    for (const former of formerRepositories(state, url)) {
      await this.#ownership.stillOwns(state, former).then((owns) => owns ? upload(former) : undefined)
        .catch(ignoreDiskError);
    }
    if (url === null) return;
    await this.requireMounted(state);
    await upload(url);
  }

  /** Records objects as lost, so that the next backup uploads their content again if the volume still has it. */
  noteLost(keys: readonly string[]): Promise<void> {
    return this.#fenced((held) => noteLost(held, keys));
  }

  /**
   * Resolves to a backup that holds all that was acknowledged before the call, except for the state's `gaps`. If
   * nothing has changed, that is the latest backup.
   */
  backUp(progress: SharedProgress, params: BackupParams = {}): Promise<BackupSummary> {
    const { config } = this.options;
    return this.#fenced(async (held) => {
      // Check the object store first, so that no snapshot is taken in vain while the store is unavailable.
      await this.requireMounted(held.state, params.acceptsLosses);
      await this.#ownership.checkRepository(held);
      const url = repositoryUrl(config, held.state)!;
      await this.#learnErasures(held).catch(ignoreDiskError);
      await this.storeErasures();
      await this.#baseBackups.backUp(held, url, params, progress);
      const needsOthers = neededRepositories(held.state, url).length > 0;
      if (needsOthers) await this.#stubs.move(url, progress);
      // Failures of the audit and of the expiry are ignored here, because the next garbage collection reports them.
      if (needsOthers || held.state.stubs.unreadable.length > 0) await this.#stubs.audit(held).catch(ignoreDiskError);
      await this.#expiry.expireBackups(held, url).catch(ignoreDiskError);
      await this.#ownership.announceMove(held).catch(ignoreDiskError);
      return summarySchema.parse(held.state.backups.at(-1));
    });
  }

  /** See {@link StubAudit.verify}. Resolves to the paths of the stubs whose records cannot be read. */
  async verifyStubs(newTopics: readonly TopicIdentity[]): Promise<string[]> {
    const stubs = await this.#stubs.verify(newTopics, this.state?.stubs.unreadable ?? []);
    await this.update(() => ({ stubs }));
    return stubs.unreadable;
  }

  /**
   * Deletes the objects, and releases the pins, that this run and the previous run both found unused; see
   * `garbage_collection.ts`. Resolves to the number of deleted objects.
   */
  async collectGarbage(progress: SharedProgress): Promise<number> {
    const { disk, stores, dataFolders: [dataFolder] } = this.options;
    const { url, findings, deleted, trimmed } = await this.#fenced(async (held) => {
      await this.requireMounted(held.state);
      await this.#ownership.checkRepository(held);
      return await this.#expiry.planGc(held, progress);
    });
    if (url === null || !await this.#ownership.mayDelete(this.state!, url)) return 0;
    // Delete outside the fence, so that backups need not wait. That is safe: nothing will refer to these bytes again.
    await stores.delete(url, deleted);
    const expiredKey = await this.#expiry.expireIncrements(this.state!, url);
    if (expiredKey !== undefined) await this.update(() => ({ expiredUpTo: { url, key: expiredKey } }));
    if (trimmed.length === 0) return deleted.length;
    const lost = await stores.trim(url, trimmed, progress);
    for (const { key, ranges } of trimmed) if (!lost.includes(key)) findings.packs[key].left = ranges.length;
    await this.#fenced(async (held) => {
      await findingsFile(disk, dataFolder).write(held.fence, findings);
      await noteLost(held, lost);
    });
    return deleted.length;
  }

  /**
   * Fails if the folder of a `file:` repository is gone, unless `beginsAnew`. Objects written to an empty mount point,
   * including tiered records, would be hidden once the volume is mounted again.
   */
  async requireMounted(state: BackupState, beginsAnew = false): Promise<void> {
    const { disk, config } = this.options;
    const url = repositoryUrl(config, state);
    if (url !== state.url || !url.startsWith("file:")) return;
    // List on the object store's thread first, so that a hung mount blocks only that thread.
    if ((await this.options.stores.names(url)).length > 0 || await exists(disk, folderOfUrl(url))) return;
    if (beginsAnew) return await makeDurableFolder(disk, folderOfUrl(url));
    const advice = `mount its volume, or start over with "kaas backup run ${ACCEPT_DATA_LOSS}"`;
    throw new StoreError("unavailable", url, `the folder is gone; ${advice}`);
  }

  async #learnErasures(held: FencedBackupState): Promise<void> {
    const { leftUrl, learnedUrl } = held.state;
    if (this.options.config.get("backup.url") === null) return;
    await learnErasures(this.options, held.state);
    if (leftUrl !== learnedUrl) await held.save({ learnedUrl: leftUrl });
  }

  /** Removes the snapshots that earlier backup leaders have left. */
  async #removeSnapshots(fence: Fence): Promise<void> {
    const { store } = this.options.snapshots;
    const left = (await store.list()).filter(({ kind }) => kind === "backup");
    await fence.check();
    for (const { id } of left) await store.remove(id);
  }

  #fenced<T>(run: (held: FencedBackupState) => Promise<T>): Promise<T> {
    const { disk, dataFolders: [dataFolder], clusterId, isBackupLeader } = this.options;
    return this.#operations.run(async () => {
      await makeDurableFolder(disk, backupFolder(dataFolder));
      await using fence = await Fence.acquire(disk, backupFolder(dataFolder), {
        role: "backup",
        epoch: 0,
        verify: isBackupLeader,
      });
      if (fence.hasDeposed || this.state === null) await this.#removeSnapshots(fence);
      const file = backupStateFile(disk, dataFolder);
      const { value: stored } = await file.read();
      this.state = stored ?? newBackupState(this.options, clusterId);
      const held = {
        fence,
        state: this.state,
        save: async (changes: Partial<BackupState>) => {
          const changed = {
            ...held.state,
            ...changes,
            uptimeMs: held.state.uptimeMs + Math.round(this.unsavedUptimeMs),
          };
          this.unsavedUptimeMs = 0;
          await file.write(fence, changed);
          this.state = held.state = changed;
        },
      };
      if (stored === undefined) await this.#ownership.checkLostState(held);
      await this.#ownership.checkFolder(held);
      return await run(held);
    });
  }
}
