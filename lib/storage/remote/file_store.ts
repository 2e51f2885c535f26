/** An object store in a folder, for `file://` URLs. Only the owner may read the files: backups hold password hashes. */

import { fileURLToPath } from "node:url";
import { folderOf, replaceFiles } from "../../volume/disk/atomic_replace.ts";
import { readAt } from "../../volume/disk/copy_file.ts";
import { type Disk, ignoreNotFound } from "../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";
import { exists } from "../../volume/disk/exists.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";
import { type ByteRange, type Deadline, type ObjectStore, StoreError, withDeadline } from "./object_store.ts";

/** The folder is created with the first object. Its parent never is: a missing parent is a volume that is not mounted. */
export function fileStore(url: string, disk: Disk, deadline: Deadline): ObjectStore {
  const root = fileURLToPath(url).replaceAll("\\", "/");
  const request = <T>(key: string, run: (path: string) => Promise<T>) =>
    withDeadline(deadline, `${url}/${key}`, () => run(`${root}/${key}`));
  const durableFolders = new Set<string>();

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

  return {
    url,
    put: (key, bytes) =>
      request(key, async (path) => {
        await makeFolders(folderOf(path));
        await replaceFiles(disk, [{ path, bytes, isPrivate: true }]);
      }),
    get: (key, range) =>
      request(key, async (path) => {
        const bytes = await (range ? readRange(path, range) : disk.readFile(path)).catch(ignoreNotFound);
        if (bytes) return bytes;
        await disk.stat(folderOf(root));
        throw new StoreError("missing", `${url}/${key}`);
      }),
    list: (folder) =>
      request(folder, async (path) => (await listIfExists(disk, path.slice(0, -1))).map(({ name }) => name)),
    delete: (key) =>
      request(key, (path) => disk.remove(path).then(() => disk.syncFolder(folderOf(path)), ignoreNotFound)),
  };
}
