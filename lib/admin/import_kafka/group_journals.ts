/** Commits offsets in a data folder that no broker serves. */

import { KeyedMutex } from "../../base/async/mutex.ts";
import { GROUP_SHARDS, groupShardOf } from "../../cluster/membership/shard_layout.ts";
import type { GroupOffset } from "../../cluster/topics/deleted_topics.ts";
import type { TopicIdentity } from "../../cluster/topics/topic_files.ts";
import { shareTypes } from "../../coordinator/groups/entry_types.ts";
import { offsetEntry } from "../../coordinator/groups/group_store.ts";
import type { Journal } from "../../storage/journal/journal.ts";
import { openUnservedJournal, type UnservedVolume } from "./unserved_journal.ts";

/** Opens the journal of a group shard when it is first needed. */
export class GroupJournals implements AsyncDisposable {
  readonly #byShard = new Map<number, Promise<Journal>>();
  readonly #shareGroups = new KeyedMutex();

  constructor(private readonly volume: UnservedVolume) {}

  /**
   * Commits offsets durably. Their retention starts over, since the groups have lost their members.
   * @throws {DiskError} @throws {KafkaError} if a journal is damaged
   */
  async commit({ name, topicId }: TopicIdentity, offsets: readonly GroupOffset[]): Promise<void> {
    const committedAtMs = this.volume.clock.wallMs();
    // Compaction may have removed the epoch of an offset, and a consumer would take that for a truncation.
    const common = { topicId, leaderEpoch: -1, committedAtMs, expiresAtMs: -1, sequence: 0 };
    for (const [shard, own] of Map.groupBy(offsets, ({ groupId }) => groupShardOf(groupId))) {
      const journal = await this.#journalOf(shard);
      await journal.append(own.map((one) => offsetEntry(one.groupId, name, one.partition, { ...one, ...common })));
    }
  }

  /** Durably records that a share group, which need not exist, has state in a topic. Throws like {@link commit}. */
  addShareTopic(groupId: string, topic: string): Promise<void> {
    return this.#shareGroups.run(groupId, async () => {
      const journal = await this.#journalOf(groupShardOf(groupId));
      const emptySinceMs = this.volume.clock.wallMs();
      const group = shareTypes.group.decodeValue(journal.get(shareTypes.group.encode({ groupId }, null).key)) ??
        { epoch: 1, targetEpoch: 1, fingerprint: 0, emptySinceMs, usedTopics: [], initialPartitions: [] };
      const usedTopics = [...new Set([...group.usedTopics, topic])];
      await journal.append([shareTypes.group.encode({ groupId }, { ...group, usedTopics })]);
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const opening of await Promise.allSettled(this.#byShard.values())) {
      if (opening.status === "fulfilled") await opening.value.close();
    }
  }

  #journalOf(shard: number): Promise<Journal> {
    if (!this.#byShard.has(shard)) this.#byShard.set(shard, openUnservedJournal(this.volume, GROUP_SHARDS, shard));
    return this.#byShard.get(shard)!;
  }
}
