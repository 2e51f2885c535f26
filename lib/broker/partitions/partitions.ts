/** The partitions that this broker leads. Each is opened on first use, or just before; see `Partitions.#openAhead`. */
import { mapLimited } from "../../base/async/map_limited.ts";
import { neededWals } from "../../partition_state.ts";
import { listedPartitionFolder } from "../../storage/takeover/partition_folder.ts";
import { mayLackRecords } from "../../storage/unopened_log.ts";
import { DiskError, ignoreDiskError } from "../../volume/disk/disk.ts";
import { Fence, LEADER_ROLE } from "../../volume/fence.ts";
import { type AssignedPartition, Partition, type PartitionsOptions, type SharedOptions } from "./partition.ts";
import { Openings, TakeoverQueue } from "./takeover_queue.ts";

/** A burst is this many partitions opened by requests, each within {@link BURST_GAP_MS} of the previous one. */
const BURST_OPENS = 8;
const BURST_GAP_MS = 1000;
const RELINQUISHED_AT_ONCE = 64;
/**
 * A stopping broker closes its logs at an even pace within these times. A log whose turn comes late only syncs its records
 * into its segment, which takes a third of the work. Its next leader scans its end, as after a crash.
 */
const CLOSING = { slackMs: 4000, pacedMs: 14_000 };
const DOUBTFUL_AT_ONCE = 4;

/** All partitions that this broker leads, by topic and index. */
export class Partitions {
  /** Bytes that the background verification has read. */
  verifiedBytes = 0;
  readonly takeovers: TakeoverQueue;
  readonly #topics = new Map<string, Map<number, Partition>>();
  /** Partitions being closed, by topic and index. */
  readonly #closing = new Map<string, Promise<void>>();
  /** The dropped partitions that were damaged. They are opened as soon as they return, so that health knows of them. */
  readonly #damaged = new Set<string>();
  #violation: string | null = null;
  #burst = { opens: 0, lastMs: -Infinity };
  readonly #shared: SharedOptions;

