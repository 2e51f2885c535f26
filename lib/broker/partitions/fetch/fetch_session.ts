/**
 * The partitions of one incremental fetch session (KIP-227).
 *
 * A partition is *quiet* while its client has all its records and knows its offsets. A fetch neither reads a quiet
 * partition nor waits on it. The session watches the partition instead, and makes it *active* again at the next change.
 */
import { currentClient } from "../../../base/client.ts";
import type { PartitionWatcher, ReadablePartition } from "../readable_partition.ts";

/** The fetch parameters for one partition. Offsets are record offsets. */
export interface FetchPartition {
  readonly topic: string;
  readonly topicId: string;
  readonly partition: number;
  /** The name that the topic had when it was last read. */
  resolvedName?: string;
  fetchOffset: number;
  maxBytes: number;
  currentLeaderEpoch: number;
  lastFetchedEpoch: number;
  logStartOffset: number;
  /** The value in the session's last response; -1 before the first. */
  sentHighWatermark: number;
  sentLogStartOffset: number;
  /** Responses are filled in ascending order of rank. Set by the session. */
  rank: number;
  /** The watched partition, while quiet. Set by the session. */
  watched: ReadablePartition | null;
}

/** Called when a quiet partition becomes active, with its `readableBytes` from when it became quiet. */
export type ActivationListener = (partition: ReadablePartition, readableBytes: number) => void;

/** Quiet partitions are checked this often, because a log that hangs or stalls notifies no watcher. */
const RECHECK_MS = 5000;

/** Returns a partition's key in a session. A session uses either topic names or ids, never both. */
export function sessionKey(
  p: { readonly topic: string; readonly topicId: string; readonly partition: number },
): string {
  return `${p.topic}\0${p.topicId}\0${p.partition}`;
}

/** One client's session. */
export class FetchSession implements PartitionWatcher {
  /** The epoch that the next request must carry. */
  epoch = 1;
  lastUsedMs: number;
  /** How often a quiet partition has become active. */
  activations = 0;
  readonly client = currentClient();
  /** The fetches that wait. */
  readonly listeners = new Set<ActivationListener>();
  readonly #partitions = new Map<string, FetchPartition>();
  readonly #active = new Set<FetchPartition>();
  readonly #quiet = new Map<ReadablePartition, { readonly wanted: FetchPartition; readonly readableBytes: number }>();
  #nextRank = 0;
  #conditions = "";
  #recheckAtMs = -Infinity;
  #isClosed = false;

  /** @param usesTopicIds whether its requests name topics by id; one session never mixes both */
  constructor(readonly id: number, nowMs: number, readonly usesTopicIds: boolean, readonly owner: string) {
    this.lastUsedMs = nowMs;
  }

  /** By {@link sessionKey}. */
  get partitions(): ReadonlyMap<string, FetchPartition> {
    return this.#partitions;
  }

  /** Adds a partition that a request names, or updates its parameters. */
  put(wanted: FetchPartition): void {
    const key = sessionKey(wanted);
    const held = this.#partitions.get(key);
    if (held === undefined) {
      this.#partitions.set(key, wanted);
      this.#active.add(wanted);
      return this.rotate(wanted);
    }
    held.fetchOffset = wanted.fetchOffset;
    held.maxBytes = wanted.maxBytes;
    held.currentLeaderEpoch = wanted.currentLeaderEpoch;
    held.lastFetchedEpoch = wanted.lastFetchedEpoch;
    held.logStartOffset = wanted.logStartOffset;
    if (held.watched !== null) this.partitionChanged(held.watched);
  }

  forget(key: string): void {
    const held = this.#partitions.get(key);
    if (held === undefined) return;
    if (held.watched !== null) this.partitionChanged(held.watched);
    this.#partitions.delete(key);
    this.#active.delete(held);
  }

  /** Moves a partition that was just served to the end, for fairness under a byte limit. */
  rotate(wanted: FetchPartition): void {
    wanted.rank = this.#nextRank++;
  }

  /**
   * Returns the partitions that a fetch has to read, in the order of the response.
   * @param conditions a fingerprint of all else that a read depends on. A change makes all partitions active.
   * @param onQuiet called for each quiet partition, every few seconds
   */
  active(conditions: string, nowMs: number, onQuiet?: (partition: ReadablePartition) => void): FetchPartition[] {
    if (conditions !== this.#conditions) this.#activateAll();
    this.#conditions = conditions;
    if (nowMs >= this.#recheckAtMs) {
      this.#recheckAtMs = nowMs + RECHECK_MS;
      for (const partition of this.#quiet.keys()) {
        if (partition.servingLog) onQuiet?.(partition);
        else this.partitionChanged(partition);
      }
    }
    return [...this.#active].sort((a, b) => a.rank - b.rank);
  }

  /** Makes a partition quiet if its client is up to date. Call only after a read that had nothing to report. */
  quietIfCurrent(wanted: FetchPartition, partition: ReadablePartition): void {
    const log = partition.state === "leading" ? partition.openLog : null;
    if (log === null || this.#isClosed || this.#quiet.has(partition)) return;
    const isCurrent = wanted.fetchOffset === log.highWatermark && wanted.sentHighWatermark === log.highWatermark &&
      wanted.sentLogStartOffset === log.logStartOffset;
    if (!isCurrent || !this.#active.delete(wanted)) return;
    wanted.watched = partition;
    this.#quiet.set(partition, { wanted, readableBytes: partition.readableBytes });
    partition.watch(this);
  }

  partitionChanged(partition: ReadablePartition): void {
    const { wanted, readableBytes } = this.#quiet.get(partition)!;
    partition.unwatch(this);
    this.#quiet.delete(partition);
    wanted.watched = null;
    this.#active.add(wanted);
    this.activations++;
    for (const listener of this.listeners) listener(partition, readableBytes);
  }

  /** Stops watching. A fetch that still waits continues with all partitions. */
  close(): void {
    this.#isClosed = true;
    this.#activateAll();
  }

  #activateAll(): void {
    for (const partition of this.#quiet.keys()) this.partitionChanged(partition);
  }
}
