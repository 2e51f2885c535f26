/**
 * Finds out the offsets, sizes and record ages of the partitions that this broker leads. An idle partition stays closed,
 * unless it needs recovery, or a group stands in a remote or damaged segment.
 */

import { type Clock, finishesWithin } from "../../base/clock.ts";
import { BEYOND_THE_END } from "../../protocol/messages/describe_lag.ts";
import { isControl, nextOffset } from "../../protocol/records/batch.ts";
import { RecordsFault } from "../../protocol/records/fault.ts";
import type { StorageResources } from "../../storage/log/resources.ts";
import { type ClosedExtent, closedExtent, wholeClosedSize } from "../../storage/unopened_log.ts";
import { closedBatch } from "../../storage/unopened_read.ts";
import { type Disk, ignoreDiskError } from "../../volume/disk/disk.ts";
import type { Partition } from "../partitions/partition.ts";
import type { Partitions } from "../partitions/partitions.ts";

/** An offset in a partition. */
export interface LogPosition {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
}

/** How far a position is behind; see `describe_lag.ts`. */
export interface Lag {
  readonly lag: number;
  readonly lagMs: number;
}

export const UNKNOWN_LAG: Lag = { lag: -1, lagMs: -1 };

/** Shorter than the timeout of requests between brokers. */
const MAX_WAIT_MS = 3000;
const PROBED_AT_ONCE = 4;
const SIZED_AT_ONCE = 8;
/** A lookup gives up after this many batches without a record. */
const MAX_SKIPPED_BATCHES = 64;
/** Timestamps that are kept for each partition, so that an idle group causes no reads. */
const KEPT_TIMESTAMPS = 64;

export interface LogProbeOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly partitions: Partitions;
  readonly findByTime: StorageResources["findByTime"];
}

/** Probes the logs of one broker. */
export class LogProbe {
  /** Extents of unopened partitions, whose files do not change. */
  readonly #closed = new WeakMap<Partition, ClosedExtent>();
  /** Their sizes alone, which take a third of the operations to find. */
  readonly #closedSizes = new WeakMap<Partition, number>();
  readonly #timestamps = new WeakMap<Partition, Map<number, number>>();
  #lookups = 0;

  constructor(private readonly options: LogProbeOptions) {}

  /** Returns a partition's extent if it is known without I/O. */
  extentOf(partition: Partition): ClosedExtent | undefined {
    return partition.openLog ?? (partition.state === "closed" ? undefined : this.#closed.get(partition));
  }

  /** Returns a partition's size if it is known without I/O. */
  sizeOf(partition: Partition): number | undefined {
    return this.extentOf(partition)?.sizeBytes ??
      (partition.state === "closed" ? undefined : this.#closedSizes.get(partition));
  }

  /** Finds as many sizes for {@link sizeOf} as it can within `MAX_WAIT_MS`. Ignores disk errors. */
  measureSizes(partitions: readonly Partition[]): Promise<void> {
    const unknown = partitions.filter((one) => one.state === "unopened" && this.sizeOf(one) === undefined);
    return this.#lookUp(unknown, SIZED_AT_ONCE, async (partition) => {
      if (partition.isHung) return;
      const size = await partition.located().then((directory) => wholeClosedSize(this.options.disk, directory))
        .catch(ignoreDiskError);
      if (size === null) await this.measure(partition);
      else if (size !== undefined) this.#closedSizes.set(partition, size);
    });
  }

  /** Reads and caches the extent of an unopened partition. Ignores disk errors. */
  async measure(partition: Partition): Promise<void> {
    if (partition.state !== "unopened" || this.#closed.has(partition)) return;
    const extent = await partition.located().then((directory) => closedExtent(this.options.disk, directory))
      .catch(ignoreDiskError);
    if (extent === null) await partition.log();
    else if (extent !== undefined) this.#closed.set(partition, extent);
  }

  /** Returns the lag of each position. Values that cannot be read within `MAX_WAIT_MS` are unknown. */
  async lagsOf(positions: readonly LogPosition[]): Promise<Lag[]> {
    const { partitions } = this.options;
    const led = positions.map(({ topic, partition }) => partitions.get(topic, partition));
    const ages = led.map((partition, at) => partition?.isHung ? -1 : this.#knownAge(partition, positions[at].offset));
    const unknown = [...ages.keys()].filter((at) => ages[at] === undefined);
    await this.#lookUp(unknown, PROBED_AT_ONCE, async (at) => {
      ages[at] = await this.#ageAt(led[at]!, positions[at].offset);
    });
    return led.map((partition, at) => {
      const extent = partition && this.extentOf(partition);
      const { offset } = positions[at];
      if (extent === undefined || offset < 0) return UNKNOWN_LAG;
      // Such a group has not caught up: it gets OFFSET_OUT_OF_RANGE.
      if (offset > extent.highWatermark) return { ...UNKNOWN_LAG, lag: BEYOND_THE_END };
      return { lag: extent.highWatermark - Math.max(offset, extent.logStartOffset), lagMs: ages[at] ?? -1 };
    });
  }

