/**
 * **Each restore begins a new generation.** The lost cluster went on after its backup, and its clients may still run.
 * They hold transactions, IDs and epochs of which the backup knows nothing. So:
 *
 * 1. Every transaction ends, in the logs and in the groups' offsets. It commits only if its commit was decided.
 * 2. All transactional IDs and group members are forgotten. A transactional producer gets an error, and then a new
 *    producer ID, so no producer epoch repeats. A member joins again, and continues from its group's offsets.
 * 3. Producer IDs come from a space of the generation's own. Logs keep their producers' sequences, so a retry is still
 *    recognized, and a gap is an error.
 * 4. Leader epochs begin above those of all earlier generations, also in partitions that are created later. Clients
 *    ignore a leader with a lower epoch. A higher epoch makes a consumer check whether its position still exists
 *    (KIP-320).
 * 5. Schema IDs jump by an amount that follows from `generation.json`: see `skippedSchemaIds`.
 *
 * A backup does not know the generations that came after it. So each restore leaves an empty object
 * `generations/<origin>.<number>.<first leader epoch>` beside the repositories, in every store that the ancestors were
 * restored from. Where an object store is read-only, the clock keeps leader epochs apart, and chance keeps producer IDs
 * apart.
 *
 * A single topic that comes back gets a new topic ID and the epochs of {@link topicEpochs}. Its coordinators live on,
 * and end its transactions: see `lib/broker/backup/snapshots/coordinator_calls.ts`.
 */

import type { Clock, Random } from "../base/clock.ts";
import { CommandFailure } from "../base/command_errors.ts";
import { errorText } from "../base/observability/logger.ts";
import { type Generation, generationFile, readGeneration } from "../cluster/membership/generation_file.ts";
import { coordinatorKinds, GROUP_SHARDS, TRANSACTION_SHARDS } from "../cluster/membership/shard_layout.ts";
import { hasOffsetsTopicRecord } from "../coordinator/groups/offsets_topic_records.ts";
import { changesAfterRestore, offsetsMovedBack } from "../coordinator/groups/restored_groups.ts";
import { moveProducerIds } from "../coordinator/transactions/producer_id_space.ts";
import { readTransaction } from "../coordinator/transactions/transaction_store.ts";
import { CommitBarrier } from "../storage/commit_barrier.ts";
import type { DetachOptions } from "../storage/image/log_image.ts";
import { Journal, type JournalEntry } from "../storage/journal/journal.ts";
import { findJournalFiles } from "../storage/journal/journal_files.ts";
import { ignoreLastingFailure } from "../storage/remote/object_store.ts";
import { folderOf } from "../volume/disk/atomic_replace.ts";
import type { Disk } from "../volume/disk/disk.ts";
import { unfenced } from "../volume/disk/json_file.ts";
import { clusterPath } from "../volume/layout.ts";
import type { Stores } from "./store_work.ts";

/**
 * The least distance between the first leader epochs of two generations. If a backup has epoch 7, the lost cluster may
 * have gone on to 8 or 9, so the restored log skips at least 65,536 epochs. A generation's first epoch also grows with
 * the clock, by one per {@link MS_PER_EPOCH}.
 */
const EPOCHS_PER_GENERATION = 2 ** 16;
/**
 * How far the leader epoch jumps when a single topic is restored. Clients may know higher epochs than its files do,
 * from leaders that never opened the log.
 */
const EPOCHS_PER_TOPIC = 2 ** 10;
const MS_PER_EPOCH = 2000;
/** The start of 2026. */
const CLOCK_START_MS = 1_767_225_600_000;
/**
 * Caps the epochs that are derived from the clock, at 68 years' worth. However wrong the clock is, half of the int32
 * range remains, which is enough for 16,000 restores.
 */
const MAX_CLOCK_EPOCHS = 2 ** 30;
const MAX_FIRST_EPOCH = 2 ** 31 - 2 ** 24;

interface Volume {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly dataFolder: string;
}

export interface GenerationOptions extends Volume {
  readonly random: Random;
  readonly stores: Stores;
}

export interface NewGeneration {
  /** How to end the open transactions of a restored log, and raise its leader epoch. Must be applied to every log. */
  readonly detachment: DetachOptions;
  /** Why the backup's store has no record of this generation; null if it has. */
  readonly problem: string | null;
}

/**
 * Durably begins a generation in a data folder that has a backup's `__cluster` files and no running broker. After a
 * crash, start over from the backup's files: this erases the transaction states that tell which transactions commit.
 * @param repository the URL of the backup's repository
 * @throws {DiskError} @throws {CommandFailure} if the leader epochs are used up
 */
export async function beginGeneration(options: GenerationOptions, repository: string): Promise<NewGeneration> {
  const { disk, clock, random, dataFolder } = options;
  const parent = await readGeneration(disk, dataFolder);
  const generation = await nextGeneration(options, parent, repository);
  const problem = await record(options.stores, generation);
  await generationFile(disk, dataFolder).write(unfenced(disk), generation);
  await moveProducerIds({ disk, random, folder: clusterPath(dataFolder, "producer_ids") }, generation.number);

  const nowMs = clock.wallMs();
  const committing = new Set<number>();
  await changeJournals(options, TRANSACTION_SHARDS, (entries) => {
    for (const transaction of entries.map(readTransaction)) {
      if (transaction?.state === "PrepareCommit") committing.add(transaction.producerId);
    }
    return entries.map(({ key }) => ({ key, value: null }));
  });
  await changeJournals(options, GROUP_SHARDS, (entries) => changesAfterRestore(entries, committing, nowMs));

  // `firstLeaderEpoch` alone is not enough: a log's epoch may be higher already, as after undeleting its topic.
  const skipped = (generation.number - parent.number) * EPOCHS_PER_GENERATION;
  const epochAfter = (epoch: number) => Math.max(generation.firstLeaderEpoch, epoch + skipped);
  return { detachment: { committing, nowMs, epochAfter, keepsProducers: true }, problem };
}

