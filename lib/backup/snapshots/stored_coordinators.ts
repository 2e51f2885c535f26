/** Reads committed offsets and decided transactions from journals that this process does not own. */

import { yieldToEventLoop } from "../../base/clock.ts";
import { coordinatorKinds, GROUP_SHARDS } from "../../cluster/membership/shard_layout.ts";
import type { GroupOffset } from "../../cluster/topics/deleted_topics.ts";
import type { TopicIdentity } from "../../cluster/topics/topic_files.ts";
import { readEntry, type StoredEntry } from "../../coordinator/groups/group_store.ts";
import { readTransaction } from "../../coordinator/transactions/transaction_store.ts";
import type { Journal } from "../../storage/journal/journal.ts";
import { findJournalFiles, readState } from "../../storage/journal/journal_files.ts";
import { type Disk, ignoreGone } from "../../volume/disk/disk.ts";
import { DamagedFileError } from "../../volume/disk/json_file.ts";

/** What the journals of a snapshot or a data folder say. */
export interface StoredCoordinators {
  /** The transactions in PrepareCommit, whose markers may be missing: the wall-clock ms of each, by producer ID. */
  readonly committing: ReadonlyMap<number, number>;
  /** The groups' committed offsets for the topic, including those that the `committing` transactions commit. */
  readonly offsets: GroupOffset[];
}

/** After this many entries, the reader yields to the event loop. */
const READ_AT_ONCE = 4096;

/**
 * Reads the journals in `root/__cluster`. They may have millions of offsets, so only those of `topic` are kept.
 * @throws {DiskError} @throws {DamagedFileError}
 */
export async function readCoordinators(disk: Disk, root: string, topic?: TopicIdentity): Promise<StoredCoordinators> {
  const committing = new Map<number, number>();
  const found: Extract<StoredEntry, { kind: "offset" | "pending-offset" }>[] = [];
  let count = 0;
  for (const { name, partitionCount } of coordinatorKinds) {
    await disk.refresh(`${root}/${name}`).catch(ignoreGone);
    for (let shard = 0; shard < partitionCount; shard++) {
      for (const entry of (await readJournal(disk, `${root}/${name}/${shard}`)).entries()) {
        if (++count % READ_AT_ONCE === 0) await yieldToEventLoop();
        const [stored, transaction] = name === GROUP_SHARDS ? [readEntry(entry), null] : [null, readTransaction(entry)];
        if (transaction?.state === "PrepareCommit") committing.set(transaction.producerId, transaction.updatedAtMs);
        if (stored?.kind !== "offset" && stored?.kind !== "pending-offset") continue;
        if (stored.topic === topic?.name && (stored.offset.topicId ?? topic.topicId) === topic.topicId) {
          found.push(stored);
        }
      }
    }
  }
  const offsets = found.filter((one) => one.kind === "offset" || committing.has(one.producerId))
    .sort((a, b) => a.offset.sequence - b.offset.sequence)
    .map(({ groupId, partition, offset: { offset, metadata } }) => ({ groupId, partition, offset, metadata }));
  return { committing, offsets: latestOf(offsets) };
}

/** Returns the last offset of each group and partition. */
export function latestOf(offsets: readonly GroupOffset[]): GroupOffset[] {
  return [...new Map(offsets.map((one) => [`${one.partition} ${one.groupId}`, one])).values()];
}

/**
 * Fits a commit to a partition that has lost the records from `endOffset` on. Its metadata goes even if the offset stays:
 * that may list later offsets as done, and they will be reused.
 */
export function cutBack(commit: GroupOffset, endOffset: number): GroupOffset {
  return { ...commit, offset: commit.offset > endOffset ? endOffset : commit.offset, metadata: "" };
}

/** Reads the current entries of a journal without taking it over. @throws {DiskError} @throws {DamagedFileError} */
export async function readJournal(disk: Disk, folder: string): Promise<Pick<Journal, "entries" | "get">> {
  const find = () => findJournalFiles({ disk, folder, epoch: Infinity }, false);
  const found = await find();
  const { live, consent } = await readState(disk, folder, found);
  if (consent === null) return { entries: () => live.values(), get: (key) => live.get(key) };
  // The journal's owner may have replaced its files meanwhile.
  if ((await find()).newest !== found.newest) return await readJournal(disk, folder);
  throw new DamagedFileError(folder, "entries are lost");
}
