/**
 * Changes a node's WAL folder; `wal_files.ts` has its layout.
 *
 * Invariants:
 * - Batches are dropped only when no takeover needs them, never because of their age. The commit tables of a set stay
 *   while any partition may need the set, because they show which records are lost after damage.
 * - A manifest is removed only after `emptied.json` has its WAL's id. A partition that nobody opens keeps its pointer,
 *   and only these files tell an emptied WAL from a lost one.
 * - A file is reused only after its set has durably left the manifest, and only by the session that has written it.
 * - All changes pass through the fence, whose epoch is that of the session.
 */

import { Buffer } from "node:buffer";
import { mapLimited } from "../../base/async/map_limited.ts";
import { Mutex } from "../../base/async/mutex.ts";
import { settleAll } from "../../base/async/settle_all.ts";
import { neededWals, partitionStateOf } from "../../partition_state.ts";
import { folderOf } from "../../volume/disk/atomic_replace.ts";
import { DiskError, ignoreDiskError, ignoreNotFound, type ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";
import { Fence, type TemporaryPath } from "../../volume/fence.ts";
import { DELETED_FOLDER } from "../../volume/layout.ts";
import { topicFolders } from "../../volume/own_entries.ts";
import type { Platform } from "../../volume/platform.ts";
import { isFormat2File, sweepFormat2Files } from "../migrations/format_2_wal.ts";
import type { HandleBudget } from "../segment/handle_budget.ts";
import { SegmentFile } from "../segment/segment_file.ts";
import { LANES } from "./commit_table.ts";
import {
  allFilesOf,
  emptiedFile,
  type EntriesNeeded,
  manifestFile,
  manifestNameOf,
  readEmptied,
  readSet,
  readWalFolder,
  scanWalFile,
  type SetContents,
  setsOf,
  type WalFile,
  walFileName,
  walFolderOf,
  type WalListing,
  type WalManifest,
} from "./wal_files.ts";

const WAL_ROLE = "wal";
export const ASKED_AT_ONCE = 8;
/** This many empty manifests are replaced by their ids in one write. */
const MAX_EMPTY_MANIFESTS = 16;
const KEPT_WAL_IDS = 10_000;

/** A file of a new set. */
export interface LaneFile {
  readonly handle: SegmentFile;
  /** Includes the bytes of an earlier set, and the zeros that were written ahead. */
  sizeBytes: number;
}

/** What a sweep has read of a file set, cached so that later sweeps need not read the set again. */
interface KeptSet extends SetContents {
  /** The sorted names of the files that were read, joined by commas. The set is read again if they change. */
  names: string;
  readonly unneededIds: Set<number>;
}

/** A node's WAL folder, for its owner. Changes are durable when they resolve, and throw {@link DiskError}. */
export class WalFolder implements AsyncDisposable {
  readonly #changing = new Mutex();
  readonly #sweeping = new Mutex();
  /** The cached contents of the file sets, by WAL id and sequence number. */
  readonly #kept = new Map<string, KeptSet>();

  /** The manifests of the other sessions, as the last sweep has read them. */
  #others: WalManifest[] = [];
  /** The files that the next set takes over. Readers ignore their names, and the folder's next owner removes them. */
  readonly #spares: TemporaryPath[] = [];

  /** @param own the manifest of this session's WAL; null for the folder of another node */
  private constructor(readonly fence: Fence, private readonly own: WalManifest | null) {}

  /**
   * Creates the folder if needed, and fences off its former owners, whose epochs are at most `brokerEpoch`.
   * @param walId the id of this session's WAL; absent if the session only sweeps the folder of another node
   */
  static async acquire(
    { disk }: Platform,
    folder: string,
    brokerEpoch: number,
    walId?: string,
  ): Promise<WalFolder> {
    for (const path of [folderOf(folder), folder]) {
      // Do not create parent folders: a data folder that is missing, perhaps unmounted, must not be recreated empty.
      await disk.makeFolder(path, { parents: false }).catch((error) => {
        if (!(error instanceof DiskError && error.kind === "exists")) throw error;
      });
      await disk.syncFolder(folderOf(path));
    }
    const fence = await Fence.acquire(disk, folder, { role: WAL_ROLE, epoch: brokerEpoch });
    return new WalFolder(
      fence,
      walId ? { name: manifestNameOf(walId), folderId: walId, brokerEpoch, files: [] } : null,
    );
  }

  /** Adds a set to this session's WAL, from the spare files or from new ones. Returns the open files by lane. */
  create(sequence: number, budget: HandleBudget): Promise<LaneFile[]> {
    const { fence } = this;
    const own = this.own!;
    const set = Array.from({ length: LANES }, (_, lane) => ({ walId: own.folderId, sequence, lane, version: 0 }));
    const handles = set.map((file) => new SegmentFile(fence, budget, this.pathOf(file), "write"));
    return this.#changing.run(async () => {
      const reused = this.#spares.map((temporary, lane) => ({ temporary, path: handles[lane].path }));
      const fresh = handles.slice(reused.length);
      try {
        return await fence.stage(fresh, async (install) => {
          await settleAll([...fresh.map(install), ...reused.length > 0 ? [fence.install(reused)] : []]);
          this.#spares.length = 0;
          await fence.sync();
          await this.#save(own, [...own.files, ...set]);
          return await settleAll(
            handles.map(async (handle) => ({ handle, sizeBytes: fresh.includes(handle) ? 0 : await handle.size() })),
          );
        });
      } catch (error) {
        await Promise.all([...handles.map((handle) => handle.close()), this.#discardSpares()]);
        throw error;
      }
    });
  }

  /**
   * Removes a file set of this session's WAL. No log may need the set's entries any more.
   * @param isReusable whether to keep its files for the next set
   */
  remove(sequence: number, isReusable = false): Promise<void> {
    const files = () => this.own!.files.filter((file) => file.sequence === sequence);
    return this.#changing.run(() => this.#replace(files(), [], isReusable && this.#spares.length === 0));
  }

  /** Frees the space of the files that were kept for the next set. Never rejects. */
  dropSpares(): Promise<void> {
    return this.#changing.run(() => this.#discardSpares());
  }

  async #discardSpares(): Promise<void> {
    for (const temporary of this.#spares.splice(0)) await this.fence.discard(temporary);
  }

  /**
   * Drops the entries that are not needed from the chosen sets, which must get no more commits.
   * @returns whether any of those sets stays
   */
  sweep(isChosen: (file: WalFile) => boolean, areNeeded: EntriesNeeded): Promise<boolean> {
    return this.#sweeping.run(async () => {
      const staying = new Map<string, KeptSet>();
      const listing = await readWalFolder(this.fence.disk, this.fence.folder);
      for (const set of this.#setsIn(listing).filter(([file]) => isChosen(file))) {
        const [{ walId, sequence }] = set;
        const kept = await this.#read(set);
        // Set 9 repeats the last commit table of set 8. If a crash kept that table out of set 8, then set 9 has the
        // only proof that the last commits of set 8 were durable, and must stay as long as set 8.
        const closesFormer = staying.get(`${walId}-${sequence - 1}`)?.isClosed === false;
        if (await this.#isNeeded(set, kept, areNeeded) || closesFormer) {
          staying.set(keyOf(set), kept);
          await this.#dropUnneeded(set, kept);
        } else {
          await this.#changing.run(() => this.#replace(set, []));
        }
      }
      if (listing.unread.size >= MAX_EMPTY_MANIFESTS) await this.#removeOldManifests(listing.unread);
      const hasFormat2 = listing.names.some(isFormat2File) &&
        await sweepFormat2Files(this.fence, areNeeded, (walId) => this.#isPointedTo(walId));
      return staying.size > 0 || hasFormat2;
    });
  }

  pathOf(file: WalFile): string {
    return `${this.fence.folder}/${walFileName(file)}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#discardSpares();
    await this.fence.release();
  }

  async #read(set: readonly WalFile[]): Promise<KeptSet> {
    const names = set.map(walFileName).sort().join();
    const known = this.#kept.get(keyOf(set));
    if (known?.names === names) return known;
    const contents = await readSet(this.fence.disk, this.fence.folder, set);
    await this.fence.check();
    const kept = { ...contents, names, unneededIds: known?.unneededIds ?? new Set<number>() };
    this.#kept.set(keyOf(set), kept);
    return kept;
  }

  async #isNeeded(set: readonly WalFile[], kept: KeptSet, areNeeded: EntriesNeeded) {
    const [{ walId, sequence }] = set;
    let isNeeded = false;
    await mapLimited([...kept.labels], ASKED_AT_ONCE, async ([logId, label]) => {
      if (label === null || kept.unneededIds.has(logId)) return;
      if (await areNeeded({ ...label, walId, logId, sequence })) isNeeded = true;
      else kept.unneededIds.add(logId);
    });
    return isNeeded || (kept.hasUnknownLogs && await this.#isPointedTo(walId));
  }

  #isPointedTo(walId: string): Promise<boolean> {
    return isPointedTo(this.fence.disk, folderOf(folderOf(this.fence.folder)), walId);
  }

  /** Rewrites WAL files without the batches that no log needs any more. */
  async #dropUnneeded(set: readonly WalFile[], { logsIn, unneededIds }: KeptSet): Promise<void> {
    const { disk, folder } = this.fence;
    let version = Math.max(...set.map(({ version }) => version));
    for (const file of set) {
      if (logsIn.get(walFileName(file))?.isDisjointFrom(unneededIds) ?? true) continue;
      const kept: Uint8Array[] = [];
      await scanWalFile(disk, { folder, file }, ({ logId, isTable, bytes }) => {
        if (bytes !== null && (isTable || !unneededIds.has(logId))) kept.push(bytes.slice());
      });
      const next = { ...file, version: ++version };
      await this.#changing.run(async () => {
        await this.fence.replace([{ path: this.pathOf(next), bytes: Buffer.concat(kept) }]);
        await this.#replace([file], [next]);
      });
    }
  }

  /** Returns all file sets, even those in no manifest, which a crash has left or an operator has restored. */
  #setsIn({ manifests, found }: WalListing): WalFile[][] {
    this.#others = manifests.filter(({ name }) => name !== this.own?.name);
    return setsOf(allFilesOf({ manifests: this.#manifests, found }));
  }

  async #removeOldManifests(names: ReadonlySet<string>): Promise<void> {
    const { fence, fence: { disk, folder } } = this;
    const read = await Array.fromAsync(names, (name) => manifestFile(disk, folder, name).read());
    const emptied = read.flatMap(({ value }) => value?.files.length === 0 ? value : []);
    const old = emptied.sort((a, b) => a.brokerEpoch - b.brokerEpoch);
    const ids = old.map(({ folderId }) => folderId).filter((id) => id !== this.own?.folderId);
    const walIds = [...await readEmptied(disk, folder), ...ids].slice(-KEPT_WAL_IDS);
    await emptiedFile(disk, folder).write(fence, { walIds });
    await fence.remove(ids.flatMap((id) => manifestFile(disk, folder, manifestNameOf(id)).paths));
  }

  get #manifests(): WalManifest[] {
    return this.own ? [this.own, ...this.#others] : this.#others;
  }

  /**
   * Replaces `files` in their manifest, and then removes them. Writes the manifest even if it no longer lists them,
   * because the write that took them out may not have been durable.
   */
  async #replace(files: readonly WalFile[], replacement: readonly WalFile[], keeps = false): Promise<void> {
    if (files.length === 0) return;
    const [{ walId }] = files;
    const names = new Set(files.map(walFileName));
    const manifest = this.#manifests.find(({ name }) => name === manifestNameOf(walId));
    if (replacement.length === 0) this.#kept.delete(keyOf(files));
    if (manifest !== undefined) {
      await this.#save(manifest, manifest.files.flatMap((file) => names.has(walFileName(file)) ? replacement : file));
    }
    const paths = files.map((file) => this.pathOf(file));
    await (keeps ? settleAll(paths.map((path) => this.#keepAsSpare(path))) : this.fence.remove(paths));
    await this.fence.sync();
  }

  async #keepAsSpare(path: string): Promise<void> {
    const temporary = this.fence.temporaryFor(path);
    await this.fence.move(path, temporary).then(() => this.#spares.push(temporary), ignoreNotFound);
  }

  async #save(manifest: WalManifest, files: WalFile[]): Promise<void> {
    const { fence } = this;
    const { name, ...stored } = manifest;
    await manifestFile(fence.disk, fence.folder, name).write(fence, { ...stored, files });
    manifest.files = files;
  }
}

/** Returns the broker epoch of the fence in a node's WAL folder; 0 without a fence, or if the listing fails. */
export async function walOwnerEpoch(disk: ReadOnlyDisk, dataFolder: string, nodeId: number): Promise<number> {
  const entries = await disk.list(walFolderOf(dataFolder, nodeId)).catch(ignoreDiskError);
  return Fence.ownerEpoch(entries ?? [], WAL_ROLE) ?? 0;
}

function keyOf([{ walId, sequence }]: readonly WalFile[]): string {
  return `${walId}-${sequence}`;
}

/** Returns whether any partition in a data folder needs a WAL. Lists every partition, so use only after damage. */
async function isPointedTo(disk: ReadOnlyDisk, dataFolder: string, walId: string): Promise<boolean> {
  const foldersIn = async (folder: string) =>
    (await listIfExists(disk, folder)).filter(({ isFolder }) => isFolder).map(({ name }) => `${folder}/${name}`);
  // Deleting a topic moves it into `DELETED_FOLDER`. Search there last, so that a topic moved meanwhile is found.
  const present = async () => (await topicFolders(disk, dataFolder)).map((name) => `${dataFolder}/${name}`);
  for (const topics of [present, () => foldersIn(`${dataFolder}/${DELETED_FOLDER}`)]) {
    for (const topic of await topics()) {
      for (const partition of await foldersIn(topic)) {
        const state = partitionStateOf((await listIfExists(disk, partition)).map(({ name }) => ({ name, size: 0 })));
        if (neededWals(state).some((pointer) => pointer.walId === walId)) return true;
      }
    }
  }
  return false;
}
