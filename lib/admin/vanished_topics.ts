/** Finds the topics whose folders were removed by hand, for `kaas repair`. */

import { expectedTopics, giveUpVanished, hasVanished } from "../cluster/topics/vanished_topics.ts";
import { allFilesOf, readSet, readWalFolder, setsOf } from "../storage/wal/wal_files.ts";
import type { Disk } from "../volume/disk/disk.ts";
import { listIfExists } from "../volume/disk/list_if_exists.ts";
import { WAL_FOLDER } from "../volume/layout.ts";
import type { Damage } from "./damage.ts";

export async function findVanishedTopics(disk: Disk, home: string, dataFolders: readonly string[]): Promise<Damage[]> {
  const volume = { disk, dataFolder: home };
  const logged = new Map((await Array.fromAsync(dataFolders, (folder) => topicsInWals(disk, folder))).flat());
  const expected = (await expectedTopics(volume)).map(({ topicId, name }) => [topicId, name] as const);
  const damages: Damage[] = [];
  for (const [topicId, name] of new Map([...expected, ...logged])) {
    if (!await hasVanished(volume, { name, topicId })) continue;
    damages.push({
      files: [`${home}/${name}`],
      effect: "The topic's folder is missing. Put it back, or the topic counts as deleted, also for later backups." +
        (logged.has(topicId) ? " Its newest records, which a write-ahead log has, are then removed." : ""),
      repair: () => giveUpVanished(volume, { name, topicId }),
    });
  }
  return damages;
}

/** A WAL keeps the records of a vanished topic, since its folder may be put back. */
async function topicsInWals(disk: Disk, dataFolder: string): Promise<[topicId: string, name: string][]> {
  const names = new Map<string, string>();
  for (const node of await listIfExists(disk, `${dataFolder}/${WAL_FOLDER}`)) {
    const folder = `${dataFolder}/${WAL_FOLDER}/${node.name}`;
    if (!node.isFolder) continue;
    for (const set of setsOf(allFilesOf(await readWalFolder(disk, folder)))) {
      const { labels, logsIn } = await readSet(disk, folder, set);
      for (const label of logsIn.values().flatMap((ids) => ids.values()).map((id) => labels.get(id))) {
        if (label) names.set(label.topicId, label.topic);
      }
    }
  }
  return [...names];
}
