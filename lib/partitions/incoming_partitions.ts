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

export interface IncomingPartitionsOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  /** Returns the path of a partition's files. @throws {DiskError} */
  locate(entry: PartitionAt, topicId: string): Promise<string>;
}

/** Reads once for each move. */
export class IncomingPartitions {
  /** By topic id, partition and the epoch of the old leader. */
  #sizes = new Map<string, Promise<SealedSizes | void>>();
  #reads: Promise<unknown> = Promise.resolve();

  constructor(private readonly options: IncomingPartitionsOptions) {}

  /** Starts reading for the moves that are new, and forgets those that are not listed. */
  expect(moves: readonly { readonly entry: PartitionAt; readonly topicId: string }[]): void {
    this.#sizes = new Map(moves.map(({ entry, topicId }) => {
      const key = keyOf(entry, topicId);
      return [key, this.#sizes.get(key) ?? this.#read(entry, topicId)];
    }));
  }

  /** Returns what is known about a partition that has arrived. `ended` has the epoch before the new one. */
  async handoverOf(ended: PartitionAt, topicId: string, vacancy: Vacancy | undefined): Promise<Handover> {
    const sealedSizes = await this.#sizes.get(keyOf(ended, topicId)) ?? undefined;
    return { sealedSizes, syncedOffset: vacancy?.syncedOffsets?.[leadershipKey(ended)] };
  }

  /** Waits for the reads in progress. */
  async stop(): Promise<void> {
    await finishesWithin(this.options.clock, STOP_TIMEOUT_MS, this.#reads);
  }

  #read(entry: PartitionAt, topicId: string): Promise<SealedSizes | void> {
    const { disk, locate } = this.options;
    const sizes = locate(entry, topicId).then((place) => readSealedSizes(disk, place)).catch(ignoreDiskError);
    this.#reads = Promise.all([this.#reads, sizes]).then(() => {});
    return sizes;
  }
}

function keyOf(entry: PartitionAt, topicId: string): string {
  return `${topicId} ${leadershipKey(entry)}`;
}
