/** All work with object stores. Arguments and results are plain data, so that the work can run on a helper thread. */

import { mapLimited } from "../../base/async/map_limited.ts";
import type { Clock, Random } from "../../base/clock.ts";
import { writeSynced } from "../../volume/disk/atomic_replace.ts";
import type { Disk } from "../../volume/disk/disk.ts";
import { compactJson } from "../../volume/disk/json_file.ts";
import { type Extent, readExtent } from "../../storage/remote/extent.ts";
import { fileStore } from "../../storage/remote/file_store.ts";
import { StoreError } from "../../storage/remote/object_store.ts";
import { RemoteReader } from "../../storage/remote/remote_reader.ts";
import { isStubName, type Stub } from "../../storage/remote/stub.ts";
import { Inventory, type Loss, referencesOfStubs, survey } from "./inventory.ts";
import { SharedProgress } from "./progress.ts";
import { type Backup, backupKey, Repository, REQUESTS_AT_ONCE, type TreeNode } from "./repository.ts";
import { type Source, Upload } from "./upload.ts";

const READ_BACK_AT_ONCE = 2;

/** How stores are reached. */
export interface StoreAccess {
  /** The variables of AWS's tools. */
  readonly environment: Readonly<Record<string, string>>;
  readonly timeoutMs: number;
}

interface Machine {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
}

/** A folder or file in a backup. */
export interface BackupPath {
  /** The repository. */
  readonly url: string;
  readonly root: TreeNode;
  readonly path: string;
}

/** The public methods of {@link StoreWork}, on whichever thread. */
export type Stores = Pick<StoreWork, keyof StoreWork>;

/** Every method throws `StoreError`, or `DiskError` for the volume. */
export class StoreWork {
  readonly #repositories = new Map<string, Promise<Repository>>();
  /** What failed uploads have stored since the sweep at `sweptMs`. Later sweeps may delete those objects. */
  #unfinished = { sweptMs: -1, extents: new Map<string, Extent[]>() };
  /** The keys of objects that could not be read back. */
  readonly #suspects = new Set<string>();
  #lastRoot = "";

  constructor(private readonly machine: Machine, private readonly access: StoreAccess) {}

