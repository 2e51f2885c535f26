/** What `kaas repair` reports, and where it looks. */

import type { DataFolders } from "../cluster/topics/data_folders.ts";
import { idFile } from "../cluster/topics/topic_files.ts";
import { type Disk, ignoreDiskError } from "../volume/disk/disk.ts";
import { listIfExists } from "../volume/disk/list_if_exists.ts";
import { DELETED_FOLDER } from "../volume/layout.ts";
import { topicFolders } from "../volume/own_entries.ts";

/** Damaged files, and how to repair them. */
export interface Damage {
  readonly files: readonly string[];
  /** What the repair does and loses, for the operator. */
  readonly effect: string;
  /** Resolves when the repair is durable. Absent if only the operator can act. @throws {DiskError} */
  readonly repair?: () => Promise<void>;
}

/** Yields the partitions that can be located, also those of deleted topics. @throws {DiskError} */
export async function* partitionsOf(disk: Disk, folders: DataFolders) {
  const foldersIn = async (path: string) =>
    (await listIfExists(disk, path)).filter(({ isFolder }) => isFolder).map(({ name }) => name);
  for (const parent of [folders.home, `${folders.home}/${DELETED_FOLDER}`]) {
    const isDeleted = parent !== folders.home;
    for (const topic of isDeleted ? await foldersIn(parent) : await topicFolders(disk, parent)) {
      const topicId = (await idFile(disk, `${parent}/${topic}`).read()).value?.topicId;
      if (topicId === undefined) continue;
      for (const index of await foldersIn(`${parent}/${topic}`)) {
        const location = await folders.locate(`${parent}/${topic}/${index}`, topicId).catch(ignoreDiskError);
        if (!location) continue;
        yield {
          partition: `${topic}/${index}`,
          topicId,
          index: Number(index),
          topicFolder: `${parent}/${topic}`,
          folder: location.directory,
          isDeleted,
        };
      }
    }
  }
}
