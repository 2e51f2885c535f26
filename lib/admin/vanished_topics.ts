import { deletedFolderName } from "../cluster/topics/deleted_topics.ts";
import { idFile, tombstoneOf } from "../cluster/topics/topic_files.ts";
import { allFilesOf, readSet, readWalFolder, setsOf } from "../storage/wal/wal_files.ts";
import type { Disk } from "../volume/disk/disk.ts";
import { exists } from "../volume/disk/exists.ts";
import { listIfExists } from "../volume/disk/list_if_exists.ts";
import { DELETED_FOLDER, WAL_FOLDER } from "../volume/layout.ts";
import type { Damage } from "./damage.ts";

/** A WAL keeps the records of a topic whose folder was removed by hand, since that folder may be put back. */
export async function findVanishedTopics(disk: Disk, home: string, dataFolder: string): Promise<Damage[]> {
  const names = new Map<string, string>();
  for (const node of await listIfExists(disk, `${dataFolder}/${WAL_FOLDER}`)) {
    const folder = `${dataFolder}/${WAL_FOLDER}/${node.name}`;
    for (const set of node.isFolder ? setsOf(allFilesOf(await readWalFolder(disk, folder))) : []) {
      const { labels, logsIn } = await readSet(disk, folder, set);
      for (const label of logsIn.values().flatMap((ids) => ids.values()).map((id) => labels.get(id))) {
        if (label) names.set(label.topicId, label.topic);
      }
    }
  }
  const damages: Damage[] = [];
  for (const [topicId, name] of names) {
    const tombstone = tombstoneOf(disk, home, topicId);
    const isKnown = (await idFile(disk, `${home}/${name}`).read()).value?.topicId === topicId ||
      await exists(disk, `${home}/${DELETED_FOLDER}/${deletedFolderName({ name, topicId })}`) ||
      await tombstone.exists();
    if (isKnown) continue;
    damages.push({
      files: [`${home}/${name}`],
      effect: "The topic's folder is missing, and a write-ahead log has its newest records. Put the folder back, " +
        "or the topic counts as deleted, also for later backups, and those records are removed.",
      repair: () => tombstone.record(),
    });
  }
  return damages;
}
