/**
 * Makes a cluster's backups, and deletes what has expired. Each operation holds the fence of the state file.
 *
 * A backup has these durable steps:
 *
 * 1. Upload the new objects. A crash leaves garbage for the sweep.
 * 2. List the backup's ID as discarded, and write its file to the store. A crash leaves a complete backup, which is
 *    deleted after the next.
 * 3. List the backup as the latest. Only now do later backups and tiering refer to its objects.
 *
 * The store has no fence, so a deposed keeper may still delete. But it only deletes what a fenced write has given up.
 */

import { fileURLToPath } from "node:url";
import { Mutex } from "../base/async/mutex.ts";
import type { Clock, Random } from "../base/clock.ts";
import type { Logger } from "../base/observability/logger.ts";
import { BrokerConfig } from "../config/broker_config.ts";
import { SharedProgress } from "./repository/progress.ts";
import { type Backup, backupKey, type BackupSummary, PINS_ALL } from "./repository/repository.ts";
import type { Stores } from "./repository/store_work.ts";
import { ignoreLost, StoreError } from "../storage/remote/object_store.ts";
import { type Disk, DiskError, ignoreDiskError } from "../volume/disk/disk.ts";
import { makeDurableFolder } from "../volume/disk/durable_folder.ts";
import { exists } from "../volume/disk/exists.ts";
import { Fence } from "../volume/fence.ts";
import { FORMAT_VERSION } from "../volume/state/format_version.ts";
import {
  type BackupState,
  backupStateFile,
  newBackupState,
  repositoryUrl,
  retainedBackups,
  unusedFile,
} from "./backup_state.ts";
import { sourcesOf } from "./catalog.ts";
import { backupFolder } from "./paths.ts";
import { type Snapshot, SnapshotStore } from "./snapshots/snapshot_store.ts";

/** Without the right to delete, older backups are forgotten, and stay in the store. */
const MAX_DISCARDED = 100;

export interface BackupKeeperOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly config: BrokerConfig;
  readonly stores: Stores;
  readonly clusterId: string;
  /** The home folder first. */
  readonly dataFolders: readonly string[];
  /** Whether this process is the one that should make backups. */
  isKeeper(): boolean;
  readonly snapshots: {
    readonly store: SnapshotStore;
    take(order: { kind: "backup"; topics: null; unlessDigest: string | undefined }): Promise<Snapshot | null>;
  };
}

/** Durably changes the state. */
type Save = (changes: Partial<BackupState>) => Promise<void>;

/** Operations run one at a time. They throw `DiskError`, of which `StoreError` and `FencedError` are kinds. */
export class BackupKeeper {
  /** As last read or written. */
  state: BackupState | null = null;
  readonly #operations = new Mutex();

  constructor(private readonly options: BackupKeeperOptions) {}

  /** Resolves when all operations so far have ended. */
  get settled(): Promise<void> {
    return this.#operations.settled;
  }

  /** Changes the state. Creates the state if it is missing or damaged, which begins a new repository. */
  update(change: (state: BackupState) => Partial<BackupState> = () => ({})): Promise<void> {
    return this.#fenced((state, save) => save(change(state)));
  }

