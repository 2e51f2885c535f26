/** Finds for `kaas admin repair` what takeovers would miss in the write-ahead logs, and what those keep in vain. */

import { deletedFolderName } from "../cluster/topics/deleted_topics.ts";
import { idFile, tombstoneOf } from "../cluster/topics/topic_store.ts";
import { partitionStateOf, WAL_FOLDER } from "../partition_state.ts";
import { findWalLosses, lostOffsetsText, type WalLoss } from "../storage/takeover/wal_examination.ts";
import { allFilesOf, readSet, readWalFolder, setsOf } from "../storage/wal/wal_files.ts";
import { WalReader } from "../storage/wal/wal_reader.ts";
import { folderOf } from "../volume/disk/atomic_replace.ts";
import type { Disk } from "../volume/disk/disk.ts";
import { exists } from "../volume/disk/exists.ts";
import { listIfExists } from "../volume/disk/list_if_exists.ts";
import { DELETED_FOLDER } from "../volume/state/change_lock.ts";
import type { Damage } from "./damage.ts";

const PUT_BACK = "If you have a good copy, put it back and restart the partitions' brokers: the records then return.";
const GO_ON =
  "Otherwise consumers stop at the lost offsets. Once a broker has opened a partition, this command shows where those end. " +
  "Reset the groups to that offset, or drop all before it with kaas admin delete-records.";

/** Methods throw `DiskError`. */
export class WalDamageSearch {
  readonly #walReader = new WalReader();
  readonly #losses: (WalLoss & { readonly partition: string })[] = [];
  /** The partitions that lack records which their WAL has again. */
  readonly #returning: string[] = [];

  /** @param home the first data folder */
  constructor(private readonly disk: Disk, private readonly home: string) {}

  /** @param partition such as `orders/3` */
  async examine(partition: string, folder: string): Promise<void> {
    const { disk } = this;
    const state = partitionStateOf((await listIfExists(disk, folder)).map(({ name }) => ({ name, size: 0 })));
    const losses = await findWalLosses({ disk, folder, walReader: this.#walReader }, state);
    this.#losses.push(...losses.map((loss) => ({ ...loss, partition })));
    if (state.awaitedWals.length > 0 && losses.length === 0) this.#returning.push(folder);
  }

  /** Returns the damage that concerns the examined partitions, and the records of topics that are gone. */
  async damages(dataFolders: readonly string[]): Promise<Damage[]> {
    const byFiles = Map.groupBy(this.#losses, ({ paths, readError }) => readError?.path ?? paths.join());
    const damages: Damage[] = Array.from(byFiles.values(), (losses) => this.#damageOf(losses));
    if (this.#returning.length > 0) {
      const effect = "The write-ahead log has their lost records again. Restart their brokers, which then replay it.";
      damages.push({ files: this.#returning, effect });
    }
    for (const dataFolder of dataFolders) damages.push(...await this.#vanishedTopics(dataFolder));
    return damages;
  }

  #damageOf(losses: readonly (WalLoss & { readonly partition: string })[]): Damage {
    const { disk } = this;
    const [{ paths, readError }] = losses;
    const list = losses.map((loss) => `\n    ${loss.partition}: ${lostOffsetsText(loss)}`).join("");
    if (readError === undefined) {
      const files = paths.length > 0 ? paths : [`${WAL_FOLDER}/${losses[0].pointer.nodeId}`];
      return { files, effect: `Records of the write-ahead log are lost:${list}\n  ${PUT_BACK} ${GO_ON}` };
    }
    const { path } = readError;
    return {
      files: [path],
      effect:
        `The file cannot be read. It is saved as *.damaged, and these partitions open without its records:${list}` +
        `\n  ${PUT_BACK}`,
      async repair() {
        await disk.rename(path, `${path}.damaged`);
        await disk.syncFolder(folderOf(path));
      },
    };
  }

  /** A WAL keeps the records of a topic whose folder was removed by hand, since that folder may be put back. */
  async #vanishedTopics(dataFolder: string): Promise<Damage[]> {
    const { disk, home } = this;
    const names = new Map<string, string>();
    for (const node of await listIfExists(disk, `${dataFolder}/${WAL_FOLDER}`)) {
      const folder = `${dataFolder}/${WAL_FOLDER}/${node.name}`;
      for (const set of node.isFolder ? setsOf(allFilesOf(await readWalFolder(disk, folder))) : []) {
        const { labels, membersIn } = await readSet(disk, folder, set);
        for (const label of membersIn.values().flatMap((ids) => ids.values()).map((id) => labels.get(id))) {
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
}