  constructor(private readonly options: PartitionsOptions) {
    this.takeovers = new TakeoverQueue(options.clock);
    this.#shared = {
      ...options,
      openings: new Openings(),
      ailing: new Set(),
      takeovers: this.takeovers,
      onFirstUse: this.#openAhead,
      onViolation: ({ topic, index }, message) => this.#violation ??= `${topic}/${index}: ${message}`,
    };
  }

  /** The first failed assertion of any partition. A takeover ends the stall, but not the bug. */
  get violation(): string | null {
    return this.#violation;
  }

  get(topic: string, index: number): Partition | undefined {
    return this.#topics.get(topic)?.get(index);
  }

  /** Returns the partitions of a topic, in no particular order. */
  ofTopic(topic: string): Iterable<Partition> {
    return this.#topics.get(topic)?.values() ?? [];
  }

  /** Returns the topics of which this broker leads a partition. */
  topics(): string[] {
    return [...this.#topics.keys()];
  }

  *all(): Iterable<Partition> {
    for (const partitions of this.#topics.values()) yield* partitions.values();
  }

  /** Returns those that are {@link Partition.isAiling}, without looking at all others. */
  ailing(): Partition[] {
    const { ailing } = this.#shared;
    for (const one of ailing) if (!one.isAiling || this.get(one.topic, one.index) !== one) ailing.delete(one);
    return [...ailing];
  }

  /** Starts leading a partition, without opening it yet. Its previous epoch in this process is closed without writing. */
  lead(assigned: AssignedPartition): Partition {
    const { topic, index } = assigned;
    const former = this.get(topic, index);
    const failure = former?.failure ?? null;
    const damage = former?.topicId === assigned.topicId ? former.damage : undefined;
    const closed = this.drop(topic, index);
    let partitions = this.#topics.get(topic);
    if (partitions === undefined) this.#topics.set(topic, partitions = new Map());
    const partition = new Partition(this.#shared, assigned, { closed, failure, damage });
    this.options.backup?.changes.lead(partition);
    partitions.set(index, partition);
    if (this.#damaged.delete(`${topic}/${index}`)) void this.takeovers.openWhenRoom(partition);
    return partition;
  }

  /**
   * Opens those of these partitions that a crash has left or that may lack records. The health then shows a loss before
   * a client meets it, and the scans of several crashes do not add up.
   */
  async openDoubtful(partitions: readonly Partition[]): Promise<void> {
    const { disk } = this.options;
    const openIfDoubtful = async (partition: Partition) => {
      if (partition.state !== "unopened") return;
      const folder = await partition.located();
      const entries = await disk.list(folder);
      const listed = listedPartitionFolder(entries);
      const hasCrashed = neededWals(listed.state).length > 0 || Fence.ownerEpoch(entries, LEADER_ROLE) !== null;
      if (hasCrashed || await mayLackRecords(disk, folder, listed)) await partition.opened();
    };
    await mapLimited(partitions, DOUBTFUL_AT_ONCE, (one) => openIfDoubtful(one).catch(ignoreDiskError));
  }

  /**
   * Opens the next partitions of a topic during a burst of first uses. A connection's requests are handled in order, and
   * librdkafka sends one for each partition, so its takeovers would otherwise run one at a time. So would those of a Fetch.
   */
  readonly #openAhead = ({ topic, index }: Partition): void => {
    const nowMs = this.options.clock.monotonicMs();
    const opens = nowMs - this.#burst.lastMs > BURST_GAP_MS ? 1 : this.#burst.opens + 1;
    this.#burst = { opens, lastMs: nowMs };
    if (opens < BURST_OPENS) return;
    const { room } = this.takeovers;
    for (let ahead = 1; ahead <= room; ahead++) {
      const next = this.get(topic, index + ahead);
      if (next?.state === "unopened") void next.log("background");
    }
  };

  /**
   * Stops leading a partition: closes all handles without writing. Resolves when this close and any earlier close of
   * the partition have finished.
   */
  drop(topic: string, index: number): Promise<void> {
    const partitions = this.#topics.get(topic);
    const partition = partitions?.get(index);
    if (partition) this.options.backup?.changes.drop(partition);
    partitions?.delete(index);
    if (partitions?.size === 0) this.#topics.delete(topic);
    const key = `${topic}/${index}`;
    if (partition === undefined) return this.#closing.get(key) ?? Promise.resolve();
    if (partition.damagedRangeCount > 0) this.#damaged.add(key);
    const closing = partition.abandon();
    this.#closing.set(key, closing);
    return closing.finally(() => {
      if (this.#closing.get(key) === closing) this.#closing.delete(key);
    });
  }

  /** Stops leading all partitions and closes them concurrently, without writing. */
  async abandonAll(): Promise<void> {
    await Promise.all([...this.all()].map((one) => one.unlessHung(this.drop(one.topic, one.index))));
  }

  /** Applies a topic's current settings to its open partitions. */
  applyConfig(topic: string): void {
    const config = this.options.logConfigOf(topic);
    for (const partition of this.ofTopic(topic)) partition.applyConfig(config);
  }

  /** Closes all partitions of a deleted topic; resolves when no handle on its files is left, except hung ones. */
  async abandonTopic(topic: string): Promise<void> {
    await Promise.all([...this.ofTopic(topic)].map((one) => one.unlessHung(this.drop(topic, one.index))));
  }

  /** Closes all partitions, and returns the failures. */
  async relinquishAll(): Promise<{ readonly partition: Partition; readonly error: unknown }[]> {
    const failures: { partition: Partition; error: unknown }[] = [];
    const { clock, logger } = this.options;
    const all = [...this.all()];
    const beganMs = clock.monotonicMs();
    let hurriedCount = 0;
    await mapLimited([...all.entries()], RELINQUISHED_AT_ONCE, async ([at, partition]) => {
      const log = partition.servingLog;
      const isLate = log !== null &&
        clock.monotonicMs() - beganMs > CLOSING.slackMs + CLOSING.pacedMs * at / all.length;
      if (isLate) hurriedCount++;
      try {
        const closing = isLate ? log.leaveWal().then(() => partition.abandon()) : partition.relinquish();
        if (!await partition.unlessHung(closing)) throw new DiskError("hung", "close", partition.folder);
      } catch (error) {
        failures.push({ partition, error });
      }
    });
    if (hurriedCount > 0) logger.info("closed without a final checkpoint, to save time", { partitions: hurriedCount });
    this.#topics.clear();
    return failures;
  }
}
