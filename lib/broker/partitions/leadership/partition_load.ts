/** Measures and periodically publishes the throughput of this broker's partitions, for balancing by load. */
import { type Clock, repeat, type Timer } from "../../../base/clock.ts";
import { readLoads, writeLoads } from "../../../cluster/membership/broker_load.ts";
import { partitionKey } from "../../../partition_state.ts";
import { type Disk, DiskError } from "../../../volume/disk/disk.ts";
import type { Partition } from "../partition.ts";
import type { Partitions } from "../partitions.ts";

/** Time between two measurements. */
const MEASURE_INTERVAL_MS = 10_000;
/** Lower rates are not published. */
const LEAST_BYTES_PER_SECOND = 1024;
/** Weight of the latest measurement in the moving average. */
const LATEST_WEIGHT = 0.5;

export interface PartitionLoadOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly dataFolder: string;
  readonly nodeId: number;
  readonly partitions: Partitions;
}

/** Publishes this broker's partition loads. */
export class PartitionLoad {
  /** The total bytes in and out at the last measurement. */
  readonly #bytes = new WeakMap<Partition, number>();
  /** The rates of the last measurement. */
  #loads = new Map<string, number>();
  #measuredAtMs: number;
  /** Whether the load file has entries, possibly from an earlier process. Null until it has been read. */
  #hasReported: boolean | null = null;
  #timer: Timer | null = null;

  constructor(private readonly options: PartitionLoadOptions) {
    this.#measuredAtMs = options.clock.monotonicMs();
  }

  /** Starts measuring periodically. */
  start(): void {
    this.#timer = repeat(this.options.clock, MEASURE_INTERVAL_MS, () => this.publish());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Measures the throughput since the last call and publishes it, unless the broker has stayed idle. */
  async publish(): Promise<void> {
    const loads = this.#measure();
    const { disk, dataFolder, nodeId } = this.options;
    try {
      this.#hasReported ??= (await readLoads(disk, dataFolder, [nodeId])).size > 0;
      if (loads.size === 0 && !this.#hasReported) return;
      await writeLoads(disk, dataFolder, nodeId, loads);
      this.#hasReported = loads.size > 0;
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
    }
  }

  /** Returns bytes per second by `TOPIC/PARTITION`. */
  #measure(): Map<string, number> {
    const nowMs = this.options.clock.monotonicMs();
    const seconds = (nowMs - this.#measuredAtMs) / 1000;
    this.#measuredAtMs = nowMs;
    const loads = new Map<string, number>();
    for (const partition of this.options.partitions.all()) {
      const bytes = partition.appendedBytes + partition.fetchedBytes;
      if (bytes === 0) continue;
      const bytesBefore = this.#bytes.get(partition);
      const latest = seconds > 0 ? (bytes - (bytesBefore ?? 0)) / seconds : 0;
      this.#bytes.set(partition, bytes);
      // Saves an idle broker from building thousands of keys.
      if (latest === 0 && this.#loads.size === 0) continue;
      const key = partitionKey({ topic: partition.topic, partition: partition.index });
      const before = this.#loads.get(key) ?? (bytesBefore === undefined ? latest : 0);
      const rate = LATEST_WEIGHT * latest + (1 - LATEST_WEIGHT) * before;
      if (rate >= LEAST_BYTES_PER_SECOND) loads.set(key, Math.round(rate));
    }
    return this.#loads = loads;
  }
}
