/** An object store in a folder, for `file://` URLs. Only the owner may read the files: backups hold password hashes. */

import { folderOf, replaceFiles } from "../../volume/disk/atomic_replace.ts";
import { readAt } from "../../volume/disk/copy_file.ts";
import { type Disk, DiskError, ignoreNotFound } from "../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";
import { exists } from "../../volume/disk/exists.ts";
import { folderOfUrl } from "../../volume/disk/file_url.ts";
import {
  type ByteRange,
  type Deadline,
  LostObjectError,
  type ObjectStore,
  StoreError,
  withDeadline,
} from "./object_store.ts";

/** The folder is created with the first object, but never its parent: a missing parent means an unmounted volume. */
export function fileStore(url: string, disk: Disk, deadline: Deadline): ObjectStore {
  const root = folderOfUrl(url);
  const request = <T>(key: string, run: (path: string) => Promise<T>) =>
    withDeadline(deadline, `${url}/${key}`, () =>
      run(`${root}/${key}`).catch((error) => {
        const isUnmounted = error instanceof DiskError && error.kind === "not-found" && root.startsWith(error.path);
        if (!isUnmounted) throw error;
        throw new StoreError("unavailable", url, `the folder ${error.path} does not exist; create it, or mount it`);
      }));
  const durableFolders = new Set<string>();

  /** Runs `operation`. After ENOENT, which an NFS client may have cached, refreshes the parent folders and retries. */
  async function bypassingCache<T>(path: string, operation: () => Promise<T>): Promise<T> {
    try {
      return await operation();
    } catch (error) {
      ignoreNotFound(error);
      if (path === folderOf(root)) throw error;
    }
    const parent = folderOf(path);
    await bypassingCache(parent, () => disk.refresh(parent));
    return await operation();
  }

  async function makeFolders(folder: string): Promise<void> {
    if (durableFolders.has(folder) && await exists(disk, folder)) return;
    await disk.stat(folderOf(root));
    for (const path of [root, folder]) await makeDurableFolder(disk, path);
    durableFolders.add(folder);
  }

  async function readRange(path: string, { position, length }: ByteRange): Promise<Uint8Array> {
    const bytes = new Uint8Array(length);
    return bytes.subarray(0, await readAt(disk, path, position, bytes));
  }

  async function create(path: string, bytes: Uint8Array): Promise<boolean> {
    // An earlier `put` has always created the root folder. If it is missing, the volume is not mounted, so fail.
    await bypassingCache(root, () => disk.stat(root));
    await makeFolders(folderOf(path));
    let isNew = true;
    const rename = async (temporary: string) => {
      try {
        await disk.link(temporary, path);
      } catch (error) {
        isNew = !(error instanceof DiskError && error.kind === "exists");
        // A volume without hard links has no conditional writes.
        if (error instanceof DiskError && error.kind === "permission") return await disk.rename(temporary, path);
        if (isNew) throw error;
      }
      await disk.remove(temporary);
    };
    await replaceFiles(disk, [{ path, bytes, isPrivate: true }], undefined, { rename });
    return isNew;
  }

  return {
    url,
    create: (key, bytes) => request(key, (path) => create(path, bytes)),
    put: (key, bytes) =>
      request(key, async (path) => {
        await makeFolders(folderOf(path));
        await replaceFiles(disk, [{ path, bytes, isPrivate: true }]);
      }),
    get: (key, range) =>
      request(key, async (path) => {
        const read = () => range ? readRange(path, range) : disk.readFile(path);
        const bytes = await bypassingCache(path, read).catch(ignoreNotFound);
        if (bytes) return bytes;
        await disk.stat(folderOf(root));
        throw new LostObjectError("missing", `${url}/${key}`);
      }),
    list: (folder, after = "") =>
      request(folder, async (prefix) => {
        const path = prefix.slice(0, -1);
        const entries = await bypassingCache(path, () => disk.list(path)).catch(ignoreNotFound) ?? [];
        return entries.map(({ name }) => name).filter((name) => name > after);
      }),
    delete: (key) =>
      request(
        key,
        (path) =>
          bypassingCache(path, () => disk.remove(path)).then(() => disk.syncFolder(folderOf(path)), ignoreNotFound),
      ),
  };
}
