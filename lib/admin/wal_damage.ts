/** For `kaas repair`: finds records lost from write-ahead logs, and records kept there for topics that are gone. */

import { basename } from "node:path";
import { offsetsText } from "../base/offset_range.ts";
import type { DataFolders } from "../cluster/topics/data_folders.ts";
import { deletedFolderName } from "../cluster/topics/deleted_topics.ts";
import { idFile, tombstoneOf } from "../cluster/topics/topic_store.ts";
import {
  type AwaitedWal,
  awaitedWalName,
  parseUnreadable,
  type PartitionState,
  pendingWalPointers,
} from "../partition_state.ts";
import { isBadSector } from "../storage/segment/record_check.ts";
import { givenUpFile } from "../storage/side_files/given_up.ts";
import { readManifest } from "../storage/side_files/manifest.ts";
import { readCheckpoint } from "../storage/side_files/recovery_checkpoint.ts";
import { listedSegments, stateWithListedEnds } from "../storage/takeover/listed_segments.ts";
import { listedPartitionFolder, type PartitionFolder } from "../storage/takeover/partition_folder.ts";
import { examineAwaited, examinePending, type WalLoss } from "../storage/takeover/wal_examination.ts";
import { allFilesOf, readSet, readWalFolder, setsOf } from "../storage/wal/wal_files.ts";
import { WalReader } from "../storage/wal/wal_reader.ts";
import { folderOf } from "../volume/disk/atomic_replace.ts";
import type { Disk } from "../volume/disk/disk.ts";
import { exists } from "../volume/disk/exists.ts";
import { unfenced } from "../volume/disk/json_file.ts";
import { listIfExists } from "../volume/disk/list_if_exists.ts";
import { DELETED_FOLDER, WAL_FOLDER } from "../volume/layout.ts";
import { type Damage, partitionsOf } from "./damage.ts";

const PUT_BACK = "If you have a good copy, put it back and restart the partitions' brokers: the records then return.";

/** A loss of WAL records, and the partition that it affects. */
interface PartitionLoss extends WalLoss {
  /** Such as `orders/3`. */
  readonly partition: string;
  readonly folder: string;
}

/** Changes nothing. @throws {DiskError} */
export async function findWalDamage(disk: Disk, folders: DataFolders): Promise<Damage[]> {
  const walReader = new WalReader();
  const losses: PartitionLoss[] = [];
  const waiting: string[] = [];
  for await (const { partition, folder } of partitionsOf(disk, folders)) {
    const examiner = { disk, folder, walReader };
    const { state, names } = listedPartitionFolder(await listIfExists(disk, folder));
    const note = (loss: WalLoss | null) => loss && losses.push({ ...loss, partition, folder });
    try {
      for (const awaited of state.awaitedWals) {
        const { mended, loss } = await examineAwaited(
          examiner,
          await stateForLeader(disk, folder, { state, names }),
          awaited,
        );
        if (mended !== null || (awaited.isGivenUp && loss !== null)) waiting.push(folder);
        else note(loss);
      }
      for (const pointer of pendingWalPointers(state)) note((await examinePending(examiner, state, pointer)).loss);
    } catch (error) {
      // A segment that the leader cannot read either has a repair of its own, which comes first.
      const isRecorded = (name: string) =>
        isBadSector(error) && parseUnreadable(name)?.fileName === basename(error.path);
      if (!names.values().some(isRecorded)) throw error;
    }
  }
  const groups = Map.groupBy(losses, (loss) => `${isAwaited(loss.pointer)} ${loss.readError?.path ?? loss.paths}`);
  const damages = Array.from(groups.values(), (group) => damageOf(disk, group));
  if (waiting.length > 0) {
    damages.push({
      files: waiting,
      effect:
        "The lost records of these partitions have been recovered or given up. Restart their brokers to apply the " +
        "change.",
    });
  }
  for (const dataFolder of folders.paths) damages.push(...await vanishedTopics(disk, folders.home, dataFolder));
  return damages;
}

/** Returns the segments as a takeover sees them. @throws {DiskError} */
async function stateForLeader(disk: Disk, folder: string, found: PartitionFolder): Promise<PartitionState> {
  const manifest = (await readManifest(disk, folder)).value ?? null;
  const checkpoint = (await readCheckpoint(disk, folder)).value ?? null;
  const source = { folder, openUnchecked: (path: string) => disk.open(path, "read") };
  const { expected } = await listedSegments(source, found, { manifest, checkpoint });
  return stateWithListedEnds(found, expected);
}

function isAwaited(pointer: WalLoss["pointer"]): pointer is AwaitedWal {
  return "baseOffset" in pointer;
}

/** @param losses losses with the same cause. Either a takeover has already recorded each of them, or none of them */
function damageOf(disk: Disk, losses: readonly PartitionLoss[]): Damage {
  const [{ pointer, paths, readError }] = losses;
  const files = paths.length > 0 ? paths : [`${WAL_FOLDER}/${pointer.nodeId}`];
  const list = losses.map((loss) => `\n    ${loss.partition}: ${offsetsText(loss.gaps)}`).join("");
  const lost = `Records of the write-ahead log are lost:${list}\n  ${PUT_BACK}`;
  if (isAwaited(pointer)) {
    return {
      files,
      effect: `${lost} Repairing instead gives them up permanently: after that restart, consumers skip the gaps.`,
      needsRestart: true,
      repair: () => giveUp(disk, losses),
    };
  }
  if (readError === undefined) {
    return { files, effect: `${lost} Otherwise let a broker open the partitions, and run this command again.` };
  }
  const { path } = readError;
  return {
    files: [path],
    effect: "The file cannot be read now. If the error may pass, do not repair: brokers keep trying. " +
      `The repair renames the file to *.damaged, and brokers then go on without these records:${list}`,
    async repair() {
      await disk.rename(path, `${path}.damaged`);
      await disk.syncFolder(folderOf(path));
    },
  };
}

/** Marks the lost records as given up. The next takeover acts on the mark, since only a takeover changes segments. */
async function giveUp(disk: Disk, losses: readonly PartitionLoss[]): Promise<void> {
  for (const { folder, pointer, gaps } of losses) {
    if (!isAwaited(pointer)) continue;
    const [from, to] = [false, true].map((isGivenUp) => `${folder}/${awaitedWalName({ ...pointer, isGivenUp })}`);
    await givenUpFile(disk, from).write(unfenced(disk), { offsets: [...gaps] });
    await disk.rename(from, to);
    await disk.syncFolder(folder);
  }
}

/** A WAL keeps the records of a topic whose folder was removed by hand, since that folder may be put back. */
async function vanishedTopics(disk: Disk, home: string, dataFolder: string): Promise<Damage[]> {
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
