/**
 * Examines and heals the partitions that this broker leads, one at a time; see `lib/storage/image/healing.ts`. Without
 * backups, that only finds out which offsets are lost, and gives up those that `kaas repair` names.
 */

import { backedUpLogs, type CopiesOptions } from "../../backup/segment_copies.ts";
import { KeyedMutex } from "../../base/async/mutex.ts";
import { Backoff } from "../../base/async/retry.ts";
import { type Clock, until } from "../../base/clock.ts";
import { errorText, type Logger } from "../../base/observability/logger.ts";
import { counter, type Metric } from "../../base/observability/metric.ts";
import { intersection, type OffsetRange } from "../../base/offset_range.ts";
import { GIVEN_UP_NAME } from "../../partition_state.ts";
import { ignoreLost } from "../../storage/remote/object_store.ts";
import { givenUpFile } from "../../storage/side_files/given_up.ts";
import { type Disk, ignoreDiskError } from "../../volume/disk/disk.ts";
import { unreadableFiles } from "../partitions/lost_records.ts";
import type { Partition } from "../partitions/partition.ts";
import type { Partitions } from "../partitions/partitions.ts";
import { hasFreeSpace } from "./download_space.ts";

/** How often a partition with lost records is checked for a request of `kaas repair`. */
const REPAIR_CHECK_MS = 5000;
/** A stalled partition is opened again after a backoff of up to 15 s. */
const REOPENING = { intervalMs: 100, timeoutMs: 20_000 };

interface HealerOptions extends CopiesOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly partitions: Partitions;
  /** The partitions add themselves. */
  readonly suspects: Set<Partition>;
}

export class Healer {
  readonly #healing = new KeyedMutex();
  /** The partitions whose last healing has failed. `atMs` is monotonic. */
  readonly #retries = new WeakMap<Partition, { readonly backoff: Backoff; readonly atMs: number }>();
  #healedSegments = 0;
  /** Monotonic. */
  #nextRepairCheckMs = 0;

  constructor(private readonly options: HealerOptions) {}

  /** Heals the suspect partitions, except those that wait for another attempt. */
  async run(): Promise<void> {
    const { suspects, clock, partitions } = this.options;
    for (const partition of [...suspects]) {
      if (clock.monotonicMs() >= (this.#retries.get(partition)?.atMs ?? -Infinity)) await this.heal(partition);
    }
    if (clock.monotonicMs() < this.#nextRepairCheckMs) return;
    this.#nextRepairCheckMs = clock.monotonicMs() + REPAIR_CHECK_MS;
    for (const partition of [...partitions.all()].filter(({ servingLog }) => servingLog?.lostOffsets.length)) {
      await partition.unlessHung(this.#giveUpIfAsked(partition).catch(ignoreDiskError));
    }
  }

  /** @throws {DiskError} */
  async #giveUpIfAsked(partition: Partition): Promise<void> {
    const { disk } = this.options;
    const file = givenUpFile(disk, `${await partition.located()}/${GIVEN_UP_NAME}`);
    const asked = (await file.read()).value?.offsets;
    if (asked === undefined) return;
    await this.#giveUp(partition, asked.flatMap((range) => intersection(partition.damage.lost, range)));
    // After a change of the files, the next leader gives up what is still lost. After an error, this leader tries
    // again.
    if (partition.servingLog !== null && !this.#retries.has(partition)) await disk.remove(file.path);
  }

  async #giveUp(partition: Partition, offsets: readonly OffsetRange[]): Promise<void> {
    for (const range of offsets) partition.openLog?.suspect(range.firstOffset, range.endOffset);
    await this.heal(partition, offsets);
  }

  /**
   * Resolves when the attempt has ended, or the partition is hung. A failure is logged, and tried again.
   * @param givenUp the offsets that a person has decided to do without
   */
  async heal(partition: Partition, givenUp?: readonly OffsetRange[]): Promise<void> {
    await partition.unlessHung(this.#healing.run(partition.folder, () => this.#attempt(partition, givenUp)));
  }

  /**
   * Gives up all that a partition lacks, and the files that keep it from opening, for `backup run --accept-data-loss`.
   */
  async acceptLosses(partition: Partition): Promise<void> {
    const { disk, clock, partitions } = this.options;
    await this.heal(partition, []);
    if (partition.openLog !== null) return await this.#giveUp(partition, partition.damage.lost);
    const unreadable = await partition.located().then((folder) => unreadableFiles(disk, folder)).catch(ignoreDiskError);
    if (!unreadable?.length) return;
    for (const { giveUp } of unreadable) await giveUp().catch(ignoreDiskError);
    await until(clock, async () => {
      const led = partitions.get(partition.topic, partition.index);
      await led?.opened();
      return led?.state !== "stalled";
    }, REOPENING);
  }

  async #attempt(partition: Partition, givenUp: readonly OffsetRange[] | undefined): Promise<void> {
    const { disk, clock, config, logger, stores, suspects } = this.options;
    const named = { topic: partition.topic, partition: partition.index };
    if (partition.openLog === null) await partition.opened();
    suspects.delete(partition);
    const hasBackups = config.get("backup.url") !== null;
    try {
      const files = await partition.heal({
        givenUp,
        backups: () => hasBackups ? backedUpLogs(this.options, partition.topicId, partition.index) : [],
        storedExtent: (url, extent) => stores.extent(url, extent).catch(ignoreLost),
        hasFreeSpace: async (bytes) => await hasFreeSpace(disk, config, await partition.located(), bytes),
      });
      for (const file of files) logger.warn("segment healed from the backup", { ...named, file });
      this.#healedSegments += files.length;
      this.#retries.delete(partition);
    } catch (error) {
      if (partition.isLeaving) return;
      logger.error("healing failed", { ...named, problem: errorText(error, { forPeople: true }) });
      const backoff = this.#retries.get(partition)?.backoff ?? new Backoff({ minMs: 500, maxMs: 30_000 });
      this.#retries.set(partition, { backoff, atMs: clock.monotonicMs() + backoff.nextMs() });
      suspects.add(partition);
    }
  }

  *metrics(): Iterable<Metric> {
    yield counter("kaas_healed_segments_total", "Segments that were healed from the backup.", this.#healedSegments);
  }
}
