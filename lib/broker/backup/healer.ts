/**
 * Examines and heals the partitions that this broker leads, one at a time; see `lib/storage/repair/`. Without backups,
 * that only finds out which offsets are lost, and gives up those that a person has accepted.
 */

import { backedUpLogs, type CopiesOptions } from "../../backup/segment_copies.ts";
import { KeyedMutex } from "../../base/async/mutex.ts";
import { Backoff } from "../../base/async/retry.ts";
import type { Clock } from "../../base/clock.ts";
import { errorText, type Logger } from "../../base/observability/logger.ts";
import { counter, type Metric } from "../../base/observability/metric.ts";
import { ACCEPTED_LOSS_NAME } from "../../partition_state.ts";
import { ignoreLost } from "../../storage/remote/object_store.ts";
import { stubPathOf } from "../../storage/remote/stub.ts";
import { acceptLosses, LossError, recordedLosses } from "../../storage/repair/loss_report.ts";
import { type Disk, ignoreDiskError, ignoreNotFound } from "../../volume/disk/disk.ts";
import type { Partition } from "../partitions/partition.ts";
import { hasFreeSpace } from "./download_space.ts";

/** How often a partition with lost records is checked for a request of `kaas repair`, and for files that are back. */
const REPAIR_CHECK_MS = 2000;
/** An offline partition is examined again after this many times as long as that takes, since it may read a gigabyte. */
const PAUSE_FACTOR = 20;

interface HealerOptions extends CopiesOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly partitions: { ailing(): Partition[] };
  /** The partitions add themselves. */
  readonly suspects: Set<Partition>;
}

export class Healer {
  readonly #healing = new KeyedMutex();
  /** The partitions whose last healing has failed. `atMs` is monotonic. */
  readonly #retries = new WeakMap<Partition, { readonly backoff: Backoff; readonly atMs: number }>();
  /** What the files of a partition's lost segments looked like at the last check. */
  readonly #seenFiles = new WeakMap<Partition, string>();
  readonly #healedFiles = new Set<string>();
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
    for (
      const partition of partitions.ailing().filter((one) => one.awaitsRepair || one.servingLog?.lostOffsets.length)
    ) {
      await partition.unlessHung(this.#healIfChanged(partition).catch(ignoreDiskError));
    }
    await this.#reopenFailed();
  }

  /**
   * Without a request, nothing else would show that the cause of a failure has gone. Each failure costs a leader epoch, so
   * this ends at the first, and begins with another partition the next time.
   */
  async #reopenFailed(): Promise<void> {
    const failed = this.options.partitions.ailing().filter(({ state, failure }) => state === "unopened" && failure);
    for (const partition of failed.sort((a, b) => a.status.sinceMs - b.status.sinceMs)) {
      await partition.opened();
      if (partition.failure !== null) return;
    }
  }

  /** @throws {DiskError} */
  async #healIfChanged(partition: Partition): Promise<void> {
    const { disk } = this.options;
    const folder = await partition.located();
    const names = (await recordedLosses(disk, folder)).flatMap(({ segment }) => [segment, stubPathOf(segment)]);
    const files = await Array.fromAsync([...names, ACCEPTED_LOSS_NAME], async (name) => {
      const { size, modifiedMs } = await disk.stat(`${folder}/${name}`).catch(ignoreNotFound) ?? {};
      return [name, size, modifiedMs];
    });
    if (this.#seenFiles.get(partition) === files.join()) return;
    this.#seenFiles.set(partition, files.join());
    await this.#healLost(partition);
  }

  #healLost(partition: Partition): Promise<void> {
    for (const range of partition.damage.lost) partition.openLog?.suspect(range.firstOffset, range.endOffset);
    return this.heal(partition);
  }

  /**
   * Resolves when the attempt has ended, or the partition is hung. A failure is logged, and tried again.
   * @param readsRemote see `HealingOptions`
   */
  async heal(partition: Partition, { readsRemote = false } = {}): Promise<void> {
    await partition.unlessHung(this.#healing.run(partition.folder, () => this.#attempt(partition, readsRemote)));
  }

  /** Gives up all that a partition lacks, for `backup run --accept-data-loss`. */
  async acceptLosses(partition: Partition): Promise<void> {
    const { disk } = this.options;
    const accept = async (folder: string) => {
      const losses = await recordedLosses(disk, folder);
      if (losses.length > 0) await acceptLosses(disk, folder, losses).then(() => this.#healLost(partition));
    };
    await this.heal(partition, { readsRemote: true });
    await partition.located().then(accept).catch(ignoreDiskError);
  }

  async #attempt(partition: Partition, readsRemote: boolean): Promise<void> {
    const { disk, clock, config, logger, stores, suspects } = this.options;
    const named = { topic: partition.topic, partition: partition.index };
    if (partition.openLog === null) await partition.opened();
    suspects.delete(partition);
    const hasBackups = config.get("backup.url") !== null;
    const beganMs = clock.monotonicMs();
    try {
      await partition.heal({
        readsRemote,
        backups: () => hasBackups ? backedUpLogs(this.options, partition) : [],
        storedExtent: (url, extent) => stores.extent(url, extent).catch(ignoreLost),
        hasFreeSpace: async (bytes) => await hasFreeSpace(disk, config, await partition.located(), bytes),
        onHealed: (file) => {
          logger.warn("segment healed from the backup", { ...named, file });
          this.#healedFiles.add(file);
          this.#healedSegments++;
        },
        wasHealed: (file) => this.#healedFiles.has(file),
      });
      this.#retries.delete(partition);
    } catch (error) {
      if (partition.isLeaving) return;
      const isLoss = error instanceof LossError;
      if (!isLoss) logger.error("healing failed", { ...named, problem: errorText(error, { forPeople: true }) });
      const backoff = this.#retries.get(partition)?.backoff ??
        new Backoff({ minMs: 500, maxMs: isLoss ? 5000 : 30_000 });
      const nowMs = clock.monotonicMs();
      const pauseMs = Math.max(backoff.nextMs(), isLoss ? (nowMs - beganMs) * PAUSE_FACTOR : 0);
      this.#retries.set(partition, { backoff, atMs: nowMs + pauseMs });
      suspects.add(partition);
    }
  }

  *metrics(): Iterable<Metric> {
    yield counter("kaas_healed_segments_total", "Segments that were healed from the backup.", this.#healedSegments);
  }
}
