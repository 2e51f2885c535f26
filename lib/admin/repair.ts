/** Finds the damage to control files and records whose repair may lose something, so that a person has to decide. */

import type { Random } from "../base/clock.ts";
import { silentLogger } from "../base/observability/logger.ts";
import { proposeClusterId, readClusterId, uuidText } from "../cluster/membership/cluster_id.ts";
import {
  GROUP_SHARDS,
  journalKinds,
  SCHEMA_SHARDS,
  shardWitness,
  TRANSACTION_SHARDS,
} from "../cluster/membership/shard_layout.ts";
import { DataFolders, UnknownLocationError } from "../cluster/topics/data_folders.ts";
import { assignedCounts, configFile, idFile } from "../cluster/topics/topic_files.ts";
import { KEEP_RECORDS, overridesToJson } from "../config/topic_config.ts";
import { SHARE_PREFIX } from "../partition_state.ts";
import { findJournalFiles, readState } from "../storage/journal/journal_files.ts";
import { SHARE_WITNESS } from "../storage/log/share_store.ts";
import { type PartitionFolder, readPartitionFolder } from "../storage/takeover/partition_folder.ts";
import { folderOf, readIfExists, replaceFile } from "../volume/disk/atomic_replace.ts";
import { type Disk, ignoreDiskError } from "../volume/disk/disk.ts";
import { makeDurableFolder } from "../volume/disk/durable_folder.ts";
import { exists } from "../volume/disk/exists.ts";
import { DamagedFileError, JsonFile, unfenced } from "../volume/disk/json_file.ts";
import { clusterFolderOf, entryPath } from "../volume/layout.ts";
import { topicFolders } from "../volume/own_entries.ts";
import { Witness } from "../volume/state/witness.ts";
import type { Damage } from "./damage.ts";
import { findLostRecords } from "./lost_records.ts";
import { findVanishedTopics } from "./vanished_topics.ts";

interface Search {
  readonly disk: Disk;
  readonly random: Random;
  readonly dataFolder: string;
  /** The id to restore, if the operator knows it. */
  readonly clusterId?: string;
}

const STARTS_EMPTY =
  "The partition starts empty, or with what the latest backup has, and may reuse offsets: reset the offsets of " +
  "its groups.";

const SHARE_LOSS = "Share groups may get records again, or go to share.auto.offset.reset.";
const JOURNAL_LOSSES = {
  [GROUP_SHARDS]: "Groups of this shard may go back to older offsets, or to auto.offset.reset.",
  [TRANSACTION_SHARDS]: "Restart the transactional producers, and run kaas transactions find-hanging.",
  [SCHEMA_SHARDS]: "Records whose schemas are lost cannot be decoded until those are imported with their IDs.",
};

/** Changes nothing. @throws {DiskError} also if the folder is not a data folder */
export async function findDamage(search: Search): Promise<Damage[]> {
  await search.disk.stat(clusterFolderOf(search.dataFolder));
  return [
    ...await lostClusterId(search),
    ...await lostStateFiles(search),
    ...await lostTopicConfigs(search),
    ...await damagedJournals(search),
    ...await lostPartitions(search),
  ];
}

async function lostClusterId({ disk, random, dataFolder, clusterId }: Search): Promise<Damage[]> {
  const folder = clusterFolderOf(dataFolder);
  const { isFileDamaged, inName } = await readClusterId(disk, folder);
  if (!isFileDamaged || inName !== null) return [];
  return [{
    files: [entryPath(folder, "cluster.json")],
    effect: clusterId === undefined
      ? "The cluster gets a new id. With several data folders, pass the id from their .kaas-folder.json as --cluster-id."
      : `The cluster id becomes ${clusterId}.`,
    repair: async () => void await proposeClusterId(disk, folder, clusterId ?? uuidText(random.uuid())),
  }];
}

async function lostStateFiles({ disk, dataFolder }: Search): Promise<Damage[]> {
  const damages: Damage[] = [];
  for (const { subject, path } of await Witness.all(disk, dataFolder)) {
    if (!subject.endsWith(".json")) continue;
    const options = { hasCopy: true, isPrivate: !subject.includes("/") };
    const file = new JsonFile(disk, `${clusterFolderOf(dataFolder)}/${subject}`, Object, options);
    const { value: substitute } = await new JsonFile(disk, path, Object).read();
    if (substitute !== undefined) damages.push(...await lostSettings(disk, file, substitute));
  }
  return damages;
}

async function lostTopicConfigs({ disk, dataFolder }: Search): Promise<Damage[]> {
  const damages: Damage[] = [];
  for (const name of await topicFolders(disk, dataFolder)) {
    const { value: id } = await idFile(disk, `${dataFolder}/${name}`).read();
    const file = configFile(disk, `${dataFolder}/${name}`);
    if (id === undefined || (!id.hasConfig && (await file.read()).kind === "missing")) continue;
    damages.push(...await lostSettings(disk, file, overridesToJson(KEEP_RECORDS)));
  }
  return damages;
}

/** For a settings file that is known to have existed: reports damage if the file is now missing or damaged. */
async function lostSettings<T>(disk: Disk, file: JsonFile<T>, substitute: T): Promise<Damage[]> {
  const isLost = async () => (await file.read()).kind !== "present";
  if (!await isLost()) return [];
  return [{
    files: file.paths,
    effect: "The lost settings get safe values, which delete no records and grant no permissions; set your own again " +
      "afterwards. A broker that has been running since before the loss still has the settings in memory: to write " +
      "them back instead, make any change through that broker.",
    async repair() {
      await makeDurableFolder(disk, folderOf(file.path));
      if (await isLost()) await file.write(unfenced(disk), substitute);
    },
  }];
}

