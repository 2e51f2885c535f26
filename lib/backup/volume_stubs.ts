/**
 * Finds, checks and redirects the stubs of partitions, snapshots and deleted topics. A *stub* is a `.remote` file on
 * the volume that stands in for a segment whose bytes are only in an object store.
 */

import { mapLimited } from "../base/async/map_limited.ts";
import { type Extent, readExtent } from "../storage/remote/extent.ts";
import { ignoreLastingFailure, ignoreLost } from "../storage/remote/object_store.ts";
import { type Stub, stubFile } from "../storage/remote/stub.ts";
import { folderOf } from "../volume/disk/atomic_replace.ts";
import { type Disk, type Entry, ignoreGone, type ReadOnlyDisk } from "../volume/disk/disk.ts";
import { Fence } from "../volume/fence.ts";
import { ownEntries } from "../volume/own_entries.ts";
import type { Repository } from "./repository/repository.ts";
import type { Upload } from "./repository/upload.ts";

const READ_AT_ONCE = 4;

export interface FoundStub {
  readonly path: string;
  /** Undefined if the file is damaged. */
  readonly stub: Stub | undefined;
}

export interface StubAudit {
  /** The URLs of the backup repositories that the stubs point to. */
  readonly urls: string[];
  /** The paths of the stubs whose records cannot be read. */
  readonly unreadable: string[];
  /** The objects of stubs that their store does not list, each as `<repository>/<key>`. */
  readonly missing: string[];
}

/** Returns the stubs in these data folders. @throws {DiskError} also if one of the folders is missing */
export function findAllStubs(disk: ReadOnlyDisk, dataFolders: readonly string[]): Promise<FoundStub[]> {
  return findStubs(disk, dataFolders, async (folder) => await ownEntries(disk, folder, await disk.list(folder)));
}

/**
 * Returns the stubs below these folders.
 * @param list returns the entries to search in one of `folders`
 * @throws {DiskError} also if one of the folders is missing
 */
export async function findStubs(
  disk: ReadOnlyDisk,
  folders: readonly string[],
  list = (folder: string): Promise<readonly Entry[]> => disk.list(folder),
): Promise<FoundStub[]> {
  const found: FoundStub[] = [];
  const visit = async (folder: string, entries: readonly Entry[]): Promise<void> => {
    for (const { name, isFolder } of entries) {
      const path = `${folder}/${name}`;
      if (isFolder) await visit(path, await disk.list(path).catch(ignoreGone) ?? []);
      const content = !isFolder && name.endsWith(".remote") && await stubFile(disk, path).read().catch(ignoreGone);
      if (content && content.kind !== "missing") found.push({ path, stub: content.value });
    }
  };
  for (const folder of folders) await visit(folder, await list(folder));
  return found;
}

/**
 * Checks that the object stores list the objects of these stubs. If a store cannot be listed, its stubs count as
 * unreadable, but their objects do not count as missing. With `needsAllStores`, that failure is thrown instead.
 * @param isRead whether to read a stub's records too
 */
export async function auditStubs(
  found: readonly FoundStub[],
  open: (url: string) => Promise<Repository>,
  isRead: (path: string) => boolean,
  needsAllStores = false,
): Promise<StubAudit> {
  const audit: StubAudit = {
    urls: [],
    missing: [],
    unreadable: found.filter(({ stub }) => !stub).map(({ path }) => path),
  };
  for (const [url, some] of Map.groupBy(found.filter(({ stub }) => stub), ({ stub }) => stub!.url)) {
    const repository = await open(url);
    const listed = await repository.objects().catch(needsAllStores ? undefined : ignoreLastingFailure);
    // Read each extent only once, since snapshots share most of their stubs.
    const reads = new Map<string, Promise<boolean>>();
    const canRead = (extent: Extent) => {
      const id = `${extent.key} ${extent.position}`;
      if (!reads.has(id)) reads.set(id, readExtent(repository.store, extent).catch(ignoreLost).then(Boolean));
      return reads.get(id)!;
    };
    audit.urls.push(url);
    for (const { path, stub } of some) {
      const missing = stub!.extents.filter(({ key }) => !listed?.has(key));
      if (listed) audit.missing.push(...missing.map(({ key }) => `${url}/${key}`));
      const isWhole = missing.length === 0 &&
        (!isRead(path) || (await mapLimited(stub!.extents, READ_AT_ONCE, canRead)).every(Boolean));
      if (!isWhole) audit.unreadable.push(path);
    }
  }
  return audit;
}

/**
 * Copies the records of stubs into the repository at `url`, and then points the stubs there. A crash leaves each stub
 * old or new. Only for folders that no leader serves. A stub whose records cannot all be read stays as it is.
 * @throws {DiskError}
 */
export async function moveStubs(disk: Disk, upload: Upload, url: string, found: readonly FoundStub[]): Promise<void> {
  const foreign = found.filter(({ stub }) => stub && stub.url !== url);
  /** The copies made so far, by the original's first extent. Snapshots share most stubs, which are copied only once. */
  const copies = new Map<string, Extent[]>();
  const moveIn = async (folder: string, some: readonly FoundStub[]) => {
    // A deposed backup leader must not point a stub to objects that a garbage collection has deleted since.
    await using fence = await Fence.acquire(disk, folder, { role: "backup", epoch: 0 });
    const moved = [];
    for (const { path } of some) {
      const { value: stub } = await stubFile(disk, path).read();
      if (stub === undefined || stub.url === url) continue;
      const id = JSON.stringify(stub.extents[0]);
      const extents: Extent[] = [];
      if ((await upload.copy(stub, copies.get(id) ?? [], extents)).length > 0) continue;
      copies.set(id, extents);
      moved.push({ path, stub: { ...stub, url, extents } });
    }
    await upload.flush();
    for (const { path, stub } of moved) {
      await upload.readBack(stub.extents);
      await stubFile(disk, path).write(fence, stub);
    }
  };
  for (const [folder, some] of Map.groupBy(foreign, ({ path }) => folderOf(path))) {
    await moveIn(folder, some).catch(ignoreGone);
  }
}