  async extent(url: string, extent: Extent): Promise<Uint8Array> {
    return await readExtent((await this.#open(url)).store, extent);
  }

  /** Verifies a segment. Begins where an earlier attempt has failed, so that each new attempt costs one request. */
  async readBack({ url, extents }: Stub): Promise<void> {
    const read = async (extent: Extent) => {
      this.#suspects.add(extent.key);
      await this.extent(url, extent);
      this.#suspects.delete(extent.key);
    };
    for (const extent of extents) if (this.#suspects.has(extent.key)) await read(extent);
    await mapLimited(extents, READ_BACK_AT_ONCE, read);
  }

  /** Returns the names directly below a URL. */
  async names(url: string): Promise<string[]> {
    return await (await this.#open(url)).store.list("");
  }

  async ids(url: string): Promise<string[]> {
    return await (await this.#open(url)).ids();
  }

  async backup(url: string, id: string): Promise<Backup> {
    return await (await this.#open(url)).backup(backupKey(id));
  }

  /** Durably writes a backup or a pin, and reads it back. */
  async publish(url: string, key: string, backup: Backup): Promise<void> {
    const repository = await this.#open(url);
    await repository.store.put(key, compactJson(backup));
    await repository.backup(key);
  }

  /** Durably writes an empty object. */
  async touch(url: string, key: string): Promise<void> {
    await (await this.#open(url)).store.put(key, new Uint8Array(0));
  }

  async delete(url: string, keys: readonly string[]): Promise<void> {
    const { store } = await this.#open(url);
    await mapLimited(keys, REQUESTS_AT_ONCE, (key) => store.delete(key));
  }

  /** See {@link Upload}. */
  async upload(
    url: string,
    sources: readonly Source[],
    { previous, lost, sweptMs }: { previous: TreeNode | undefined; lost: readonly string[]; sweptMs: number },
    { cells }: SharedProgress,
  ) {
    if (this.#unfinished.sweptMs !== sweptMs) this.#unfinished = { sweptMs, extents: new Map() };
    const remote = new RemoteReader(this.machine.clock, (url, extent) => this.extent(url, extent));
    const upload = new Upload({
      ...{ ...this.machine, repository: await this.#open(url, previous), remote, progress: new SharedProgress(cells) },
      lost: new Set(lost),
      unfinished: this.#unfinished.extents,
    });
    const root = await upload.run(sources, previous).finally(() => remote.clear());
    return { root, isChanged: root !== previous, bytes: upload.segmentBytes, lost: [...upload.stillLost] };
  }

  async verify(url: string, id: string, { cells }: SharedProgress): Promise<Loss[]> {
    const { store } = await this.#open(url);
    return await new Inventory(new Repository(store), new SharedProgress(cells)).verify(backupKey(id));
  }

  /** See {@link survey}. Also returns the repositories that stubs lead to. Without a URL, only those are found. */
  async survey(url: string | null, ids: readonly string[], dataFolders: readonly string[], { cells }: SharedProgress) {
    const { keys: keysOfStubs, urls } = await referencesOfStubs(this.machine.disk, dataFolders);
    if (url === null) return { unused: [], lost: [], urls };
    return { ...await survey((await this.#open(url)).store, { ids, keysOfStubs }, new SharedProgress(cells)), urls };
  }

  /** Returns a file's content. */
  async read(at: BackupPath): Promise<Uint8Array> {
    return await (await this.#open(at.url)).content(await this.#require(at));
  }

  /** Returns the bytes of each segment in a partition's folder, by the name of its stub. */
  async segmentSizes({ url, root, path }: BackupPath): Promise<Map<string, number>> {
    const repository = await this.#open(url, root);
    const folder = await repository.find(root, path);
    const stubs = folder && (await repository.tree(folder)).filter(({ name }) => isStubName(name));
    return new Map(stubs?.map(({ name, source }) => [name, source!.size]));
  }

  async stub({ url, root, path }: BackupPath): Promise<Stub | undefined> {
    const repository = await this.#open(url, root);
    const node = await repository.find(root, path);
    return node && await repository.stub(node);
  }

  /**
   * Writes a folder's content, with stubs for the segments, into the existing `target`. Durable when it resolves.
   * @param options `except` names a file to leave out; with `isPrivate`, only the owner may read the files
   */
  async download(at: BackupPath, target: string, { except = "", isPrivate = false }): Promise<void> {
    const { disk } = this.machine;
    const repository = await this.#open(at.url);
    const folders: string[] = [];
    await repository.walk(await this.#require(at), async (node, below) => {
      const path = target + below;
      if (node.isTree) {
        folders.push(path);
        if (below !== "") await disk.makeFolder(path, { parents: false });
        return;
      }
      if (node.name === except) return;
      const bytes = isStubName(node.name) ? compactJson(await repository.stub(node)) : await repository.content(node);
      await writeSynced(disk, path, { path, bytes, isPrivate });
    });
    await mapLimited(folders, REQUESTS_AT_ONCE, (folder) => disk.syncFolder(folder));
  }

  async #require({ url, root, path }: BackupPath): Promise<TreeNode> {
    const node = await (await this.#open(url)).find(root, path);
    if (node === undefined) throw new StoreError("damaged", url, `the backup lacks ${path}`);
    return node;
  }

  /** @param latest the root of the cluster's latest backup. The cache forgets what only earlier backups have needed. */
  async #open(url: string, latest?: TreeNode): Promise<Repository> {
    if (!this.#repositories.has(url)) this.#repositories.set(url, this.#connect(url));
    const repository = await this.#repositories.get(url)!;
    if (latest !== undefined && latest.hash !== this.#lastRoot) {
      this.#lastRoot = latest.hash;
      repository.age();
    }
    return repository;
  }

  async #connect(url: string): Promise<Repository> {
    const { machine: { disk, clock }, access: { environment, timeoutMs } } = this;
    if (url.startsWith("file:")) return new Repository(fileStore(url, disk, { clock, timeoutMs }));
    const { s3Store } = await import("../../storage/remote/s3_store.ts");
    return new Repository(await s3Store(url, environment, { clock, timeoutMs }));
  }
}
