/**
 * Partitions that are about to move to this broker. It reads the sizes of their sealed segments while the old leader
 * still serves them, so that the pause of a handover does not grow with the length of the log.
 */

import { type Clock, finishesWithin } from "../clock.ts";
import { leadershipKey, type Vacancy } from "../cluster/assignment.ts";
import type { PartitionAt } from "../cluster/broker_record.ts";
import { type Disk, ignoreDiskError } from "../disk/disk.ts";
import { readSealedSizes, type SealedSizes } from "../storage/takeover/partition_folder.ts";
import type { Handover } from "../storage/takeover/takeover.ts";

/** How long a shutdown waits for the reads. They change nothing, and may hang. */
const STOP_TIMEOUT_MS = 1000;

/** A partition under the epoch of the leader that hands it over. */
export interface IncomingPartition extends PartitionAt {
  readonly topicId: string;
}

export interface IncomingPartitionsOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  /** With several data folders nothing is read ahead, because a partition may be in the middle of a copy. */
  readonly folders?: { readonly areSeveral: boolean } | undefined;
  folderOf(topic: string, partition: number): string;
}

/** Reads once for each move. */
export class IncomingPartitions {
  #sizes = new Map<string, Promise<SealedSizes | void>>();
  #reads: Promise<unknown> = Promise.resolve();

  constructor(private readonly options: IncomingPartitionsOptions) {}

  /** Starts reading for the partitions that are new, and forgets those that are not listed. */
  expect(partitions: readonly IncomingPartition[]): void {
    if (this.options.folders?.areSeveral) return this.#sizes.clear();
    this.#sizes = new Map(partitions.map((one) => [keyOf(one), this.#sizes.get(keyOf(one)) ?? this.#read(one)]));
  }

  /**
   * Returns what is known about a partition that has arrived. That is nothing unless its leader reported what it had
   * synced. Earlier versions do not, and they may compact a log that has no cleaner checkpoint.
   */
  async handoverOf(arrived: IncomingPartition, vacancy: Vacancy | undefined): Promise<Handover | undefined> {
    const syncedOffset = vacancy?.syncedOffsets?.[leadershipKey(arrived)];
    if (syncedOffset === undefined) return;
    return { syncedOffset, sealedSizes: await this.#sizes.get(keyOf(arrived)) ?? undefined };
  }

  /** Waits for the reads in progress. */
  async stop(): Promise<void> {
    await finishesWithin(this.options.clock, STOP_TIMEOUT_MS, this.#reads);
  }

  #read({ topic, partition }: IncomingPartition): Promise<SealedSizes | void> {
    const { disk, folderOf } = this.options;
    const sizes = readSealedSizes(disk, folderOf(topic, partition)).catch(ignoreDiskError);
    this.#reads = Promise.all([this.#reads, sizes]).then(() => {});
    return sizes;
  }
}

function keyOf(partition: IncomingPartition): string {
  return `${partition.topicId} ${leadershipKey(partition)}`;
}