/**
 * Durably moves back the committed offsets that lie past `endOf`. If a group has committed 120 and the restored log
 * ends at 100, the group would otherwise skip the next 20 records.
 * @throws {DiskError}
 */
export function moveOffsetsBack(volume: Volume, endOf: (topic: string, partition: number) => number): Promise<void> {
  return changeJournals(volume, GROUP_SHARDS, (entries) => offsetsMovedBack(entries, endOf));
}

/** Returns {@link DetachOptions.epochAfter} for a topic that comes back into a running cluster. @throws {DiskError} */
export async function topicEpochs({ disk, clock, dataFolder }: Volume): Promise<DetachOptions["epochAfter"]> {
  const { number, firstLeaderEpoch } = await readGeneration(disk, dataFolder);
  return (epoch) => Math.max(epoch, firstLeaderEpoch, epochByClock(clock, number)) + EPOCHS_PER_TOPIC;
}

function epochByClock(clock: Clock, generationNumber: number): number {
  const elapsed = Math.floor((clock.wallMs() - CLOCK_START_MS) / MS_PER_EPOCH);
  return generationNumber * EPOCHS_PER_GENERATION + Math.min(Math.max(elapsed, 0), MAX_CLOCK_EPOCHS);
}

/** Returns a generation after `parent` and all recorded generations. Its `stores[0]` holds `repository`. */
async function nextGeneration(
  { clock, stores }: GenerationOptions,
  parent: Generation,
  repository: string,
): Promise<Generation> {
  // Generations are recorded in the repository's parent folder. A renamed repository may be the root of a bucket, and
  // have no parent, so its generations are recorded inside it.
  const clusterId = /[^/]\/([\w-]+)\.[0-9a-f]{12}$/.exec(repository)?.[1];
  const store = clusterId === undefined ? repository : folderOf(repository);
  const origin = parent.origin ?? clusterId ?? "unknown";
  const urls = [...new Set([store, ...parent.stores])];
  // Ignore listing errors: an earlier cluster's store may be gone, or the credentials may cover only the repository.
  const listings = await Promise.all(urls.map((url) => stores.names(recordsUrl(url)).catch(ignoreLastingFailure)));
  const recorded = listings.flatMap((names) => names ?? []).flatMap((name) => {
    const parts = /^([\w-]+)\.(\d+)\.(\d+)$/.exec(name);
    return parts?.[1] === origin ? { number: Number(parts[2]), firstLeaderEpoch: Number(parts[3]) } : [];
  });
  const earlier = [parent, ...recorded];
  const number = Math.max(...earlier.map(({ number }) => number)) + 1;
  const highestEpoch = Math.max(...earlier.map(({ firstLeaderEpoch }) => firstLeaderEpoch));
  const firstLeaderEpoch = Math.max(highestEpoch + EPOCHS_PER_GENERATION, epochByClock(clock, number));
  if (firstLeaderEpoch > MAX_FIRST_EPOCH) {
    throw new CommandFailure(
      `earlier restores have used up the leader epochs: stop their clients, and empty ${recordsUrl(store)}`,
    );
  }
  return { number, firstLeaderEpoch, origin, stores: urls };
}

/** Durably records a generation in each of its object stores that is writable. Resolves to the error of `stores[0]`. */
async function record(stores: Stores, generation: Generation): Promise<string | null> {
  const name = `${generation.origin}.${generation.number}.${generation.firstLeaderEpoch}`;
  const [first] = await Promise.allSettled(generation.stores.map((url) => stores.touch(recordsUrl(url), name)));
  return first.status === "rejected" ? errorText(first.reason, { forPeople: true }) : null;
}

function recordsUrl(store: string): string {
  return `${store}/generations`;
}

/** Durably appends to each journal of a kind of coordinator what `changesOf` returns for its entries. */
async function changeJournals(
  { disk, clock, dataFolder }: Volume,
  kind: string,
  changesOf: (entries: JournalEntry[]) => JournalEntry[],
): Promise<void> {
  const { partitionCount } = coordinatorKinds.find(({ name }) => name === kind)!;
  const isInFeed = kind === GROUP_SHARDS ? hasOffsetsTopicRecord : () => false;
  for (let shard = 0; shard < partitionCount; shard++) {
    const folder = `${dataFolder}/${kind}/${shard}`;
    const { highest } = await findJournalFiles({ disk, folder, epoch: Infinity }, false);
    if (highest === undefined) continue;
    const journal = await Journal.open({
      disk,
      folder,
      epoch: highest.epoch,
      witness: null,
      barrier: CommitBarrier.withoutSession(clock),
      mayAcknowledge: () => true,
      isInFeed,
      wallMs: () => clock.wallMs(),
    });
    try {
      await journal.append(changesOf([...journal.entries()]));
    } finally {
      await journal.close();
    }
  }
}
