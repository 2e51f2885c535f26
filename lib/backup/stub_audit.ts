/**
 * The backup leader's checks of the stubs (`.remote` files) in all data folders. `volume_stubs.ts` does the searching.
 */

import type { DataFolders } from "../cluster/topics/data_folders.ts";
import type { DeletedTopics } from "../cluster/topics/deleted_topics.ts";
import type { TopicIdentity } from "../cluster/topics/topic_files.ts";
import { DiskError } from "../volume/disk/disk.ts";
import { SNAPSHOTS_FOLDER } from "../volume/layout.ts";
import type { BackupState, FencedBackupState } from "./backup_state.ts";
import type { SharedProgress } from "./repository/progress.ts";
import { isListed, type SnapshotStore } from "./snapshots/snapshot_store.ts";
import type { Stores } from "./store_work.ts";

export interface StubAuditOptions {
  readonly stores: Stores;
  /** The first is the home folder. */
  readonly dataFolders: readonly string[];
  readonly folders: Pick<DataFolders, "isUsable">;
  readonly deleted: DeletedTopics;
  readonly snapshotStore: SnapshotStore;
}

/** Methods throw `DiskError`. */
export class StubAudit {
  constructor(private readonly options: StubAuditOptions) {}

  /**
   * Checks the volume's stubs (`.remote` files). Saves in the state which repositories they point to, and which stubs
   * are unreadable. Resolves to the objects that stubs refer to but that are missing.
   */
  async audit(held: FencedBackupState): Promise<string[]> {
    const { stores, dataFolders } = this.options;
    const readPaths = held.state.stubs.unreadable;
    const { urls, unreadable, missing } = await this.withAllFolders(() =>
      stores.auditStubs({ dataFolders, readPaths })
    );
    await held.save({ stubs: { urls, unreadable } });
    return missing;
  }

  /**
   * Test-reads the remote segments that verifying the latest backup does not cover: those of snapshots, of deleted
   * topics, and of `newTopics`. Also reads the stubs at the paths in `suspects` again.
   */
  async verify(newTopics: readonly TopicIdentity[], suspects: readonly string[]): Promise<BackupState["stubs"]> {
    const { stores, dataFolders, snapshotStore: store } = this.options;
    const topicFolders = newTopics.flatMap((
      { name, topicId },
    ) => [`${dataFolders[0]}/${name}`, ...this.#otherFoldersOf(topicId)]);
    const snapshots = (await store.list()).filter(isListed);
    const snapshotFolders = snapshots.flatMap(({ id }) => dataFolders.map((folder) => store.folderOf(id, folder)));
    const readPaths = [
      ...snapshotFolders,
      ...await this.#deletedFolders(),
      ...topicFolders,
      ...suspects,
    ];
    const { urls, unreadable } = await this.withAllFolders(() =>
      stores.auditStubs({ dataFolders, readPaths, needsAllStores: true })
    );
    return { urls, unreadable };
  }

  /**
   * Copies the remote segments of snapshots and deleted topics into the repository at `url`, since no leader does that
   * for them. Includes unfinished snapshots, whose stubs would otherwise keep the former repository in use.
   */
  async move(url: string, progress: SharedProgress): Promise<void> {
    const { stores, dataFolders } = this.options;
    const snapshotFolders = dataFolders.map((folder) => `${folder}/${SNAPSHOTS_FOLDER}`);
    await stores.moveStubs(url, [...snapshotFolders, ...await this.#deletedFolders()], progress);
  }

  /**
   * Runs a search for stubs, and fails unless all data folders are usable before and after. An unmounted folder shows
   * no stubs, so the objects that its stubs refer to would seem unused.
   */
  async withAllFolders<T>(search: () => Promise<T>): Promise<T> {
    const { folders, dataFolders } = this.options;
    const requireAll = async () => {
      for (const path of dataFolders) {
        if (!await folders.isUsable(path)) throw new DiskError("not-found", "use data folder", path);
      }
    };
    await requireAll();
    const found = await search();
    await requireAll();
    return found;
  }

  /** Returns where the files of deleted topics may be. */
  async #deletedFolders(): Promise<string[]> {
    const { deleted } = this.options;
    return (await deleted.list()).flatMap((topic) => [deleted.folderOf(topic), ...this.#otherFoldersOf(topic.topicId)]);
  }

  #otherFoldersOf(topicId: string): string[] {
    return this.options.dataFolders.slice(1).map((folder) => `${folder}/${topicId}`);
  }
}
