/**
 * The long poll of Fetch: waits until enough bytes may be readable, the timeout expires, or the client disconnects.
 *
 * Appends are counted, not re-read: waiting on a thousand partitions costs one addition per append and one read at the
 * end. The count never underestimates. It includes earlier appends that become readable during the wait, and may
 * include bytes that are not readable yet. The caller reads again and may wait again.
 */
import type { Clock } from "../../../base/clock.ts";
import type { ActivationListener, FetchSession } from "../../partitions/fetch/fetch_session.ts";
import type { PartitionWatcher, ReadablePartition } from "../../partitions/readable_partition.ts";

/** Why a wait ended. */
export type FetchWaitOutcome = "bytes" | "time" | "gone";

/** A partition from a read that returned too few bytes. */
export interface DelayedFetchPartition {
  readonly partition: ReadablePartition;
  /** The partition's high watermark at that read. */
  readonly highWatermark: number;
}

/**
 * Waits on partitions for `missingBytes` more bytes, or until one of them closes.
 * @param timeoutMs longest wait in ms
 * @param signal aborted when the client's connection is gone
 * @param session its quiet partitions join the wait when they become active
 */
export function waitForBytes(
  waitedFor: readonly DelayedFetchPartition[],
  { missingBytes, timeoutMs, clock, signal, session }: {
    readonly session?: FetchSession | null;
    readonly missingBytes: number;
    readonly timeoutMs: number;
    readonly clock: Clock;
    readonly signal: AbortSignal;
  },
): Promise<FetchWaitOutcome> {
  const partitions = waitedFor.map(({ partition }) => partition);
  // Changes since the read would not notify the watcher, so check for them first.
  const isStale = ({ partition, highWatermark }: DelayedFetchPartition) =>
    partition.state === "closed" || (partition.openLog !== null && partition.openLog.highWatermark !== highWatermark);
  if (waitedFor.some(isStale)) return Promise.resolve("bytes");
  return new Promise((resolve) => {
    const watcher = new ByteCounter(partitions, missingBytes, () => end("bytes"));
    const gone = () => end("gone");
    const join: ActivationListener = (partition, readableBytes) => {
      partitions.push(partition);
      partition.watch(watcher);
      watcher.add(partition, readableBytes);
      watcher.partitionChanged(partition);
    };
    const end = (why: FetchWaitOutcome) => {
      timer.cancel();
      session?.listeners.delete(join);
      signal.removeEventListener("abort", gone);
      for (const partition of partitions) partition.unwatch(watcher);
      resolve(why);
    };
    const timer = clock.schedule(timeoutMs, () => end("time"));
    signal.addEventListener("abort", gone);
    for (const partition of partitions) partition.watch(watcher);
    session?.listeners.add(join);
    if (signal.aborted) gone();
  });
}

class ByteCounter implements PartitionWatcher {
  readonly #seen = new Map<ReadablePartition, number>();
  /** Partitions with open transactions. An end marker can make many bytes readable that were counted earlier. */
  readonly #unstable = new Set<ReadablePartition>();

  constructor(partitions: readonly ReadablePartition[], private missing: number, private readonly enough: () => void) {
    for (const partition of partitions) this.add(partition, partition.readableBytes);
  }

  /** Counts the bytes of a partition after the first `readableBytes`. */
  add(partition: ReadablePartition, readableBytes: number): void {
    this.#seen.set(partition, readableBytes);
    if (isUnstable(partition)) this.#unstable.add(partition);
  }

  partitionChanged(partition: ReadablePartition): void {
    const seen = this.#seen.get(partition) ?? 0;
    this.#seen.set(partition, partition.appendedBytes);
    this.missing -= Math.max(1, partition.appendedBytes - seen);
    if (this.missing <= 0 || partition.state === "closed" || this.#unstable.has(partition)) this.enough();
    else if (isUnstable(partition)) this.#unstable.add(partition);
  }
}

function isUnstable({ openLog }: ReadablePartition): boolean {
  return openLog !== null && openLog.lastStableOffset < openLog.highWatermark;
}