  /** Resolves to a backup that holds all that was acknowledged before the call: the latest, if nothing has changed. */
  backUp(progress: SharedProgress): Promise<BackupSummary> {
    const { stores, config, clock } = this.options;
    return this.#fenced(async (stored, save) => {
      // Comes first, so that a store that is away costs the cluster no snapshot.
      const state = await this.#leaveIfShared(stored, save);
      const url = repositoryUrl(config, state)!;
      const { backups, previous } = await this.#findLatest(url, state);
      const currentMs = clock.wallMs();
      const upload = await this.#upload(url, state, previous, progress);
      if (upload?.isChanged) {
        const summary = { ...this.#nextId(currentMs, state), bytes: upload.bytes };
        await save({ discarded: [...state.discarded, summary.id].slice(-MAX_DISCARDED) });
        await stores.publish(url, backupKey(summary.id), {
          formatVersion: FORMAT_VERSION,
          ...summary,
          root: upload.root,
        });
        backups.push(summary);
      }
      const { digest, lost } = upload ?? state;
      const kept = retainedBackups(backups, clock.wallMs(), config.get("backup.retention.ms"));
      const discarded = [...state.discarded, ...state.backups.filter((one) => !kept.includes(one)).map(({ id }) => id)];
      await save({ url, backups: kept, discarded: discarded.slice(-MAX_DISCARDED), currentMs, digest, lost });
      // The next sweep reports a failure.
      await this.#deleteDiscarded(url, save).catch(ignoreDiskError);
      return kept.at(-1)!;
    });
  }

  /**
   * Deletes the objects, and releases the pins, for which neither this sweep nor the last has found a use. One sweep alone
   * may miss a stub that is being renamed or written. Resolves to the number of deleted objects.
   */
  sweep(progress: SharedProgress): Promise<number> {
    const { disk, stores, config, clock, logger, dataFolders } = this.options;
    return this.#fenced(async (stored, save, fence) => {
      const state = await this.#leaveIfShared(stored, save);
      const url = repositoryUrl(config, state);
      // Backups also expire here, since a full store lets no new backup succeed.
      const backups = retainedBackups(state.backups, clock.wallMs(), config.get("backup.retention.ms"));
      const expired = state.backups.filter((one) => !backups.includes(one)).map(({ id }) => id);
      await save({
        backups,
        discarded: [...state.discarded, ...expired],
        sweptMs: Math.max(clock.wallMs(), state.sweptMs + 1),
      });
      if (url !== null) await this.#deleteDiscarded(url, save);
      const { unused, lost, urls, pinOfAll } = await stores.survey(
        url,
        backups.map(({ id }) => id),
        dataFolders,
        progress,
      );
      if (lost.length > 0) await save({ lost: [...new Set([...state.lost, ...lost])] });
      if (unused === null) {
        throw new StoreError("damaged", `${url}/${lost[0]}`, "nothing is deleted while it is in use");
      }
      if (pinOfAll) logger.warn("a pin keeps all unused objects", { pin: `${url}/${pinOfAll}` });
      const file = unusedFile(disk, dataFolders[0]);
      const before = new Set((await file.read()).value?.keys);
      const idlePins = state.pins.filter((pin) => !urls.has(pin.url));
      await file.write(fence, { keys: [...unused, ...idlePins.map(({ key }) => key)] });
      const doomed = unused.filter((key) => before.has(key));
      if (url !== null) await stores.delete(url, doomed);
      for (const pin of idlePins.filter(({ key }) => before.has(key))) {
        await stores.delete(pin.url, [pin.key]);
        await save({ pins: this.state!.pins.filter(({ key }) => key !== pin.key) });
      }
      return doomed.length;
    });
  }

  /**
   * Begins a new repository if the present one has a newer backup than this cluster has made: the data folder was copied
   * or rolled back. A pin keeps the other cluster from deleting what this one's stubs need. Returns the state.
   */
  async #leaveIfShared(state: BackupState, save: Save): Promise<BackupState> {
    const { stores, config, random, logger, clusterId } = this.options;
    const url = repositoryUrl(config, state);
    const isForeign = (id: string) => id > (state.backups.at(-1)?.id ?? "") && !state.discarded.includes(id);
    if (url === null) return state;
    const ids = await stores.ids(url);
    if (ids.length === 0 && url === state.url) await this.#requireMounted(url);
    if (!ids.some(isForeign)) return state;
    // A deposed keeper would take its successor's backup for another cluster's.
    await save({});
    const pin = { url, key: `pins/${random.uuid()}${PINS_ALL}` };
    await stores.touch(url, pin.key);
    await save({ ...newBackupState(this.options, clusterId), currentMs: state.currentMs, pins: [...state.pins, pin] });
    logger.warn("a copy of this cluster uses its repository; beginning a new one", { url });
    return this.state!;
  }

  /** Objects that went into an empty mount point would be hidden by the next mount, and tiered records with them. */
  async #requireMounted(url: string): Promise<void> {
    if (!url.startsWith("file:") || await exists(this.options.disk, fileURLToPath(url))) return;
    throw new StoreError(
      "unavailable",
      url,
      "the folder is gone; mount its volume, or create the folder to begin anew",
    );
  }

  /** Takes a snapshot, uploads it and removes it. Resolves to null if the cluster has not changed. */
  async #upload(
    url: string,
    { digest, lost, sweptMs }: BackupState,
    previous: Backup | undefined,
    progress: SharedProgress,
  ) {
    const { disk, stores, snapshots, snapshots: { store } } = this.options;
    const unlessDigest = previous !== undefined && lost.length === 0 ? digest : undefined;
    const snapshot = await snapshots.take({ kind: "backup", topics: null, unlessDigest });
    if (snapshot === null) return null;
    try {
      const sources = await sourcesOf(disk, store, snapshot);
      const upload = await stores.upload(url, sources, { previous: previous?.root, lost, sweptMs }, progress);
      // A listing of a snapshot that is being removed lacks files.
      if (!await store.has(snapshot.id)) throw new DiskError("not-found", "upload", store.folderOf(snapshot.id));
      return { ...upload, digest: snapshot.digest };
    } finally {
      await store.remove(snapshot.id).catch(ignoreDiskError);
    }
  }

  /** Reads the latest backup. If that is lost, so may anything be, and the next backup builds on nothing. */
  async #findLatest(url: string, { backups }: BackupState): Promise<{ backups: BackupSummary[]; previous?: Backup }> {
    const { stores, logger } = this.options;
    const latest = backups.at(-1);
    const previous = latest && await stores.backup(url, latest.id).catch(ignoreLost);
    if (previous !== undefined) return { backups: [...backups], previous };
    const present = await stores.ids(url);
    if (latest !== undefined) {
      logger.error("the latest backup is lost; uploading everything again", { url, id: latest.id });
    }
    return { backups: backups.slice(0, -1).filter(({ id }) => present.includes(id)) };
  }

  /** Returns an ID that sorts after all earlier ones, even if the clock was set back. */
  #nextId(nowMs: number, { backups }: BackupState): Pick<BackupSummary, "id" | "takenMs"> {
    const takenMs = Math.max(nowMs, (backups.at(-1)?.takenMs ?? 0) + 1);
    const time = new Date(takenMs).toISOString().replace(/[-:]/g, "");
    return { id: `${time}-${this.options.random.uuid().slice(0, 4)}`, takenMs };
  }

  async #deleteDiscarded(url: string, save: Save): Promise<void> {
    if (this.state!.discarded.length === 0) return;
    await this.options.stores.delete(url, this.state!.discarded.map(backupKey));
    await save({ discarded: [] });
  }

  /** Removes the snapshots that earlier keepers have left. */
  async #removeSnapshots(fence: Fence): Promise<void> {
    const { store } = this.options.snapshots;
    const left = (await store.list()).filter(({ kind }) => kind === "backup");
    await fence.check();
    for (const { id } of left) await store.remove(id);
  }

  #fenced<T>(run: (state: BackupState, save: Save, fence: Fence) => Promise<T>): Promise<T> {
    const { disk, dataFolders: [dataFolder], clusterId, isKeeper } = this.options;
    return this.#operations.run(async () => {
      await makeDurableFolder(disk, backupFolder(dataFolder));
      await using fence = await Fence.acquire(disk, backupFolder(dataFolder), {
        role: "backup",
        epoch: 0,
        verify: isKeeper,
      });
      if (fence.hasDeposed || this.state === null) await this.#removeSnapshots(fence);
      const file = backupStateFile(disk, dataFolder);
      const stored = (await file.read()).value;
      this.state = stored ?? newBackupState(this.options, clusterId);
      const save: Save = async (changes) => {
        const changed = { ...this.state!, ...changes };
        await file.write(fence, changed);
        this.state = changed;
      };
      if (stored === undefined) await save({});
      return await run(this.state, save, fence);
    });
  }
}