async function damagedJournals({ disk, dataFolder }: Search): Promise<Damage[]> {
  const damages: Damage[] = [];
  for (const { name: kind, partitionCount } of journalKinds) {
    for (let shard = 0; shard < partitionCount; shard++) {
      const folder = `${dataFolder}/${kind}/${shard}`;
      const loss = JOURNAL_LOSSES[kind];
      const hasExisted = await shardWitness(disk, dataFolder, kind, shard).exists();
      damages.push(...await damagedJournal({ disk, folder }, hasExisted, loss));
    }
  }
  return damages;
}

async function damagedJournal(
  location: { disk: Disk; folder: string; prefix?: string },
  hasExisted: boolean,
  loss: string,
): Promise<Damage[]> {
  const { disk, folder } = location;
  const find = () => findJournalFiles({ ...location, epoch: Infinity }, hasExisted);
  const found = await find();
  const { damaged, consent, live } = await readState(disk, folder, found);
  if (consent?.isGiven !== false || (await find()).newest !== found.newest) return [];
  return [{
    files: damaged,
    effect: `The readable entries (${live.size}) are kept, and the files are saved as *.damaged. ${loss}`,
    // Only the journal's owner changes its files, at its next attempt to load them.
    async repair() {
      for (const path of damaged) {
        const bytes = await readIfExists(disk, path);
        if (bytes !== null) await replaceFile(disk, `${path}.damaged`, bytes);
      }
      await makeDurableFolder(disk, folder);
      await replaceFile(disk, consent.path, new Uint8Array(0));
    },
  }];
}

/** Finds the partitions whose folder, location record, share state or newest records are lost. */
async function lostPartitions({ disk, dataFolder: home }: Search): Promise<Damage[]> {
  const folders = await DataFolders.known(disk, home, silentLogger).catch((error) => {
    // A broker restores these files when it starts.
    if (!(error instanceof DamagedFileError)) throw error;
  });
  if (!folders) return [];
  const counts = await assignedCounts(disk, home);
  const damages: Damage[] = [];
  for (const topic of await topicFolders(disk, home)) {
    const topicId = (await idFile(disk, `${home}/${topic}`).read()).value?.topicId;
    if (topicId === undefined) continue;
    const listed = (await disk.list(`${home}/${topic}`)).filter(({ isFolder }) => isFolder).map(({ name }) => name);
    const assigned = Array.from({ length: counts.get(topicId) ?? 0 }, (_, index) => String(index));
    for (const name of new Set([...assigned, ...listed])) {
      damages.push(...await lostPartition(disk, folders, `${home}/${topic}/${name}`, topicId));
    }
  }
  damages.push(...await findVanishedTopics(disk, home, folders.paths));
  return [...damages, ...await findLostRecords(disk, folders)];
}

async function lostPartition(disk: Disk, folders: DataFolders, home: string, topicId: string): Promise<Damage[]> {
  const locate = () =>
    folders.locate(home, topicId).catch((error) =>
      error instanceof UnknownLocationError ? error : ignoreDiskError(error)
    );
  const found = await locate();
  if (!found) return [];
  if (!(found instanceof UnknownLocationError)) {
    const missing: string[] = [];
    for (const path of new Set([home, found.directory])) if (!await exists(disk, path)) missing.push(path);
    if (missing.length === 0) {
      const hasExisted = await exists(disk, `${found.directory}/${SHARE_WITNESS}`);
      return await damagedJournal({ disk, folder: found.directory, prefix: SHARE_PREFIX }, hasExisted, SHARE_LOSS);
    }
    return missing.map((path) => ({
      files: [path],
      effect: path === found.directory ? STARTS_EMPTY : `Nothing is lost: the records are in ${found.directory}.`,
      async repair() {
        for (const folder of [folderOf(path), path]) await makeDurableFolder(disk, folder);
      },
    }));
  }
  const copies = await Promise.all(found.holders.map(async (folder) => {
    const directory = await folders.directoryIn(folder, home, topicId);
    return { folder, directory, ...await readPartitionFolder(disk, directory) };
  }));
  const best = copies.sort(byCompleteness).at(-1);
  return [{
    files: [found.path],
    effect: best === undefined
      ? `No data folder has segments. ${STARTS_EMPTY} If its broker then reports the loss, repair again.`
      : `A move left several copies. The most complete is used, ${best.directory}. The others are kept.`,
    async repair() {
      if (!(await locate() instanceof UnknownLocationError)) return;
      await makeDurableFolder(disk, home);
      await folders.record(unfenced(disk), home, { folder: best?.folder ?? null });
    },
  }];
}

/** Orders copies by where their logs end, and then by their number of files: an old copy is removed from its start. */
function byCompleteness(a: PartitionFolder, b: PartitionFolder): number {
  const [first, second] = [a, b].map(({ state }) => state.live.at(-1) ?? { epoch: -1, baseOffset: 0, logBytes: 0 });
  return first.epoch - second.epoch || first.baseOffset - second.baseOffset || first.logBytes - second.logBytes ||
    a.names.size - b.names.size;
}
