/** Finds out which objects are in use, to verify those or to delete the others. */

import { mapLimited } from "../../base/async/map_limited.ts";
import { type Entry, ignoreGone, type ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { type Extent, lengthOf, readExtent } from "../../storage/remote/extent.ts";
import { isLost, type ObjectStore } from "../../storage/remote/object_store.ts";
import { isStubName, readStub } from "../../storage/remote/stub.ts";
import { SharedProgress } from "./progress.ts";
import { backupKey, locationOf, PINS_ALL, Repository } from "./repository.ts";

const VERIFIED_AT_ONCE = 4;

/** An object that is missing or damaged. */
export interface Loss {
  readonly key: string;
  readonly problem: string;
  /** The files and folders of the backup that have bytes in the object. */
  readonly paths: string[];
}

/** The extents that some backups refer to. Methods throw `StoreError` if the store is unavailable. */
export class Inventory {
  /** By key. */
  readonly losses = new Map<string, Loss>();
  readonly #seen = new Set<string>();

  /** @param repository a new one: its cache would hide losses */
  constructor(private readonly repository: Repository, private readonly progress: SharedProgress) {}

  /** Returns the extents of the backup or pin at `key`, without those below nodes that an earlier call has seen. */
  async add(key: string): Promise<{ readonly extent: Extent; readonly path: string }[]> {
    const { repository } = this;
    const found: { extent: Extent; path: string }[] = [];
    const backup = await repository.backup(key).catch((error) => this.#note(error, "/"));
    if (backup === undefined) return found;
    await repository.walk(backup.root, async (node, path) => {
      this.progress.advance(0);
      if (this.#seen.has(locationOf(node))) return false;
      this.#seen.add(locationOf(node));
      try {
        if (node.isTree) await repository.tree(node);
        const records = isStubName(node.name) ? (await repository.stub(node)).extents : [];
        for (const extent of [...node.extents, ...records]) found.push({ extent, path });
      } catch (error) {
        return this.#note(error, path || "/") ?? false;
      }
    });
    repository.age();
    return found;
  }

  /** Reads every byte of a backup. */
  async verify(key: string): Promise<Loss[]> {
    const found = await this.add(key);
    this.progress.expect(lengthOf(found.map(({ extent }) => extent)));
    await mapLimited(found, VERIFIED_AT_ONCE, async ({ extent, path }) => {
      await readExtent(this.repository.store, extent).catch((error) => this.#note(error, path));
      this.progress.advance(extent.length);
    });
    return [...this.losses.values()];
  }

  #note(error: unknown, path: string): undefined {
    if (!isLost(error)) throw error;
    const key = error.path.slice(this.repository.store.url.length + 1);
    if (!this.losses.has(key)) this.losses.set(key, { key, problem: error.problem, paths: [] });
    this.losses.get(key)!.paths.push(path);
  }
}

/** What a sweep has found. */
export interface Survey {
  /** The keys of the data objects that nothing refers to; null if a list of references is lost. */
  readonly unused: string[] | null;
  /** The keys of objects that are referred to, but missing or unreadable. */
  readonly lost: string[];
  /** The key of a pin that keeps every object. */
  readonly pinOfAll?: string | undefined;
}

/**
 * Compares a repository's objects with what its backups and pins, and the stubs on the volume, refer to.
 * @param ids the backups that must exist, whatever the store lists
 * @throws {StoreError}
 */
export async function survey(
  store: ObjectStore,
  { ids, keysOfStubs }: { readonly ids: readonly string[]; readonly keysOfStubs: ReadonlySet<string> },
  progress: SharedProgress,
): Promise<Survey> {
  const repository = new Repository(store);
  const inventory = new Inventory(repository, progress);
  const backups = [...new Set([...ids, ...await repository.ids()])].map(backupKey);
  // Listed second: a restore writes its pin before the backup expires.
  const listed = (await store.list("pins/")).map((name) => `pins/${name}`);
  const [pins, pinOfAll] = [
    listed.filter((key) => key.endsWith(".json")),
    listed.find((key) => key.endsWith(PINS_ALL)),
  ];
  const used = new Set<string>();
  for (const key of [...backups, ...pins]) for (const { extent } of await inventory.add(key)) used.add(extent.key);
  const present = new Set((await store.list("data/")).map((name) => `data/${name}`));
  return {
    unused: inventory.losses.size > 0 ? null : pinOfAll ? [] : [...present.difference(used).difference(keysOfStubs)],
    pinOfAll,
    lost: [...inventory.losses.keys(), ...used.difference(present)],
  };
}

/**
 * Returns what the stubs in these folders refer to: those of partitions, snapshots and deleted topics.
 * @throws {DiskError} also for a damaged stub
 */
export async function referencesOfStubs(disk: ReadOnlyDisk, dataFolders: readonly string[]) {
  const [keys, urls] = [new Set<string>(), new Set<string>()];
  const visit = async (folder: string, entries: readonly Entry[]): Promise<void> => {
    for (const { name, isFolder } of entries) {
      const path = `${folder}/${name}`;
      if (isFolder) {
        await visit(path, await disk.list(path).catch(ignoreGone) ?? []);
      }
      const stub = !isFolder && name.endsWith(".remote") && await readStub(disk, path).catch(ignoreGone);
      if (!stub) continue;
      urls.add(stub.url);
      for (const { key } of stub.extents) keys.add(key);
    }
  };
  for (const folder of dataFolders) await visit(folder, await disk.list(folder));
  return { keys, urls };
}
