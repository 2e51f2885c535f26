/** Makes room in a first data folder that is too full for a session. Each step frees space before it needs any. */

import { recoveryCopyLines } from "../backup/snapshots/recovery_copies.ts";
import { isListed, SnapshotStore } from "../backup/snapshots/snapshot_store.ts";
import type { Random } from "../base/clock.ts";
import { DataFolders } from "../cluster/topics/data_folders.ts";
import type { StoredTopic } from "../cluster/topics/topic_files.ts";
import { FolderTopicStore } from "../cluster/topics/topic_store.ts";
import { parseSegmentFileName } from "../partition_state.ts";
import { ignoreDiskError } from "../volume/disk/disk.ts";
import { Ballast } from "../volume/isolation/ballast.ts";
import type { StateOptions } from "../volume/state/state_file.ts";

/** A topic, and its segment files in the first data folder. */
export interface TopicUsage extends StoredTopic {
  readonly files: readonly string[];
  readonly bytes: number;
}

/** Every method throws `DiskError`. */
export class FullVolume {
  private constructor(
    private readonly state: StateOptions,
    private readonly store: FolderTopicStore,
    readonly snapshots: SnapshotStore,
  ) {}

  static async open(state: StateOptions, random: Random): Promise<FullVolume> {
    const folders = await DataFolders.known(state.disk, state.dataFolder, state.logger);
    return new FullVolume(
      state,
      new FolderTopicStore({ ...state, random, folders }),
      new SnapshotStore({ ...state, folders }),
    );
  }

  /** Returns a line for each thing that {@link freeSpare} removes, and that somebody could miss. */
  async spareLines(): Promise<string[]> {
    const snapshots = (await this.snapshots.list()).filter((one) => isListed(one) && one.kind !== "manual");
    return recoveryCopyLines(snapshots, await this.store.deleted.list());
  }

  /** Frees expendable space: ballast files, deleted topics, and all snapshots except manual ones. */
  async freeSpare(): Promise<void> {
    const next = () => Ballast.any(this.state.disk, this.state.dataFolder);
    for (let ballast = await next(); ballast !== undefined; ballast = await next()) await ballast.release();
    await this.store.deletion.sweep();
    for (const { id, kind } of await this.snapshots.list()) if (kind !== "manual") await this.snapshots.remove(id);
  }

  /** Returns the topics, the largest first. */
  async topics(): Promise<TopicUsage[]> {
    const { disk, dataFolder } = this.state;
    const usages = await Array.fromAsync(await this.store.scan(), async (topic) => {
      const usage = { ...topic, files: [] as string[], bytes: 0 };
      for (const folder of topic.partitions.map((index) => `${dataFolder}/${topic.name}/${index}`)) {
        for (const { name } of await disk.list(folder)) {
          if (parseSegmentFileName(name) === null) continue;
          usage.files.push(`${folder}/${name}`);
          usage.bytes += (await disk.stat(`${folder}/${name}`)).size;
        }
      }
      return usage;
    });
    return usages.sort((a, b) => b.bytes - a.bytes);
  }

  /** Deletes a topic that no broker leads; durable when it resolves. An interrupted deletion can be repeated. */
  async deleteTopic(topic: TopicUsage): Promise<void> {
    for (const path of topic.files) await this.state.disk.remove(path);
    await this.store.locked(topic.name, (fence) => this.store.deletion.deleteTopic(fence, topic));
    await this.store.leftovers.settled();
    // The volume may have had no room for this before. Without it, the topic would count as vanished.
    await this.store.deletion.recordDeletion(topic).catch(ignoreDiskError);
  }
}
