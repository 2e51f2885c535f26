/** Reads committed offsets and decided transactions from journals that this process does not own. */

import { coordinatorKinds, GROUP_SHARDS } from "../../cluster/membership/shard_layout.ts";
import type { GroupOffset } from "../../cluster/topics/deleted_topics.ts";
import type { TopicIdentity } from "../../cluster/topics/topic_store.ts";
import { readEntry, type StoredEntry } from "../../coordinator/groups/group_store.ts";
import { readTransaction } from "../../coordinator/transactions/transaction_store.ts";
import type { Journal } from "../../storage/journal/journal.ts";
import { findJournalFiles, readState } from "../../storage/journal/journal_files.ts";
import { type Disk, ignoreGone } from "../../volume/disk/disk.ts";
import { DamagedFileError } from "../../volume/disk/json_file.ts";

/** What the journals of a snapshot or a data folder say. */
export interface StoredCoordinators {
  /** The producers whose transactions are committed but may lack markers, and when, in wall-clock ms. */
  readonly committing: ReadonlyMap<number, number>;
  /** Returns the offsets as they are once those transactions have ended. */
  offsetsOf(topic: TopicIdentity): GroupOffset[];
}

/** Reads the journals in `root/__cluster`. @throws {DiskError} @throws {DamagedFileError} */
export async function readCoordinators(disk: Disk, root: string): Promise<StoredCoordinators> {
  const committing = new Map<number, number>();
  const offsets: Extract<StoredEntry, { kind: "offset" | "pending-offset" }>[] = [];
  for (const { name, partitionCount } of coordinatorKinds) {
    await disk.refresh(`${root}/${name}`).catch(ignoreGone);
    for (let shard = 0; shard < partitionCount; shard++) {
      for (const entry of (await readJournal(disk, `${root}/${name}/${shard}`)).entries()) {
        const [stored, transaction] = name === GROUP_SHARDS ? [readEntry(entry), null] : [null, readTransaction(entry)];
        if (stored?.kind === "offset" || stored?.kind === "pending-offset") offsets.push(stored);
        if (transaction?.state === "PrepareCommit") committing.set(transaction.producerId, transaction.updatedAtMs);
      }
    }
  }
  const offsetsOf = ({ name, topicId }: TopicIdentity) =>
    latestOf(
      offsets.filter((one) => one.topic === name && (one.offset.topicId ?? topicId) === topicId)
        .filter((one) => one.kind === "offset" || committing.has(one.producerId))
        .sort((a, b) => a.offset.sequence - b.offset.sequence)
        .map(({ groupId, partition, offset: { offset, metadata } }) => ({ groupId, partition, offset, metadata })),
    );
  return { committing, offsetsOf };
}

/** Returns the last offset of each group and partition. */
export function latestOf(offsets: readonly GroupOffset[]): GroupOffset[] {
  return [...new Map(offsets.map((one) => [`${one.partition} ${one.groupId}`, one])).values()];
}

/** @throws {DiskError} @throws {DamagedFileError} */
export async function readJournal(disk: Disk, folder: string): Promise<Pick<Journal, "entries" | "get">> {
  const find = () => findJournalFiles({ disk, folder, epoch: Infinity }, false);
  const found = await find();
  const { live, consent } = await readState(disk, folder, found);
  if (consent === null) return { entries: () => live.values(), get: (key) => live.get(key) };
  // The journal's owner may have replaced its files meanwhile.
  if ((await find()).newest !== found.newest) return await readJournal(disk, folder);
  throw new DamagedFileError(folder, "entries are lost");
}
