/** Opens a coordinator's journal in a data folder that no broker serves. */

import type { Clock } from "../../base/clock.ts";
import { GROUP_SHARDS, type SCHEMA_SHARDS, shardWitness } from "../../cluster/membership/shard_layout.ts";
import { hasOffsetsTopicRecord } from "../../coordinator/groups/offsets_topic_records.ts";
import { CommitBarrier } from "../../storage/commit_barrier.ts";
import { Journal } from "../../storage/journal/journal.ts";
import { findJournalFiles } from "../../storage/journal/journal_files.ts";
import type { Disk } from "../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";

export interface UnservedVolume {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly dataFolder: string;
}

/** The caller must close the journal. @throws {DiskError} @throws {KafkaError} if it is damaged */
export async function openUnservedJournal(
  { disk, clock, dataFolder }: UnservedVolume,
  kind: typeof GROUP_SHARDS | typeof SCHEMA_SHARDS,
  shard: number,
): Promise<Journal> {
  const folder = `${dataFolder}/${kind}/${shard}`;
  await makeDurableFolder(disk, `${dataFolder}/${kind}`);
  await makeDurableFolder(disk, folder);
  const { highest } = await findJournalFiles({ disk, folder, epoch: Infinity }, false);
  return await Journal.open({
    disk,
    folder,
    epoch: highest?.epoch ?? 0,
    witness: shardWitness(disk, dataFolder, kind, shard),
    barrier: CommitBarrier.withoutSession(clock),
    mayAcknowledge: () => true,
    ...kind === GROUP_SHARDS && { isInFeed: hasOffsetsTopicRecord },
    wallMs: () => clock.wallMs(),
  });
}