  /** Calls `find` for the items, until `MAX_WAIT_MS` have passed. */
  async #lookUp<T>(items: readonly T[], atOnce: number, find: (item: T) => Promise<void>): Promise<void> {
    // Rotate the order, so that a timeout does not always hit the same items.
    const first = this.#lookups % items.length;
    const waiting = [...items.slice(first), ...items.slice(0, first)].reverse();
    const failures: unknown[] = [];
    const work = async () => {
      for (let item; (item = waiting.pop()) !== undefined;) {
        this.#lookups++;
        // Continue with the other items if the batch thread is busy or fails.
        await find(item).catch((error) => failures.push(error));
      }
    };
    await finishesWithin(this.options.clock, MAX_WAIT_MS, Promise.all(Array.from({ length: atOnce }, work)));
    waiting.length = 0;
    if (failures.length > 0) reportError(failures[0]);
  }

  /** Returns the age of the first record from an offset on, or undefined if that needs I/O. */
  #knownAge(partition: Partition | undefined, offset: number): number | undefined {
    if (partition === undefined) return -1;
    const extent = this.extentOf(partition);
    if (extent === undefined) return undefined;
    const first = Math.max(offset, extent.logStartOffset);
    if (first >= extent.highWatermark) return 0;
    const timestamp = this.#timestamps.get(partition)?.get(first);
    return timestamp === undefined ? undefined : this.#ageOf(partition, first, timestamp);
  }

  async #ageAt(partition: Partition, offset: number): Promise<number> {
    if (partition.isHung) return -1;
    await this.measure(partition);
    const extent = this.extentOf(partition);
    if (extent === undefined) return -1;
    const known = this.#knownAge(partition, offset);
    if (known !== undefined) return known;
    const first = Math.max(offset, extent.logStartOffset);
    const timestamp = await this.#timestampFrom(partition, first);
    if (timestamp === null) return 0;
    return timestamp < 0 ? -1 : this.#ageOf(partition, first, timestamp);
  }

  /** Keeps the timestamp of an offset, and returns for how long its record has waited, or -1. */
  #ageOf(partition: Partition, offset: number, timestamp: number): number {
    const known = this.#timestamps.get(partition) ?? new Map<number, number>();
    this.#timestamps.set(partition, known);
    known.delete(offset);
    known.set(offset, timestamp);
    if (known.size > KEPT_TIMESTAMPS) known.delete(known.keys().next().value!);
    const { clock } = this.options;
    const waitedMs = partition.arrivalTimes.waitedMs(offset, clock.wallMs() - timestamp, clock.monotonicMs());
    // 0 would say that no record waits, and a timestamp may lie in the future.
    return waitedMs === null ? -1 : Math.max(1, Math.round(waitedMs));
  }

  /** Returns the timestamp of the first record from an offset on: null if there is none, -1 if it is unknown. */
  async #timestampFrom(partition: Partition, fromOffset: number): Promise<number | null> {
    for (let offset = fromOffset, skipped = 0; skipped < MAX_SKIPPED_BATCHES; skipped++) {
      const read = await this.#batchAt(partition, offset);
      if (read === null) return -1;
      try {
        if (read.bytes.length === 0) return null;
        offset = nextOffset(read.bytes);
        // A consumer that has read everything may still stand before a transaction marker.
        if (isControl(read.bytes)) continue;
        const found = await this.options.findByTime(read.bytes, { timestampMs: -Infinity, fromOffset });
        if (found !== null) return found instanceof RecordsFault ? -1 : Number(found.timestamp);
      } finally {
        read.release();
      }
    }
    return -1;
  }

  /** Returns the first batch that ends after an offset: empty at the high watermark, null if it cannot be read. */
  async #batchAt(partition: Partition, offset: number): Promise<{ bytes: Uint8Array; release(): void } | null> {
    const closed = partition.state === "unopened" ? this.#closed.get(partition) : undefined;
    if (closed !== undefined) {
      const bytes = offset >= closed.highWatermark ? new Uint8Array() : await partition.located()
        .then((directory) => closedBatch(this.options.disk, directory, offset)).catch(ignoreDiskError);
      if (bytes) return { bytes, release() {} };
    }
    const log = await partition.log();
    if (typeof log === "number") return null;
    const read = await log.read({ offset, maxBytes: 0, minOneBatch: true, limit: "highWatermark" });
    return read.kind === "refused" ? null : read;
  }
}
