/** The small files of `__cluster` that belong to a snapshot: those that describe neither running processes nor this volume. */

import type { Disk } from "../../volume/disk/disk.ts";
import { folderOf, type Replacement, writeSynced } from "../../volume/disk/atomic_replace.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";
import { mapLimited } from "../../base/async/map_limited.ts";

/** The names to take, by folder. With its witness, a state file that is lost also counts as lost in the copy. */
const TAKEN: Readonly<Record<string, RegExp>> = {
  "__cluster": /^(acls|balance|credentials|secret|tokens)\.json(\.copy)?$/,
  "__cluster/configs": /^[^.]/,
  "__cluster/producer_ids": /^[^.]/,
  "__cluster/secure": /^ca\.(pem|crt)$/,
  "__cluster/witnesses": /^[^.].*\.json$/,
};

/** Reads the files. Their paths are relative to the data folder. @throws {DiskError} */
export async function readClusterFiles(disk: Disk, dataFolder: string): Promise<Replacement[]> {
  const files: Replacement[] = [];
  for (const [folder, pattern] of Object.entries(TAKEN)) {
    for (const { name, isFile } of await listIfExists(disk, `${dataFolder}/${folder}`)) {
      if (!isFile || !pattern.test(name)) continue;
      const path = `${folder}/${name}`;
      files.push({ path, bytes: await disk.readFile(`${dataFolder}/${path}`), isPrivate: true });
    }
  }
  return files;
}

/** Writes the files below `root`. Durable once its `__cluster` is synced. @throws {DiskError} */
export async function writeClusterFiles(disk: Disk, root: string, files: readonly Replacement[]): Promise<void> {
  for (const [folder, some] of Map.groupBy(files, ({ path }) => folderOf(`${root}/${path}`))) {
    await disk.makeFolder(folder);
    await mapLimited(some, 8, (file) => writeSynced(disk, `${root}/${file.path}`, file));
    await disk.syncFolder(folder);
  }
}
