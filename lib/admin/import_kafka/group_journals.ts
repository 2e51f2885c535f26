/** Commits offsets in a data folder that no broker serves. */

import type { Clock } from "../../base/clock.ts";
import { GROUP_SHARDS, groupShardOf, shardWitness } from "../../cluster/membership/shard_layout.ts";
import type { GroupOffset } from "../../cluster/topics/deleted_topics.ts";
import type { TopicIdentity } from "../../cluster/topics/topic_store.ts";
import { offsetEntry } from "../../coordinator/groups/group_store.ts";
import { hasOffsetsTopicRecord } from "../../coordinator/groups/offsets_topic_records.ts";
import { Journal } from "../../storage/journal/journal.ts";
import { findJournalFiles } from "../../storage/journal/journal_files.ts";
import type { Disk } from "../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";

/** Opens the journal of a group shard when it is first needed. */
export class GroupJournals implements AsyncDisposable {
  readonly #byShard = new Map<number, Promise<Journal>>();

  constructor(private readonly volume: { readonly disk: Disk; readonly clock: Clock; readonly dataFolder: string }) {}

  /**
   * Commits offsets durably. Their retention starts over, since the groups have lost their members.
   * @throws {DiskError} @throws {KafkaError} if a journal is damaged
   */
  async commit({ name, topicId }: TopicIdentity, offsets: readonly GroupOffset[]): Promise<void> {
    const committedAtMs = this.volume.clock.wallMs();
    // Compaction may have removed the epoch of an offset, and a consumer would take that for a truncation.
    const common = { topicId, leaderEpoch: -1, committedAtMs, expiresAtMs: -1, sequence: 0 };
    for (const [shard, own] of Map.groupBy(offsets, ({ groupId }) => groupShardOf(groupId))) {
      if (!this.#byShard.has(shard)) this.#byShard.set(shard, this.#open(shard));
      const journal = await this.#byShard.get(shard)!;
      await journal.append(own.map((one) => offsetEntry(one.groupId, name, one.partition, { ...one, ...common })));
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const opening of await Promise.allSettled(this.#byShard.values())) {
      if (opening.status === "fulfilled") await opening.value.close();
    }
  }

  async #open(shard: number): Promise<Journal> {
    const { disk, clock, dataFolder } = this.volume;
    const folder = `${dataFolder}/${GROUP_SHARDS}/${shard}`;
    await makeDurableFolder(disk, `${dataFolder}/${GROUP_SHARDS}`);
    await makeDurableFolder(disk, folder);
    const { highest } = await findJournalFiles({ disk, folder, epoch: Infinity }, false);
    return await Journal.open({
      disk,
      folder,
      epoch: highest?.epoch ?? 0,
      witness: shardWitness(disk, dataFolder, GROUP_SHARDS, shard),
      isInFeed: hasOffsetsTopicRecord,
      wallMs: () => clock.wallMs(),
    });
  }
}
