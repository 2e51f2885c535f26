/**
 * Remembers when unopened partitions become due for retention, compaction and so on. Their files do not change, so
 * thousands of them cost the volume nothing until that time, or until their settings change.
 */

import { type Clock, expiryMs } from "../base/clock.ts";
import type { ReadOnlyDisk } from "../volume/disk/disk.ts";
import { isSameConfig, type LogConfig } from "./log/log_config.ts";
import { compactionDueMs, retentionDueMs, surplusDueMs, tieringDueMs } from "./unopened_log.ts";

/** A due time is recomputed after this long: it may rest on cached attributes, or someone may have restored files. */
const VALID_MS = 24 * 3_600_000;

const READERS = {
  retention: retentionDueMs,
  compaction: compactionDueMs,
  tiering: tieringDueMs,
  surplus: surplusDueMs,
};

/** A partition under one leader epoch. */
interface Unopened {
  located(): Promise<string>;
}

interface DueTime {
  readonly config: LogConfig;
  /** When the task becomes due, in wall-clock ms. */
  readonly dueMs: number;
  /** When the files were read, in monotonic ms. */
  readonly readMs: number;
}

export class DueTimes {
  readonly #known = {
    retention: new WeakMap<Unopened, DueTime>(),
    compaction: new WeakMap<Unopened, DueTime>(),
    tiering: new WeakMap<Unopened, DueTime>(),
    surplus: new WeakMap<Unopened, DueTime>(),
  };

  constructor(private readonly disk: ReadOnlyDisk, private readonly clock: Clock) {}

  /** Returns whether the partition should be opened for `task`. @throws {DiskError} */
  async isDue(task: keyof typeof READERS, partition: Unopened, config: LogConfig): Promise<boolean> {
    const { disk, clock } = this;
    const nowMs = clock.monotonicMs();
    let known = this.#known[task].get(partition) ?? { config, dueMs: Infinity, readMs: -Infinity };
    if (!isSameConfig(config, known.config) || nowMs - known.readMs > VALID_MS) {
      const dueMs = await READERS[task](disk, await partition.located(), config, clock.wallMs());
      known = { config, dueMs, readMs: nowMs };
    }
    this.#known[task].set(partition, known);
    return known.dueMs <= expiryMs(clock);
  }
}
