/** Heals the partitions that this broker leads, one at a time; see `lib/storage/image/healing.ts`. */

import { backedUpLogs, type CopiesOptions } from "../../backup/segment_copies.ts";
import { KeyedMutex } from "../../base/async/mutex.ts";
import { Backoff } from "../../base/async/retry.ts";
import type { Clock } from "../../base/clock.ts";
import { errorText, type Logger } from "../../base/observability/logger.ts";
import { counter, type Metric } from "../../base/observability/metric.ts";
import { ignoreLost } from "../../storage/remote/object_store.ts";
import type { Disk } from "../../volume/disk/disk.ts";
import type { Partition } from "../partitions/partition.ts";
import { hasFreeSpace } from "./download_space.ts";

interface HealerOptions extends CopiesOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The partitions add themselves. */
  readonly suspects: Set<Partition>;
}

export class Healer {
  readonly #healing = new KeyedMutex();
  /** The partitions whose last healing has failed. `atMs` is monotonic. */
  readonly #retries = new WeakMap<Partition, { readonly backoff: Backoff; readonly atMs: number }>();
  #healedSegments = 0;

  constructor(private readonly options: HealerOptions) {}

  /** Heals the suspect partitions, except those that wait for another attempt. */
  async run(): Promise<void> {
    const { suspects, clock } = this.options;
    for (const partition of [...suspects]) {
      if (clock.monotonicMs() >= (this.#retries.get(partition)?.atMs ?? -Infinity)) await this.heal(partition);
    }
  }

  /** Resolves when the attempt has ended, or the partition is hung. A failure is logged once, and tried again. */
  async heal(partition: Partition, acceptsLosses = false): Promise<void> {
    await partition.unlessHung(this.#healing.run(partition.folder, () => this.#attempt(partition, acceptsLosses)));
  }

  async #attempt(partition: Partition, acceptsLosses: boolean): Promise<void> {
    const { disk, clock, config, logger, stores, suspects } = this.options;
    const named = { topic: partition.topic, partition: partition.index };
    if (partition.openLog === null) await partition.opened();
    suspects.delete(partition);
    try {
      const files = await partition.heal({
        acceptsLosses,
        backups: () => backedUpLogs(this.options, partition.topicId!, partition.index),
        storedExtent: (url, extent) => stores.extent(url, extent).catch(ignoreLost),
        hasFreeSpace: async (bytes) => await hasFreeSpace(disk, config, await partition.located(), bytes),
      });
      for (const file of files) logger.warn("segment healed from the backup", { ...named, file });
      this.#healedSegments += files.length;
      this.#retries.delete(partition);
    } catch (error) {
      if (partition.isLeaving) return;
      const retry = this.#retries.get(partition);
      if (!retry) logger.error("healing failed", { ...named, problem: errorText(error, { forPeople: true }) });
      const backoff = retry?.backoff ?? new Backoff({ minMs: 500, maxMs: 30_000 });
      this.#retries.set(partition, { backoff, atMs: clock.monotonicMs() + backoff.nextMs() });
      suspects.add(partition);
    }
  }

  *metrics(): Iterable<Metric> {
    yield counter("kaas_healed_segments_total", "Segments that were healed from the backup.", this.#healedSegments);
  }
}
